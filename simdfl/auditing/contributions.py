"""Classification of gradients by recomputation: valid, valid with a canary, invalid, or hidden.

For an invalid gradient the audit uses the published bytes, after checking them against the on-chain commitment.
"""

from collections.abc import Collection, Iterator

import numpy as np

from contracts_model.draw import canary_output
from contracts_model.formats import gradient_root, part_leaf, remainder_hash
from contracts_model.merkle import merkle_path, verify_path
from simdfl.aggregation.checked_sum import first_sketch
from simdfl.auditing.facts import Facts
from simdfl.auditing.judging import LIES, GradientStatus, Slot
from simdfl.auditing.learning import Learning, Sent, State
from simdfl.auditing.published import Published
from simdfl.auditing.records import Records
from simdfl.auditing.replaying import Replaying
from simdfl.auditing.sums import Sums
from simdfl.crypto.hashing import sha256
from simdfl.units import HASH_BYTES


def hashes(data: bytes) -> list[bytes]:
    """Split concatenated hashes."""
    return [data[at : at + HASH_BYTES] for at in range(0, len(data), HASH_BYTES)]


class Contributions:
    """The gradients of a run; ``known`` has the class of each one examined so far.

    Unless the job replays it, a forged error-feedback residual also taints its contributor's later updates,
    although these are valid given that residual. For the step examined last, ``instead`` holds the honest
    counterparts of such updates, and of invalid or hidden gradients.
    """

    def __init__(self, published: Published, facts: Facts, learning: Learning) -> None:
        self._published, self._facts, self._learning = published, facts, learning
        self.known: dict[Slot, GradientStatus] = {}
        self.instead: dict[int, np.ndarray] = {}
        self._honest: dict[int, tuple[int, bytes]] = {}
        """By contributor that has cheated: the step of its last update, and the residual had it been honest."""
        packing, most = learning.learner.packing, len(facts.steps) * published.terms.n_peers
        self._replaying = Replaying(facts, learning) if published.terms.replay_steps else None
        self._has_remainders = packing.feedback > 0 and self._replaying is None
        self._content_bytes = packing.compression.size_bytes(published.n_parameters)
        self._parts = 1 + learning.bound_hashes
        size = self._content_bytes + HASH_BYTES * learning.bound_hashes
        self._exceptions = Records(published.folder, "exceptions.bin", size, most)
        self.sums = Sums(published, facts, self._parts)
        if self._has_remainders:
            self._path_bytes = HASH_BYTES * len(merkle_path([b""] * self._parts, 1))
            size = self._path_bytes + packing.remainder.size_bytes(published.n_parameters)
            self._remainders = Records(published.folder, "remainders.bin", size, most)

    def published(self) -> list[Slot]:
        """Return the gradients published as invalid; none under tolerant arithmetic, where all are published."""
        steps = self._facts.steps
        slots = [] if self._learning.is_tolerant else [*self._exceptions.places, *self.sums.sketched]
        trained = set(self._facts.trained)
        return [
            (step, contributor)
            for step, contributor in slots
            if step in trained and contributor in steps[step].roots
        ]

    def look_at(self, state: State, step: int, contributors: Collection[int]) -> dict[int, np.ndarray]:
        """Classify some contributors' gradients; return those (d,) whose values are known."""
        values = {}
        self.instead = {}
        for contributor, owed, before in self._owed(state, step, contributors):
            kind, value = self._tell(state, step, contributor, owed, before)
            # With a tolerance, voters' results differ from the auditor's even if the contributor's match.
            self.known[step, contributor] = (
                GradientStatus.GIVEN if self._learning.is_tolerant and kind is not GradientStatus.HIDDEN else kind
            )
            if value is not None:
                values[contributor] = value
            if self.known[step, contributor] in LIES:
                self.instead.setdefault(contributor, owed.values)
        return values

    def _owed(
        self, state: State, step: int, contributors: Collection[int]
    ) -> Iterator[tuple[int, Sent, bytes | None]]:
        """Yield each contributor, its valid update, and the published residual in that; None if it is missing."""
        if self._replaying is not None:
            for contributor, sent in self._replaying.owed(state, step, contributors).items():
                yield contributor, sent, b""
            return
        for contributor, update in self._learning.owed(state, self._facts, step, contributors).items():
            before = self._left_out_before(step, contributor)
            if before is not None:
                self._follow(step, contributor, update)
            yield contributor, self._learning.send(update, before or b""), before

    def _tell(
        self, state: State, step: int, contributor: int, owed: Sent, before: bytes | None
    ) -> tuple[GradientStatus, np.ndarray | None]:
        """Return a gradient's class, and its values (d,) if they are known."""
        parts, value, left_out = owed
        if before is None:
            self._honest[contributor] = step, left_out
            return GradientStatus.HIDDEN, self._published_one(step, contributor)
        if self._is_sent(step, contributor, parts, value):
            return GradientStatus.OWED, value
        canary_seed = self._canary_seed(step, contributor)
        if canary_seed is not None:
            planted = self._learning.owed(state, self._facts, step, [contributor], canary_seed)[contributor]
            parts, value, _ = self._learning.send(planted, before)
            if self._is_sent(step, contributor, parts, value):
                return GradientStatus.PLANTED, value
        if self._has_remainders and not self._learning.is_tolerant:  # with a tolerance, bits may differ
            self._honest.setdefault(contributor, (step, left_out))
        published = self._published_one(step, contributor)
        if self._lacks_canary_seed(step, contributor) and not self._learning.is_tolerant:
            return GradientStatus.HIDDEN, published
        is_shown = published is not None or self.sums.first_sketch(step, contributor) is not None
        return GradientStatus.WRONG if is_shown else GradientStatus.UNSHOWN, published

    def _follow(self, step: int, contributor: int, update: np.ndarray) -> None:
        """Compute what an update would be if its contributor had always been honest."""
        last, left_out = self._honest.pop(contributor, (-1, b""))
        if left_out and last == self._facts.posted_before(step, contributor):
            _, self.instead[contributor], left_out = self._learning.send(update, left_out)
            self._honest[contributor] = step, left_out

    def _is_sent(self, step: int, contributor: int, parts: list[bytes], value: np.ndarray) -> bool:
        """Return whether a contributor committed to this update (d,), and made no false report on it."""
        if self._published.terms.sum_s:
            parts = [*parts, sha256(first_sketch(self._facts.steps[step].randomness, value))]
        return self._fits(step, contributor, parts) and not self.sums.has_false_report(step, contributor, value)

    def _fits(self, step: int, contributor: int, parts: list[bytes]) -> bool:
        """Return whether these bytes match their contributor's commitment."""
        return (
            gradient_root(self._published.terms.run, step, contributor, parts)
            == self._facts.steps[step].roots[contributor]
        )

    def _canary_seed(self, step: int, contributor: int) -> int | None:
        """Return a contributor's canary seed, if that required a canary."""
        had_to = self._has_canary_seed(step, contributor) and self._facts.had_to_plant(
            self._published.terms, step, contributor
        )
        return self._facts.canary_seed(step, contributor) if had_to else None

    def _lacks_canary_seed(self, step: int, contributor: int) -> bool:
        """Return whether a contributor was absent when its canary seed was due."""
        return self._has_canary_seed(step, contributor) and self._facts.canary_seed(step, contributor) is None

    def _has_canary_seed(self, step: int, contributor: int) -> bool:
        """Return whether the canary seed was dealt in time: a later one could be chosen to excuse an error."""
        terms, output = self._published.terms, canary_output(step)
        is_dealt = self._facts.has_dealt_before(step, output // terms.epoch_outputs, contributor)
        return terms.canary_permille > 0 and output <= terms.steps and is_dealt

    def _left_out_before(self, step: int, contributor: int) -> bytes | None:
        """Return the residual of the contributor's previous update, or None if it is unpublished."""
        earlier = self._facts.posted_before(step, contributor) if self._has_remainders else None
        return b"" if earlier is None else self._left_out_by(earlier, contributor)

    def _left_out_by(self, step: int, contributor: int) -> bytes | None:
        """Return the residual of a contributor's update, or None if it is unpublished."""
        record = self._remainders.read((step, contributor))
        if record is None:
            return None
        path, content = hashes(record[: self._path_bytes]), record[self._path_bytes :]
        leaf = part_leaf(self._published.terms.run, step, contributor, 1, remainder_hash(content))
        is_bound = verify_path(self._facts.steps[step].roots[contributor], leaf, 1, self._parts, path)
        return content if is_bound else None

    def _published_one(self, step: int, contributor: int) -> np.ndarray | None:
        """Return a contributor's published gradient (d,), if it matches the commitment."""
        record = self._exceptions.read((step, contributor))
        if record is None:
            return None
        content, rest = record[: self._content_bytes], record[self._content_bytes :]
        if not self._fits(step, contributor, [content, *hashes(rest)]):
            return None
        return self._learning.learner.packing.unpack(content)
