"""A ring of receivers, a dealer's transcript and the verifier contract that judges both."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache, cached_property
from typing import Any

from simdfl.crypto import dleq
from simdfl.crypto.groups import Point, get_group
from simdfl.crypto.keys import derive_secret_key, public_key
from simdfl.crypto.sharing import SHARINGS, opening
from simdfl.crypto.sharing.polynomial import evaluate
from simdfl.live.compiler import SOURCES
from tests.evm import eels

SOURCE = SOURCES / "pvss_bls12381.vy"
GROUP = get_group("bls12_381")
CONTEXT = b"job digest, output and dealer in forty-eight byte"[:48]
SEED = b"\x07" * 32
LOW_WORD = (1 << 256) - 1
FIELD = int(
    "1a0111ea397fe69a4b1ba7b6434bacd764774b84f38512bf6730d2a0f6b0f6241eabfffeb153ffffb9feffffffffaaab", 16
)


def words(y: int) -> tuple[int, int]:
    """Return a field element as the verifier takes it."""
    return y >> 256, y & LOW_WORD


def y_of(element: bytes) -> tuple[int, int]:
    """Return the hint that belongs to an element."""
    point = GROUP.decode(element, allow_identity=True)
    return words(int.from_bytes(point.to_xy_bytes_be()[48:], "big"))


@cache
def verifier() -> tuple[eels.Chain, bytes]:
    """Return a chain with the verifier, deployed once."""
    chain = eels.Chain()
    made = chain.deploy(eels.compile_vyper(SOURCE).init_code)
    assert made.success
    return chain, made.contract


@dataclass(frozen=True)
class Stage:
    """n receivers, one dealing with threshold t, and calls to the verifier about it."""

    n: int
    threshold: int
    context: bytes = CONTEXT

    @cached_property
    def secret_keys(self) -> list[int]:
        return [derive_secret_key(GROUP, i.to_bytes(32, "big")) for i in range(self.n)]

    @cached_property
    def public_keys(self) -> list[Point]:
        return [public_key(GROUP, key) for key in self.secret_keys]

    @cached_property
    def keys(self) -> list[bytes]:
        return [GROUP.encode(key) for key in self.public_keys]

    @cached_property
    def dealing(self):
        return SHARINGS["ldei"].deal(GROUP, self.context, self.public_keys, self.threshold, SEED)

    @property
    def transcript(self) -> bytes:
        return self.dealing.transcript

    def is_valid(self, transcript: bytes) -> bool:
        """Return simdfl's own verdict."""
        return SHARINGS["ldei"].verify(GROUP, self.context, self.public_keys, self.threshold, transcript)

    def elements(self, transcript: bytes) -> list[bytes]:
        size = GROUP.element_bytes
        return [transcript[at : at + size] for at in range(0, size * (self.n + 1), size)]

    def response(self, transcript: bytes) -> list[int]:
        start = GROUP.element_bytes * (self.n + 1) + 16
        return [int.from_bytes(transcript[at : at + 32], "big") for at in range(start, len(transcript), 32)]

    def share(self, receiver: int) -> bytes:
        """Return a receiver's decrypted share, numbered from 1."""
        encrypted = GROUP.decode(self.elements(self.transcript)[receiver])
        secret, bound = self.secret_keys[receiver - 1], self.share_context(receiver)
        return opening.decrypt_share(GROUP, bound, secret, encrypted, SEED)

    def share_context(self, receiver: int) -> bytes:
        return self.context + b"share" + receiver.to_bytes(4, "little")

    # ---- calls

    def call(self, function: str, types: str, *arguments: Any, gas: int = 1 << 40) -> eels.Receipt:
        chain, contract = verifier()
        data = eels.calldata(f"{function}({types})", *arguments)
        return chain.call(contract, data, gas=gas)

    def dealing_arguments(self, transcript: bytes, ys: list[Any], values: list[int] | None = None) -> list[Any]:
        order, response = GROUP.order, self.response(transcript)
        if values is None:
            values = [evaluate(response, i, order) for i in range(self.n + 1)]
        key_ys = [y_of(key) for key in self.keys]
        return [self.context, self.threshold, b"".join(self.keys), key_ys, transcript, ys, values]

    DEALING = "bytes,uint256,bytes,uint256[2][],bytes,uint256[2][],uint256[]"

    def verify_dealing(self, transcript: bytes, ys: list[Any] | None = None, values=None) -> eels.Receipt:
        if ys is None:
            ys = [y_of(element) for element in self.elements(transcript)]
        return self.call("dealing", self.DEALING, *self.dealing_arguments(transcript, ys, values))

    def verify_possession(self, context: bytes, receiver: int, proof: bytes) -> eels.Receipt:
        key = self.keys[receiver - 1]
        return self.call("possession", "bytes,bytes,uint256[2],bytes", context, key, y_of(key), proof)

    def prove_possession(self, context: bytes, receiver: int) -> bytes:
        return dleq.prove_possession(GROUP, context, self.secret_keys[receiver - 1], SEED)

    def verify_opening(self, commitment: bytes, secret: int) -> eels.Receipt:
        return self.call("opening", "bytes,uint256", commitment, secret)

    def verify_share(self, receiver: int, share: bytes, numbered: int | None = None) -> eels.Receipt:
        key, encrypted = self.keys[receiver - 1], self.elements(self.transcript)[receiver]
        hints = [y_of(each) for each in (key, encrypted, share[: GROUP.element_bytes])]
        return self.call(
            "share",
            "bytes,uint256,bytes,uint256[2],bytes,uint256[2],bytes,uint256[2]",
            *(self.context, numbered or receiver, key, hints[0], encrypted, hints[1], share, hints[2]),
        )

    RECOVERY = "bytes,uint256,uint256[],bytes,uint256[2][],bytes,uint256[2][],bytes,uint256[2][]"

    def recovery_arguments(self, receivers: list[int], shares: list[bytes]) -> list[Any]:
        elements, size = self.elements(self.transcript), GROUP.element_bytes
        keys = [self.keys[i - 1] for i in receivers]
        hints = [
            [y_of(each) for each in group]
            for group in (keys, [elements[i] for i in receivers], [share[:size] for share in shares])
        ]
        head = [self.context, self.n, receivers, b"".join(keys), hints[0], self.transcript]
        return [*head, hints[1], b"".join(shares), hints[2]]

    def recover(self, receivers: list[int], shares: list[bytes]) -> eels.Receipt:
        return self.call("recovery", self.RECOVERY, *self.recovery_arguments(receivers, shares))

    def output(self, run: bytes, index: int, secret_sum: int, recovered: list[bytes]) -> eels.Receipt:
        hints = [y_of(element) for element in recovered]
        return self.call(
            "output", "bytes32,uint256,uint256,bytes[],uint256[2][]", run, index, secret_sum, recovered, hints
        )


@cache
def get_stage(n: int, threshold: int, context: bytes = CONTEXT) -> Stage:
    """Return a stage that all tests share, with its dealing."""
    return Stage(n, threshold, context)
