"""Results that all peers share are computed once and cached, and each cache's key must cover every input.

Each test changes one input at a time. A warm cache and an empty one must then give the same result, and that must
differ from the original result.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from simdfl.crypto.beacon import BeaconScheme
from simdfl.crypto.signatures import Keypair, recover
from simdfl.learning.owed import Batches
from simdfl.learning.poison import Relabel
from simdfl.learning.sampling import batch_seed
from simdfl.network import Traffic
from simdfl.protocols.verified.job import Job, StepRecord
from simdfl.support.memo import Memo
from simdfl.support.store import Nothing
from tests.support.small_runs import (
    DEVICES_DIFFER,
    NO_REPEATS,
    PARTITIONED,
    PENALISING,
    SOON,
    STRETCHES,
    attack,
    build_small,
    run_small,
)

SPARSE = "learning.compression={name: top_k, params: {chunk: 64, keep: 8}, error_feedback: 0.9}"
CONTRIBUTIONS = "contracts.contribution={percent: 50, every: 2, permutations: 2, records: 32}"


class Kept(Nothing):
    """A store in memory."""

    def __init__(self) -> None:
        self.values: dict[tuple[Any, ...], bytes] = {}

    def find(self, kind: str, parts: Sequence[bytes]) -> bytes | None:
        return self.values.get((kind, *parts))

    def keep(self, kind: str, parts: Sequence[bytes], value: bytes) -> None:
        self.values[kind, *parts] = value


def vary(make: Callable[[], Any], answer: Callable[..., Any], **inputs: tuple[Any, Any]) -> None:
    """Ask with the first value of each input, and then with the second value of one after the other."""
    usual = {name: values[0] for name, values in inputs.items()}
    experienced = make()
    first = answer(experienced, **usual)
    for name, (_, other) in inputs.items():
        changed = usual | {name: other}
        assert answer(experienced, **changed) == answer(make(), **changed) != first, name
    assert answer(experienced, **usual) == first


def jobs(*settings: str) -> Callable[[], Job]:
    return lambda: replace(build_small(*settings).job, store=Kept())


def state_after(job: Job, moved: float) -> Any:
    """Return the weights after one step of a length."""
    training = job.training
    return training.update(training.genesis, np.full(training.n_parameters, moved, "f4"), repr(moved).encode())


def direction(job: Job, number: int) -> np.ndarray:
    """Return one of many gradients."""
    return job.training.gradient(job.training.genesis, batch_seed(bytes([number]) * 32, 0, 0))


# ---- gradients and weights


def test_the_cache_of_expected_updates_is_keyed_by_every_input() -> None:
    def owed(job: Job, moved, randomness, step, peer, device, left_out, lot) -> bytes:
        record = StepRecord(step, state_after(job, moved), randomness, Batches(step, randomness), [])
        return b"".join(job.owed(record, peer, device, job.pack(direction(job, left_out))[1], lot)[0].parts)

    inputs = {"moved": (0.0, 0.1), "randomness": (bytes(32), b"r" * 32), "step": (3, 4), "peer": (1, 2)}
    inputs |= {"left_out": (1, 2), "lot": (None, 7)}
    differ = "protocol.arithmetic={name: tolerant, relative_error: 0.01}"
    vary(jobs(SPARSE, differ), owed, **inputs, device=(1, 2))


@pytest.mark.parametrize("how", [(DEVICES_DIFFER,), STRETCHES], ids=["a gradient", "a round"])
def test_the_cache_of_device_specific_gradients_is_keyed_by_every_input(how: tuple[str, ...]) -> None:
    def computed(job: Job, moved, randomness, step, peer, device, lot) -> bytes:
        record = StepRecord(step, state_after(job, moved), randomness, Batches(step, randomness), [])
        return job.gradient(record, peer, device, lot=lot).tobytes()

    inputs = {"moved": (0.0, 0.1), "randomness": (bytes(32), b"r" * 32), "step": (3, 4), "peer": (1, 2)}
    vary(jobs(*how), computed, **inputs, device=(1, 2), lot=(None, 7))


def test_the_cache_of_aggregates_is_keyed_by_every_gradient() -> None:
    def aggregate(job: Job, **numbers: int) -> tuple[bytes, bytes]:
        gradients = [job.pack(direction(job, number))[0] for number in numbers.values()]
        roots = [gradient.root(job.terms.run, 0, maker) for maker, gradient in enumerate(gradients)]
        values, name = job.aggregate(roots, lambda: gradients)
        return job.training.update(job.training.genesis, values, name).digest, values.tobytes()

    vary(jobs(), aggregate, first=(1, 4), second=(2, 5), last=(3, 6))


def test_the_caches_of_next_weights_and_loss_are_keyed_by_state_and_update() -> None:
    def update(job: Job, moved: float, along: int) -> tuple[bytes, float]:
        state = job.training.update(state_after(job, moved), direction(job, along), bytes([along]))
        return state.digest, job.training.evaluate(state).loss

    vary(jobs(), update, moved=(0.0, 0.1), along=(1, 2))


def test_the_cache_of_contribution_values_is_keyed_by_every_input() -> None:
    def worth(job: Job, moved: float, randomness: bytes, maker: int, sent: int) -> dict[int, int]:
        updates = {0: direction(job, 0), maker: direction(job, sent)}
        state = job.training.update(job.training.genesis, moved * direction(job, 9), repr(moved).encode())
        return job.game.weights(state, randomness, updates)

    vary(
        jobs(CONTRIBUTIONS), worth, moved=(0.0, 1.0), randomness=(bytes(32), b"r" * 32), maker=(1, 2), sent=(1, 2)
    )


# ---- signatures and proofs


def test_the_cache_of_recovered_signers_is_keyed_by_digest_and_signature() -> None:
    one, other = Keypair.from_seed(bytes(32)), Keypair.from_seed(b"k" * 32)
    signature = one.sign(bytes(32))
    assert recover(bytes(32), signature) == one.address
    assert recover(b"d" * 32, signature) != one.address
    assert recover(bytes(32), other.sign(bytes(32))) == other.address


def test_the_cache_of_request_authentication_is_keyed_by_every_signed_field() -> None:
    world = build_small()
    signed = world.job.messenger.make(world.peers[1], "WANT", 3, None, 8, bytes(32), Traffic.CONTROL)

    def is_authentic(job: Job, **fields: Any) -> bool:
        return job.messenger.is_authentic(replace(signed, **fields))

    signatures = signed.signature, world.peers[2].keypair.sign(bytes(32))
    fields = {"topic": ("WANT", "SHOW"), "step": (3, 4), "sender": (1, 2), "digest": (bytes(32), b"d" * 32)}
    vary(jobs(), is_authentic, **fields, signature=signatures)


def beacon() -> BeaconScheme:
    scheme = BeaconScheme("pvss_ldei", "ideal")
    scheme.store = Kept()
    return scheme


SECRET_KEYS, KEYS = zip(*(beacon().make_key(bytes([number]) * 32) for number in range(7)))
SETTING = {"context": (b"c" * 48, b"d" * 48), "receivers": (KEYS[:6], KEYS[1:])}
DEALT, OTHER = (beacon().deal(b"c" * 48, KEYS[:6], 3, bytes([number]) * 32) for number in (1, 2))


def test_the_cache_of_dealt_transcripts_is_keyed_by_every_input() -> None:
    vary(beacon, BeaconScheme.deal, **SETTING, threshold=(3, 2), seed=(bytes(32), b"s" * 32))


@pytest.mark.parametrize("has_dealt_it", [False, True])
def test_the_cache_of_transcript_verification_is_keyed_by_every_input(has_dealt_it: bool) -> None:
    def make() -> BeaconScheme:
        scheme = beacon()
        if has_dealt_it:
            scheme.deal(b"c" * 48, KEYS[:6], 3, bytes([1]) * 32)
        return scheme

    commitments = tuple(beacon().commitment(6, 3, dealing.transcript) for dealing in (DEALT, OTHER))
    transcripts = DEALT.transcript, DEALT.transcript[:-1] + bytes([DEALT.transcript[-1] ^ 1])
    inputs = {"threshold": (3, 2), "transcript": transcripts, "commitment": commitments}
    vary(make, BeaconScheme.verify_dealing, **SETTING, **inputs)


def test_the_cache_of_verified_reveals_is_keyed_by_commitment_and_secret() -> None:
    commitments = tuple(beacon().commitment(6, 3, dealing.transcript) for dealing in (DEALT, OTHER))

    def is_open(scheme: BeaconScheme, commitment: bytes, secret: int) -> bool:
        return scheme.check_opening(b"c" * 48, commitment, secret)

    vary(beacon, is_open, commitment=commitments, secret=(DEALT.secrets[0], OTHER.secrets[0]))


def test_the_cache_of_share_verification_is_keyed_by_every_input() -> None:
    def decrypt(position: int) -> bytes:
        setting = b"c" * 48, KEYS[:6], 3, DEALT.transcript
        return beacon().decrypt_share(*setting, position, SECRET_KEYS[position - 1], bytes(32))

    inputs = {"threshold": (3, 2), "transcript": (DEALT.transcript, OTHER.transcript), "position": (1, 2)}
    vary(beacon, BeaconScheme.verify_share, **SETTING, **inputs, share=(decrypt(1), decrypt(2)))


# ---- whose turn it is


def test_the_cache_of_the_back_off_order_is_keyed_by_every_input() -> None:
    def turns(world: Any, randomness: bytes, task: str, seated: range) -> list[int]:
        history = world.peers[0].history
        history.randomness[-1], history.seated = randomness, set(seated)
        return [peer.turns_before(task) for peer in world.peers]

    inputs = {"randomness": (bytes(32), b"r" * 32), "task": ("advance", "close"), "seated": (range(10), range(5))}
    vary(build_small, turns, **inputs)


# ---- all of them together


@pytest.mark.parametrize(
    "settings",
    [
        (attack("sign_flip", 2), SPARSE),
        (*SOON, attack("sign_flip", 2), SPARSE, "protocol.canary_permille=200"),
        (attack("withhold_reveal", 2), CONTRIBUTIONS, PENALISING),
        (attack("invalid_dealing", 2), "beacon.verification=on_chain", "contracts.deal_s=90", "protocol.steps=3"),
    ],
    ids=["lies", "canaries", "kept secrets", "wrong dealings"],
)
def test_a_run_is_identical_with_its_caches_disabled(
    settings: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    _, usual = run_small(*settings)
    assert usual.removals
    monkeypatch.setattr(Memo, "get", lambda memo, key, compute: compute())
    _, forgetful = run_small(*settings)
    assert (forgetful.trace_digest, forgetful.blocks[-1].hash) == (usual.trace_digest, usual.blocks[-1].hash)


def test_a_poison_with_an_empty_repr_does_not_share_a_cache_entry_with_the_honest_gradient() -> None:
    """Otherwise, an attacker's query could make honest peers send poisoned gradients."""

    class Nameless(Relabel):
        def __repr__(self) -> str:
            return ""

    job = build_small(DEVICES_DIFFER).job
    record = StepRecord(3, job.training.genesis, bytes(32), Batches(3, bytes(32)), [])
    poisoned = job.gradient(record, 1, 1, Nameless(tuple(range(9, -1, -1))))
    assert not np.array_equal(job.gradient(record, 1, 1), poisoned)


@pytest.mark.parametrize(
    ("changes", "is_bound_ahead"),
    [
        ((), True),
        ((PARTITIONED,), True),
        (("protocol.canary_permille=400",), True),
        (("learning.compression.name=top_k",), False),
    ],
    ids=str,
)
def test_gradients_that_are_hashed_side_by_side_give_the_same_run(monkeypatch, changes, is_bound_ahead):
    changes = (*changes, NO_REPEATS, "protocol.steps=4", "adversaries=[{name: sign_flip, count: 2}]")
    _, alone = run_small(*changes)
    monkeypatch.setattr("simdfl.support.side_by_side.THREAD_BYTES", 1)
    monkeypatch.setattr("simdfl.support.side_by_side.own_cores", lambda: 3)
    world, together = run_small(*changes)
    assert together.trace_digest == alone.trace_digest
    ahead = {id(gradient) for _, gradient in world.job._bound.values()}
    committed = {id(peer.own_gradients.get(3)) for peer in world.peers}
    assert bool(ahead & committed) == is_bound_ahead
