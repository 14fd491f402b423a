"""The compiled twins of the contracts, deployed on an EVM, and what there corresponds to what in Python."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from eth_abi import decode, encode
from eth_utils import keccak

from contracts_model import Event, Terms
from contracts_model.court import Case
from contracts_model.draw import Draw, Draws, read_draws
from contracts_model.ledger import Clock, Work
from contracts_model.runtime import Logged, Mask
from contracts_model.storage import Mapping, mask_of
from simdfl.chain.ethereum import created
from simdfl.live.compiler import SOURCES
from simdfl.live.deployment import constructor_arguments, event_types
from tests.evm.eels import compile_vyper

REHEARSAL = Path(__file__).parent / "rehearsal.vy"
NAMES = ("treasury", "registry", "beacon", "ledger", "court", "rewards")
ANCHORED = ("treasury", "anchor")
OWNER = b"\x0e" * 20

PACKED = {Clock: (8, 40, 48, 48, 32, 16, 16, 16), Case: (8, 40, 16, 16, 32, 48), Work: (40, 40)}
"""Bits of the small numbers that share a slot, the lowest first."""


@dataclass(frozen=True)
class Twins:
    """Where the twins of a job stand."""

    addresses: dict[str, bytes]
    beacon: str = "beacon"
    """Name of the source that stands behind the beacon."""

    def code(self, contract: str) -> str:
        """Return the name of the source that stands behind a contract's name."""
        return self.beacon if contract == "beacon" else contract

    def read_log(self, contract: str, topic: bytes, data: bytes) -> tuple[str, str, dict[str, Any]]:
        """Return contract, name and fields of an EVM's log entry."""
        name, types = _events(self.code(contract))[topic]
        values = decode([kind for _, kind in types], data)
        plain = [bytes.fromhex(v[2:]) if kind == "address" else v for v, (_, kind) in zip(values, types)]
        return contract, name, dict(zip((field for field, _ in types), plain))

    def slot_of(self, name: str, slots: Mapping, key: Any) -> tuple[bytes, int]:
        """Return account and slot of what Python stores under a key of ``contract.variable``."""
        contract, variable = name.split(".")
        slot = int(_layout(self.code(contract))[variable]["slot"])
        pieces = _flat(key)
        if len(pieces) > slots.keys:
            assert pieces.pop() == 0, "twins hold sets of up to 256 peers"
        for piece in pieces:
            slot = int.from_bytes(keccak(slot.to_bytes(32, "big") + _key_word(piece)), "big")
        return self.addresses[contract], slot


def _flat(key: Any) -> list[Any]:
    return [piece for part in key for piece in _flat(part)] if isinstance(key, tuple) else [key]


@cache
def _layout(code: str) -> dict[str, Any]:
    """Return where variables stand, those of an imported contract among them."""
    layout = compile_vyper(SOURCES / f"{code}.vy").storage
    inner = [held for held in layout.values() if "slot" not in held]
    return {name: place for held in (*inner, layout) for name, place in held.items() if "slot" in place}


def _key_word(piece: Any) -> bytes:
    if isinstance(piece, bytes):
        return piece.rjust(32, b"\0") if len(piece) == 20 else piece
    return int(piece).to_bytes(32, "big")


def value_word(value: Any) -> int:
    """Return what an EVM holds for a value in Python's storage."""
    if isinstance(value, bytes):
        return int.from_bytes(value if len(value) == 20 else value.ljust(32, b"\0"), "big")
    if isinstance(value, Case):
        value = value._replace(accuser=value.accuser + 1)
    if isinstance(value, Draw):
        return value.validator << 64 | value.suspect << 32 | value.step
    if isinstance(value, tuple):
        word = at = 0
        for number, bits in zip(value, PACKED.get(type(value), (40,) * len(value))):
            word |= number << at
            at += bits
        return word
    return int(value or 0)


def deploy(evm: Any, terms: Terms, first_nonce: int) -> Twins:
    """Deploy verifier and twins of a job."""
    a = {name: created(OWNER, first_nonce + place) for place, name in enumerate(("verifier", *NAMES))}
    arguments = constructor_arguments(terms, a)
    twins = Twins(a, "proving_beacon" if terms.proves_dealings else "beacon")
    assert evm.deploy(compile_vyper(REHEARSAL).init_code) == a["verifier"]
    for name in NAMES:
        code = compile_vyper(SOURCES / f"{twins.code(name)}.vy").init_code
        assert evm.deploy(code + arguments[name]) == a[name], name
    return twins


def deploy_anchor(evm: Any, terms: Terms, window_s: int, first_nonce: int) -> Twins:
    """Deploy the twins on a base chain: treasury and anchor."""
    a = {name: created(OWNER, first_nonce + place) for place, name in enumerate(ANCHORED)}
    made = terms.owner, terms.deposit_wei, terms.reporter_percent, terms.promised_wei
    code = compile_vyper(SOURCES / "treasury.vy").init_code
    types = ["(address,uint256,uint256,uint256)", "(address,address,address,address,address)"]
    assert evm.deploy(code + encode(types, [made, (a["anchor"],) * 5])) == a["treasury"]
    anchored = terms.run, terms.owner, terms.n_peers, mask_of(terms.latecomers), terms.deposit_wei, window_s
    code = compile_vyper(SOURCES / "anchor.vy").init_code
    types = ["(bytes32,address,uint256,uint256,uint256,uint256)", "address[]", "address"]
    assert evm.deploy(code + encode(types, [anchored, list(terms.members), a["treasury"]])) == a["anchor"]
    return Twins(a)


# ---- events


@cache
def _events(code: str) -> dict[bytes, tuple[str, list[tuple[str, str]]]]:
    return event_types(compile_vyper(SOURCES / f"{code}.vy"))


def as_logged(event: Event) -> tuple[str, str, dict[str, Any]]:
    """Return a Python event as an EVM logs it."""
    return event.contract, event.name, {key: _logged(value) for key, value in event.fields.items()}


def _logged(value: Any) -> Any:
    if isinstance(value, Mask):
        return int.from_bytes(value, "little")
    if isinstance(value, Draws):
        return tuple(value_word(draw) for draw in read_draws(value))
    if isinstance(value, str):
        return value.encode().ljust(32, b"\0")
    if isinstance(value, Logged):
        return value.decode()
    return value
