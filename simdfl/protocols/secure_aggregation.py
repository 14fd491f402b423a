"""Secure aggregation, written on the public interface of :class:`~simdfl.protocols.node.Node` alone.

This file has the rounds and their costs; :mod:`simdfl.crypto.masking` has the cryptography.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

import numpy as np

from simdfl.crypto.masking import Masker, modulus_bits, unmask, word
from simdfl.errors import UserError
from simdfl.learning.devices import DeviceProfile
from simdfl.plugins.protocols import with_traits_of
from simdfl.protocols.node import Exact, Node, Wait
from simdfl.scenario import Scenario

SMALLEST_BUCKET = 3
"""Of two clients, each could subtract its own input from the sum."""
MULTIPLICATIONS = 2_500
"""Field multiplications that take as long as one curve operation: X25519 has 255 ladder steps of about ten."""
SATURATED = 0.01
"""The share of an update's entries beyond the range from which the run says so."""
FIRST_RANGE = 8.0
WIDENING = 16.0
"""The factor on a derived range of which an aggregate fills over half; a minority of attackers cannot do that."""
MOST_RANGE = 1e30


@dataclass
class Bucket:
    """Clients whose inputs are summed together, with their answers by round and client."""

    alive: list[int]
    threshold: int
    width: int
    range: float
    answers: dict[str, dict[int, Any]] = field(default_factory=dict)
    largest: float | None = None
    """The public bound on a client's weight; None where all weigh the same."""

    def request(self, topic: str, client: int, x: np.ndarray) -> Any:
        """Return what the server sends a client to begin a round."""
        if topic == "keys":
            return self.threshold, self.width, self.largest, self.range
        if topic == "shares":
            return self.answers["keys"]
        if topic == "input":
            return x, {
                dealer: sealed[client] for dealer, sealed in self.answers["shares"].items() if dealer != client
            }
        return self.alive


@with_traits_of("secure_aggregation")
class SecureAggregation(Node):
    """An honest but curious server learns only the sums of its clients' updates, even if some drop out.

    A step has four rounds: public keys, encrypted Shamir shares, masked inputs, and unmasking. With buckets,
    `protocol.rule` aggregates their means, and one Byzantine client spoils its whole bucket. Under
    `weighted_mean`, a client also masks its weight, so the server learns only the sum of these.

    Parameters
    ----------
    threshold : int, optional
        Clients of a bucket that must answer in every round; by default over two thirds.
    bits : int
        Width to which an entry of an update is rounded, stochastically.
    range : float, optional
        Entries are cut off at plus or minus this value. By default it begins at 8, and the server widens it
        sixteenfold whenever an aggregate fills over half of it. So it discloses nothing more of any client.
    bucket_size : int, optional
        The least number of clients in a bucket; they are drawn anew in each step. By default there is one bucket.

    References
    ----------
    Bonawitz et al., "Practical secure aggregation for privacy-preserving machine learning", CCS 2017.
    Velicheti, Xia, Koyejo, "Secure Byzantine-robust distributed learning via clustering", arXiv:2110.02940.
    """

    def __init__(
        self,
        threshold: int | None = None,
        bits: int = 22,
        range: float | None = None,
        bucket_size: int | None = None,
    ) -> None:
        self.threshold, self.bits, self.range, self.bucket_size = threshold, bits, range, bucket_size

    @property
    def levels(self) -> int:
        """The steps of the grid on each side of zero."""
        return (1 << (self.bits - 1)) - 1

    def check_scenario(self, scenario: Scenario) -> None:
        """Refuse what masks cannot hide or carry."""
        n = scenario.sampled_count or scenario.peers.count
        if scenario.learning.compression.name != "none":
            raise UserError(
                "learning.compression: masked inputs are uniformly random, and cannot be compressed; remove it, "
                "and lower protocol.params.bits"
            )
        if n < SMALLEST_BUCKET:
            key = "protocol.participation" if scenario.sampled_count else "peers.count"
            raise UserError(
                f"{key}: a sum of {n} clients hides nothing; let at least {SMALLEST_BUCKET} take part"
            )
        _require("bucket_size", self.bucket_size, SMALLEST_BUCKET, n)
        count = n // (self.bucket_size or n)
        least = max(SMALLEST_BUCKET, math.ceil(n / count) // 2 + 1)
        _require("threshold", self.threshold, least, n // count, " (a majority of a bucket, and more than two)")
        _require("bits", self.bits, 2, 32)
        if self.range is not None and not 0 < self.range < math.inf:
            raise UserError(f"protocol.params.range: must be a finite number above 0, got {self.range}")
        if count == 1 and scenario.protocol.rule.name not in ("mean", "weighted_mean"):
            raise UserError(
                "protocol.rule: the server sees one sum, and has nothing to compare it with; use mean or "
                "weighted_mean, or set protocol.params.bucket_size to at most a third of a step's clients"
            )

    def extra_work_s(self, scenario: Scenario, device: DeviceProfile, n_parameters: int) -> float:
        """Return how long a client of the largest bucket needs for its masks."""
        n = scenario.sampled_count or scenario.peers.count
        size = math.ceil(n / (n // (self.bucket_size or n)))
        return size * (
            device.verify_s + device.hash_s(n_parameters * word(modulus_bits(self.bits, size)).itemsize)
        )

    # ---- a client

    def run(self) -> Wait:
        """Answer each of the server's requests; a client that has missed a round gets no further one."""
        answer: Any
        masker: Any = None
        threshold = step = -1
        largest, bound = None, FIRST_RANGE
        while True:
            request = yield from self.next_message()
            if request.step < step:  # a large request was overtaken by the next step's first one
                continue
            if request.topic == "keys":
                step, (threshold, width, largest, bound) = request.step, request.content
                masker = Masker(self.index, threshold, width, self.rng)
                answer, operations, masks = masker.advertise(), 2.0, 0
            elif request.topic == "shares":
                answer = masker.share(request.content)
                operations, masks = len(answer) * (1 + 2 * threshold / MULTIPLICATIONS), 0
            elif request.topic == "input":
                x, sealed = request.content
                answer = self.masked((yield from self.local_update(x)), bound, largest, masker, sealed)
                operations, masks = len(sealed), len(sealed) + 1
                del x  # an idle client holds no vector
            else:
                answer, operations, masks = masker.reveal(request.content), 0, 0
            yield from self.pay(operations, masks, masker.width)
            self.send(self.server, request.topic, answer)

    def masked(
        self, update: np.ndarray, bound: float, largest: float | None, masker: Masker, sealed: Mapping[int, bytes]
    ) -> Any:
        """Return the masked update (d,); where weights differ, it is scaled by the own, which follows it."""
        if largest is None:
            return Exact(masker.mask(self.quantise(update, bound), sealed), masker.width)
        weight = max(1, round(self.levels * self.share_of([self.index]) / largest))
        both = masker.mask(
            np.append(self.quantise(update, bound, weight / self.levels), np.uint64(weight)), sealed
        )
        return Exact(both[:-1], masker.width), both[-1]

    def quantise(self, update: np.ndarray, bound: float, factor: float = 1.0) -> np.ndarray:
        """Return `factor` times an update (d,) as integers from 0 to twice :attr:`levels`, without bias."""
        values = np.nan_to_num(update).astype(np.float64) / bound
        self.record("saturated", saturated := float(np.mean(np.abs(values) > 1)))
        if saturated > SATURATED:
            self.notify(
                f"Over {SATURATED:.0%} of an honest update's entries were cut off in some steps (figure "
                "recorded_saturated); protocol.params.range sets the limit.",
                "saturated",
                "protocol.params.range",
            )
        rounded = np.floor(np.clip(values, -1, 1) * factor * self.levels + self.rng.random(len(values)))
        return (np.clip(rounded, -self.levels, self.levels) + self.levels).astype(np.uint64)

    def pay(self, operations: float, masks: int, width: int) -> Wait:
        """Spend the time of curve operations, and of masks as long as the nominal model."""
        mask_bytes = self.nominal_parameters * word(width).itemsize
        return self.cryptography(curve_operations=operations, stream_bytes=masks * mask_bytes)

    # ---- the server

    def serve(self) -> Wait:
        """Lead all buckets through the four rounds, and step along the aggregate of the means that come out."""
        x, bound = self.initial_weights, self.range or FIRST_RANGE
        shares = {self.share_of([client]) for client in self.targets}
        largest = max(shares) if len(shares) > 1 else None
        for _ in range(self.steps):
            buckets = drawn = self.draw_buckets(bound)
            for bucket in drawn:
                bucket.largest = largest
            for topic in ("keys", "shares", "input", "unmask"):
                buckets = yield from self.ask(topic, buckets, x)
            means = {}
            for bucket in buckets:
                means[tuple(bucket.answers["input"])] = yield from self.mean_of(bucket)
            self.record("failed_buckets", len(drawn) - len(buckets))
            if len(buckets) < len(drawn):
                self.notify(
                    "Buckets fell below their threshold and were left out (figure recorded_failed_buckets), and "
                    "a step without any is skipped (skipped_steps); lower protocol.params.threshold, or use "
                    "larger buckets.",
                    "failed_buckets",
                    "protocol.params.threshold",
                )
            if means:
                aggregate = yield from self.aggregate(means, expected=len(drawn))
                x = self.descend(x, aggregate)
                if self.range is None and np.abs(aggregate).max() > bound / 2:
                    bound = min(WIDENING * bound, MOST_RANGE)
            self.finish(x, skipped=not means)

    def draw_buckets(self, bound: float) -> list[Bucket]:
        """Return the cohort in random buckets, whose sizes differ by at most one."""
        cohort = self.rng.permutation(self.cohort)
        groups = np.array_split(cohort, len(cohort) // (self.bucket_size or len(cohort)))
        return [
            Bucket(
                sorted(one.tolist()),
                self.threshold or 2 * len(one) // 3 + 1,
                modulus_bits(self.bits, len(one)),
                bound,
            )
            for one in groups
        ]

    def ask(self, topic: str, buckets: list[Bucket], x: np.ndarray) -> Wait:
        """Make one round in all buckets at once, and return those that keep their threshold."""
        for bucket in buckets:
            for client in bucket.alive:
                self.send(client, topic, bucket.request(topic, client, x))
        got = yield from self.receive(topic, [client for bucket in buckets for client in bucket.alive])
        for bucket in buckets:
            bucket.answers[topic] = {client: got[client] for client in bucket.alive if client in got}
            bucket.alive = list(bucket.answers[topic])
        return [bucket for bucket in buckets if len(bucket.alive) >= bucket.threshold]

    def mean_of(self, bucket: Bucket) -> Wait:
        """Unmask a bucket's sum, and return the mean (d,) of its survivors' updates."""
        inputs, dealers = bucket.answers["input"], bucket.answers["shares"]
        revealed: Mapping[int, Any] = dict(islice(bucket.answers["unmask"].items(), bucket.threshold))
        if bucket.largest is not None:
            inputs = {client: np.append(*both) for client, both in inputs.items()}
        total = unmask(inputs, bucket.answers["keys"], revealed, bucket.width)
        pairs = (len(dealers) - len(inputs)) * len(inputs)
        interpolation = (len(dealers) + bucket.threshold) * bucket.threshold / MULTIPLICATIONS
        yield from self.pay(pairs + interpolation, pairs + len(inputs), bucket.width)
        if bucket.largest is not None:
            return (total[:-1] - float(len(inputs) * self.levels)) / total[-1] * bucket.range
        return (total / len(inputs) / self.levels - 1.0) * bucket.range


def _require(name: str, value: int | None, least: int, most: int, why: str = "") -> None:
    if value is not None and not least <= value <= most:
        raise UserError(f"protocol.params.{name}: must be from {least} to {most}{why}, got {value}")
