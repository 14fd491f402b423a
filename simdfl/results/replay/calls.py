"""Blocks as a replay needs them: who called what, what it cost, and what the contracts said."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from contracts_model.draw import read_draws
from contracts_model.formats import read_mask
from contracts_model.runtime import Event as Logged
from simdfl.auditing.chain import Chain
from simdfl.auditing.published import Published
from simdfl.chain.block import Block as ChainBlock
from simdfl.units import GWEI

NOBODY = -1
"""Sender of calls that no member of the job made, such as its owner's."""
MASKS = {
    *("at_work", "receivers", "dealers", "contributors", "makers", "counted"),
    *("owners", "judges", "peers", "missing", "roster", "bans"),
}
"""Fields of events that name peers by a bit mask."""


@dataclass(frozen=True)
class Event:
    """What a contract logged: lists of peers, draws as (validator, suspect, step), hashes in hexadecimal."""

    name: str
    fields: dict[str, Any]


@dataclass(frozen=True)
class Call:
    """A transaction in its block; `sender` is a peer's index, `reason` is empty if it succeeded."""

    sender: int
    function: str
    gas: int
    fee_gwei: int
    reason: str
    events: tuple[Event, ...]


@dataclass(frozen=True)
class Block:
    """One block with its calls in order."""

    number: int
    time_s: int
    calls: tuple[Call, ...]


def _plain(name: str, value: Any, n_peers: int) -> Any:
    if not isinstance(value, bytes):
        return value
    if name in MASKS:  # an attacker's can name millions of peers that do not exist
        return [peer for peer in read_mask(value[: n_peers // 8 + 1]) if peer < n_peers]
    return [tuple(draw) for draw in read_draws(value)] if name == "draws" else value.hex()


def _event(event: Logged, n_peers: int) -> Event:
    fields = {name: _plain(name, value, n_peers) for name, value in event.fields.items()}
    if event.name == "Aborted":
        fields["reason"] = event.fields["reason"].decode()
    return Event(event.name, fields)


def read_blocks(published: Published, chain: str) -> Iterator[Block]:
    """Yield the blocks of a published chain, ``chain`` or ``base``, executing them anew."""
    for header, calls in Chain(published, chain).blocks():
        yield _block(header.number, header.time_s, calls, published.terms.members)


def told_blocks(blocks: Iterable[ChainBlock], members: Sequence[bytes]) -> Iterator[Block]:
    """Yield the blocks of a chain that is still in memory."""
    for block in blocks:
        yield _block(block.number, block.timestamp_s, block.receipts, members)


def _block(number: int, time_s: int, calls: Iterable[Any], members: Sequence[bytes]) -> Block:
    """Return a block of calls, each with its sender, function, gas, fee, reason and events."""
    peers = {address: peer for peer, address in enumerate(members)}
    told = (
        Call(
            sender=peers.get(call.sender, NOBODY),
            function=call.function,
            gas=call.gas_used,
            fee_gwei=call.fee_wei // GWEI,
            reason=call.reason,
            events=tuple(_event(event, len(members)) for event in call.events),
        )
        for call in calls
    )
    return Block(number, time_s, tuple(told))
