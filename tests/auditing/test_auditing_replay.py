"""Somebody else's replay: a round of a published run, computed again in numpy, has the root that stands on chain.

Only single gradients come from the project's own code. Everything else is written here from the documents.
"""

from __future__ import annotations

from hashlib import sha256, shake_128
from pathlib import Path
from struct import pack

import numpy as np
import pytest

from simdfl.auditing.chain import Chain
from simdfl.auditing.facts import Facts
from simdfl.auditing.findings import Findings
from simdfl.auditing.learning import set_up
from simdfl.auditing.published import open_published
from simdfl.learning.engine.gradients import GradientEngine
from tests.support.audited_run import publish, run_once

F = np.float32
BATCH, STEPS, CHUNK, KEEP, FEEDBACK = 32, 3, 16, 2, F(0.95)
ROUNDS = (
    "protocol.steps=4",
    "learning.optimiser={name: sgd, learning_rate: 1}",
    f"learning.local_steps={{count: {STEPS}, optimiser: {{name: momentum, learning_rate: 0.05}}}}",
    "learning.local_steps.moments=reset",
    f"learning.compression={{name: top_k, params: {{chunk: {CHUNK}, keep: {KEEP}}}}}",
)


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return publish(tmp_path_factory.mktemp("replay") / "run", run_once(*ROUNDS))


def test_an_independent_numpy_implementation_reproduces_every_commitment_on_chain(folder: Path) -> None:
    published = open_published(folder)
    chain, facts = Chain(published, "chain", Findings()), Facts()
    for _, calls in chain.blocks():
        for event in (event for call in calls for event in call.events):
            facts.record(event)
    given = set_up(published, Findings())
    single = GradientEngine(given.engine.model, given.engine.dataset, BATCH, own_states=True)
    x, run = given.initial.params, published.terms.run
    aggregates = np.fromfile(folder / "aggregates.f32", dtype="<f4").reshape(-1, len(x))
    remainders: dict[int, np.ndarray] = {}
    compared = 0
    for step, aggregate in enumerate(aggregates):
        for maker, root in facts.steps[step].roots.items():
            seed = tagged("seed", facts.steps[step].randomness, pack("<Q", step), pack("<I", maker))
            update = round_of(single, x, seed)
            message, left_out = compress(update, remainders.get(maker))
            remainders[maker] = from_int8(left_out, len(x))
            parts = [message, merkle_of_one(left_out)]
            leaves = [pack("<QII", step, maker, part) + held for part, held in enumerate(parts)]
            compared += merkle_of_two(*(run + b"part" + leaf for leaf in leaves)) == root
        x = x - aggregate
    assert compared == sum(len(facts.steps[step].roots) for step in range(len(aggregates))) > 20


def round_of(single: GradientEngine, x: np.ndarray, seed: bytes) -> np.ndarray:
    """x less what three steps of momentum arrive at."""
    population = single.dataset.n_train
    words = np.frombuffer(shake_128(framed("simdfl.batch", seed)).digest(8 * BATCH * STEPS), dtype="<u8")
    records = [int(word) * population >> 64 for word in words]
    y, moment = x, np.zeros_like(x)
    for step in range(STEPS):
        moment = F(0.9) * moment + gradient(single, y, records[step * BATCH : (step + 1) * BATCH])
        y = y + F(-0.05) * moment
    return x - y


def compress(update: np.ndarray, before: np.ndarray | None) -> tuple[bytes, bytes]:
    """The two largest of sixteen in a place of 4 bits and a level of 2, and all the rest in 8 bits."""
    total = update
    if before is not None:
        before = FEEDBACK * before
        longest, length = norm(update) / F(1.0 - 0.95), norm(before)
        total = update + (before if length <= longest else before * (longest / length))
    scales, bits, sent = b"", "", np.zeros(-(-len(total) // CHUNK) * CHUNK, dtype=F)
    for start in range(0, len(sent), CHUNK):
        chunk = np.zeros(CHUNK, dtype=F)
        part = total[start : start + CHUNK]
        chunk[: len(part)] = part
        kept = sorted(sorted(range(CHUNK), key=lambda at: (-abs(chunk[at]), at))[:KEEP])
        sizes = [abs(chunk[at]) for at in kept]
        ends = [int(np.array(end, dtype=F).view(np.uint32)) >> 16 for end in (min(sizes), max(sizes))]
        scales += pack("<HH", *ends)
        low, high = (np.array(end << 16, dtype=np.uint32).view(F) for end in ends)
        width = F((high - low) / F(2))
        for at, size in zip(kept, sizes):
            level = min(1, max(0, int((size - low) // width))) if width > 0 else 0
            bits += f"{at:04b}{level:b}{chunk[at] < 0:b}"
            sent[start + at] = (low + F(level + 0.5) * width) * (-1 if chunk[at] < 0 else 1)
    bits += "0" * (-len(bits) % 8)
    return scales + int(bits, 2).to_bytes(len(bits) // 8, "big"), to_int8(total - sent[: len(total)])


def to_int8(values: np.ndarray) -> bytes:
    """One scale for up to 4,096 values."""
    scale = F(np.abs(values).max() / F(127))
    return scale.tobytes() + np.rint(values / (scale or F(1))).astype(np.int8).tobytes()


def from_int8(content: bytes, size: int) -> np.ndarray:
    assert size <= 4096
    return np.frombuffer(content[4:], dtype=np.int8) * np.frombuffer(content[:4], dtype=F)


def norm(values: np.ndarray) -> np.float32:
    return F(np.sqrt((values.astype(np.float64) ** 2).sum()))


def gradient(single: GradientEngine, y: np.ndarray, records: list[int]) -> np.ndarray:
    """The project's gradient on these records: whatever the seed draws, the population leads to them."""
    seed = hashed(repr(records).encode() + y.tobytes())
    words = np.frombuffer(shake_128(framed("simdfl.batch", seed)).digest(8 * BATCH), dtype="<u8")
    population = np.zeros(1 << 20, dtype=np.int64)
    population[[int(word) >> 44 for word in words]] = records
    return single.request(single.put(y), seed, None, population).value()


def hashed(content: bytes) -> bytes:
    return sha256(content).digest()


def framed(tag: str, *parts: bytes) -> bytes:
    return b"".join(pack("<Q", len(part)) + part for part in (tag.encode(), *parts))


def tagged(tag: str, *parts: bytes) -> bytes:
    return hashed(framed(tag, *parts))


def merkle_of_one(leaf: bytes) -> bytes:
    return hashed(b"\2" + pack("<Q", 1) + hashed(b"\0" + leaf))


def merkle_of_two(left: bytes, right: bytes) -> bytes:
    inner = hashed(b"\1" + hashed(b"\0" + left) + hashed(b"\0" + right))
    return hashed(b"\2" + pack("<Q", 2) + inner)
