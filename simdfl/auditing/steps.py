"""Levels 1 and 2: replay all updates from the initial weights, and recompute the gradients of chosen steps.

An included gradient is valid, valid with a canary, or invalid (an *exception*). For an invalid one, the audit
uses the published bytes, which its on-chain commitment binds.

To measure the harm, a shadow state repeats each update with the valid gradients in their place. This captures
effects through the optimiser's moments, but still uses gradients computed at the attacked weights. So if all
steps are recomputed, the model is also retrained without the attack, and both models are evaluated.
"""

import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from math import inf, sqrt

import jax.numpy as jnp
import numpy as np

from contracts_model.terms import Withheld
from simdfl.aggregation.checked_sum import sketched_clip
from simdfl.aggregation.clipping import MOST_ITERATIONS
from simdfl.aggregation.same_bits import BITS
from simdfl.auditing.codes import Code
from simdfl.auditing.contributions import Contributions
from simdfl.auditing.facts import Facts
from simdfl.auditing.findings import Findings
from simdfl.auditing.judging import (
    LIES,
    UNPUBLISHED,
    GradientStatus,
    Quality,
    WrongGradient,
    disputed,
    judge_adjournments,
    judge_cases,
    judge_exceptions,
    judge_tallies,
)
from simdfl.auditing.learning import Learning, Sent, State
from simdfl.auditing.published import Published
from simdfl.auditing.reading import as_vector, open_file
from simdfl.auditing.replaying import Replaying, with_earlier_updates
from simdfl.data.dataset import IGNORED
from simdfl.learning.engine.evaluation import in_pieces

ROUNDING = 1e-4
"""Tolerance for CenteredClip's distance from its fixed point, relative to the norms of its inputs."""


@dataclass
class Training:
    """The result of the replay: the last state, the number of recomputed steps, and the invalid gradients.

    ``effect`` is the largest displacement that these caused, as a share of the distance that training covered.
    ``recomputed`` counts the included gradients of the chosen steps, and the disputed ones of other steps.
    """

    last: State
    checked: int = 0
    wrong: list[WrongGradient] = field(default_factory=list)
    effect: float = 0.0
    tested: Quality | None = None
    recomputed: int = 0


class Steps:
    """The steps of a run.

    Parameters
    ----------
    final : (d,) float32 array
        The published weights.
    dropped : collection of int
        The steps that are not in these weights. They are checked too, but their invalid gradients do no harm.
    """

    def __init__(
        self,
        published: Published,
        facts: Facts,
        findings: Findings,
        learning: Learning,
        final: np.ndarray,
        dropped: Collection[int] = (),
    ) -> None:
        self._published, self._facts, self._findings, self._learning = published, facts, findings, learning
        self._final = final
        self._dropped = dropped
        self._size = 4 * published.n_parameters
        self._contributions = Contributions(published, facts, learning)
        self._known = self._contributions.known
        self._suspects = disputed(facts)
        """By step, the disputed and published gradients, which are recomputed even in unsampled steps."""
        for step, contributor in self._contributions.published():
            self._suspects[step].add(contributor)
        self._training = Training(learning.initial)
        self._with_wrong = self._without_wrong = learning.initial
        """The state after the confirmed updates, and the shadow state without invalid gradients."""
        self._is_all_derived = True
        """Whether all updates so far were computed again, bit for bit."""
        self._moved = 0.0
        """The largest distance so far between the weights and those of the shadow state."""

    def run(self, chosen: Collection[int], until_s: float, tick: Callable[[int], None]) -> Training:
        """Replay all updates, recompute the chosen steps, and check all disputes."""
        facts, findings, training = self._facts, self._findings, self._training
        terms = self._published.terms
        if not self._make_updates(chosen, until_s, tick):
            training.effect = self._effect(None)
            return training
        judge_cases(facts, self._known, findings)
        judge_tallies(facts, self._known, findings)
        if not terms.shows:  # the record cannot show which evidence voters received
            judge_adjournments(facts, self._known, findings)
        is_complete = training.checked == sum(bool(facts.steps[step].counted) for step in facts.applied)
        is_harmed = any(lie.step not in self._dropped for lie in training.wrong)
        without_lies = self._train_without_lies(until_s) if is_harmed and is_complete else None
        training.effect, training.tested = self._effect(without_lies), self._test(without_lies)
        is_fair = self._has_fair_draws()
        judge_exceptions(facts, training.wrong, training.effect, terms.byzantine, findings, is_fair)
        # Add these after the statistical test: invalid gradients outside the chosen steps are a biased sample.
        for step, contributors in sorted(self._suspects.items()):
            if step not in chosen and facts.steps[step].counted:  # the other steps are already listed
                self._note_lies(step, contributors.intersection(facts.who_matters(step)))
        return training

    def _make_updates(self, chosen: Collection[int], until_s: float, tick: Callable[[int], None]) -> bool:
        """Go through all steps, and compute the chosen ones; return whether that has come to the end."""
        facts, findings, training = self._facts, self._findings, self._training
        last = facts.newest_agreed  # what comes later is in no published weights
        saved = {0: training.last}
        audited = {step: self._audited(step, chosen) for step in facts.trained}
        wanted = {step: {*audited[step], *self._suspects.get(step, ())} for step in facts.trained}
        needed = with_earlier_updates(facts, wanted) if self._published.terms.replay_steps else wanted
        with open_file(self._published.folder, "aggregates.f32") as file:
            for step in facts.trained:
                if time.monotonic() > until_s:
                    findings.leave_open(
                        f"the time limit was reached at step {step}; raise it with --time", code=Code.TIMEOUT
                    )
                    return False
                found, state = facts.steps[step], training.last
                if not self._check_state(step):
                    return False  # with other weights, all later gradients would seem wrong
                gradients = self._contributions.look_at(state, step, needed[step])
                if step < last:
                    training.recomputed += self._count_recomputed(step, wanted[step])
                self._spare_who_had_other_weights(step, state)
                lies = self._note_lies(step, audited[step])
                if found.counted:
                    place = f"aggregates.f32, step {step}"
                    aggregate = as_vector(place, file.read(self._size), self._published.n_parameters)
                    training.last = self._learning.update(state, aggregate)
                    self._is_all_derived &= step in chosen and gradients.keys() >= set(found.counted)
                    instead = aggregate
                    if step in chosen:
                        instead = self._check_step(step, found.counted, lies, gradients, aggregate)
                        training.checked += step < last
                    if step < last and step not in self._dropped:
                        self._measure_effect(state, aggregate, instead)
                training.last, saved = facts.rollbacks.carry(step + 1, training.last, saved)
                tick(step)
            findings.require(
                "updates",
                not file.read(1),
                "aggregates.f32 holds more aggregates than the job made updates",
                code=Code.EXTRA_AGGREGATES,
            )
        self._check_state(max(facts.trained, default=-1) + 1)
        return True

    def _audited(self, step: int, chosen: Collection[int]) -> Collection[int]:
        """Return whose gradients of a step are audited; no sample of the steps leaves out a skipped one."""
        facts = self._facts
        return facts.who_matters(step) if step in chosen or not facts.steps[step].counted else ()

    def _count_recomputed(self, step: int, contributors: set[int]) -> int:
        """Return how many of these gradients are included, and were not just taken from the folder."""
        included = contributors.intersection(self._facts.steps[step].counted or ())
        return sum(self._known[step, peer] is not GradientStatus.GIVEN for peer in included)

    def _has_fair_draws(self) -> bool:
        """Return whether up to b Byzantine peers could neither predict nor bias the validator sample."""
        terms = self._published.terms
        is_secret = self._published.settings.beacon.group != "ideal"
        were_open_early = terms.can_pack and self._facts.could_foresee(terms.byzantine, terms.epoch_outputs)
        return is_secret and not were_open_early and terms.withheld == Withheld.RECOVER

    def _train_without_lies(self, until_s: float) -> np.ndarray | None:
        """Return the weights (d,) that the same steps give if all peers are honest; None if the time is over."""
        facts, learning = self._facts, self._learning
        state, left_out = learning.initial, defaultdict[int, bytes](bytes)
        replaying = Replaying(facts, learning) if self._published.terms.replay_steps else None
        for step in sorted(set(facts.applied).difference(self._dropped)):
            if time.monotonic() > until_s:
                self._findings.leave_open(
                    "the time limit was reached before the effect of invalid gradients was measured; raise it "
                    "with --time",
                    code=Code.TIMEOUT,
                )
                return None
            if replaying is None:
                sent = dict(self._sent_without_lies(state, step, left_out))
            else:
                sent = replaying.owed(state, step, facts.steps[step].roots)
            rows = [each.values for peer, each in sent.items() if peer in (facts.steps[step].counted or ())]
            if rows:
                state = learning.update(state, self._aggregate(step, rows))
        return state.params

    def _sent_without_lies(
        self, state: State, step: int, left_out: dict[int, bytes]
    ) -> Iterator[tuple[int, Sent]]:
        """Yield each contributor with its honest update of a step, and keep its residual in `left_out`."""
        facts, learning = self._facts, self._learning
        for peer, owed in learning.owed(state, facts, step, facts.who_matters(step)).items():
            if self._known.get((step, peer)) is GradientStatus.PLANTED:  # a canary is valid
                owed = learning.owed(state, facts, step, [peer], facts.canary_seed(step, peer))[peer]
            sent = learning.send(owed, b"" if facts.posted_before(step, peer) is None else left_out[peer])
            left_out[peer] = sent.residual
            yield peer, sent

    def _test(self, without_lies: np.ndarray | None) -> Quality | None:
        """Evaluate the published weights, and the retrained ones (d,) if given, on the test set."""
        engine = self._learning.engine
        if not engine.model.objective.has_classes:  # no answer is simply right or wrong
            return None
        right = engine.evaluate(self._final).accuracy
        honest = None if without_lies is None else engine.evaluate(without_lies).accuracy
        pieces = in_pieces(engine.dataset.x_test, engine.dataset.y_test)
        answers = (engine.model.targets(jnp.asarray(x[:]), jnp.asarray(y)) for x, y in pieces)
        return Quality(sum(int(np.count_nonzero(some != IGNORED)) for some in answers), right, honest)

    def _check_state(self, step: int) -> bool:
        """Return whether the weights at the beginning of a step are those that a majority named, if one did."""
        agreed = self._facts.steps[step].agreed if step in self._facts.steps else b""
        if not agreed:
            return True
        same = self._learning.digest(self._training.last) == agreed
        otherwise = "the updates in aggregates.f32 do not lead to the weights that a majority committed to"
        return self._findings.require("updates", same, otherwise, step, code=Code.WRONG_STATE)

    # ---- one step

    def _spare_who_had_other_weights(self, step: int, state: State) -> None:
        """Reclassify a mismatch as hidden if its contributor started from other weights, which may be right.

        A peer on probation names no weights: it uses the majority's.
        """
        found = self._facts.steps[step]
        for contributor in () if self._is_all_derived else found.roots:
            seems_wrong = self._known.get((step, contributor)) in (GradientStatus.WRONG, GradientStatus.UNSHOWN)
            if seems_wrong and (found.named[contributor] or found.agreed) != self._learning.digest(state):
                self._known[step, contributor] = GradientStatus.HIDDEN

    def _note_lies(self, step: int, contributors: Collection[int]) -> list[WrongGradient]:
        """Return the gradients that are wrong or hidden, and add them to the list."""
        lies = []
        for contributor in sorted(contributors):
            kind = self._known[step, contributor]
            if kind in LIES:
                self._facts.note_wrong(step, contributor)
                is_hidden = kind is not GradientStatus.WRONG
                lies.append(
                    WrongGradient(step, contributor, self._facts.was_caught(step, contributor), is_hidden)
                )
        self._training.wrong += lies
        return lies

    def _check_step(
        self,
        step: int,
        contributors: list[int],
        lies: list[WrongGradient],
        known: dict[int, np.ndarray],
        aggregate: np.ndarray,
    ) -> np.ndarray:
        """Check a step's aggregate; return what it would be (d,) with only valid gradients."""
        findings = self._findings
        lies = [lie for lie in lies if lie.maker in contributors]
        wrong, shown = {lie.maker for lie in lies}, sum(not lie.is_hidden for lie in lies)
        if 2 * len(wrong) >= len(contributors) > 2 * shown:
            findings.leave_open(
                "half or more of the included gradients of a step are invalid or hidden",
                code=Code.HIDDEN_MAJORITY,
            )
        otherwise = f"{shown} of {len(contributors)} included gradients are invalid"
        findings.require(
            "gradients of a step", 2 * shown < len(contributors), otherwise, step, code=Code.WRONG_MAJORITY
        )
        gradients = {contributor: known[contributor] for contributor in contributors if contributor in known}
        if self._facts.steps[step].header:
            valid = {contributor: row for contributor, row in gradients.items() if contributor not in wrong}
            self._contributions.sums.check(step, valid, aggregate, findings)
        else:
            self._check_clipping(step, contributors, gradients, wrong, aggregate)
            if not gradients:
                return aggregate
        instead = self._contributions.instead
        if instead.keys().isdisjoint(contributors):
            return aggregate
        right = gradients | instead
        return self._aggregate(step, [right[contributor] for contributor in contributors if contributor in right])

    def _check_clipping(
        self,
        step: int,
        contributors: list[int],
        gradients: dict[int, np.ndarray],
        wrong: set[int],
        aggregate: np.ndarray,
    ) -> None:
        """Check the aggregate of a whole exchange against those of its `gradients` (d,) that are known."""
        findings = self._findings
        if len(gradients) < len(contributors):
            findings.leave_open(UNPUBLISHED, code=Code.UNPUBLISHED_GRADIENT)
        if not gradients:
            return
        rows, unknown = list(gradients.values()), len(contributors) - len(gradients)
        radius = self._learning.protocol.clip_radius
        if not unknown:
            same = np.array_equal(aggregate, self._learning.aggregate(rows))
            findings.require(
                "aggregates",
                same,
                "the published aggregate differs from that of the included gradients",
                step,
                code=Code.WRONG_AGGREGATE,
            )
        else:
            right_rows = [row for contributor, row in gradients.items() if contributor not in wrong]
            wrong_rows = [row for contributor, row in gradients.items() if contributor in wrong]
            if not is_explained(aggregate, right_rows, wrong_rows, unknown, radius):
                otherwise = f"no value of {unknown} unpublished gradients explains the aggregate"
                findings.require("aggregates", False, otherwise, step, code=Code.UNEXPLAINED_AGGREGATE)

    def _aggregate(self, step: int, rows: list[np.ndarray]) -> np.ndarray:
        """Return the aggregate (d,) that a step's exchange makes of these gradients."""
        found = self._facts.steps[step]
        if found.header:
            return sketched_clip(found.randomness, rows, self._learning.protocol.clip_radius)
        return self._learning.aggregate(rows)

    def _measure_effect(self, state: State, aggregate: np.ndarray, instead: np.ndarray) -> None:
        """Advance the shadow state by the aggregate `instead`, and track its distance from the real one."""
        training = self._training
        self._with_wrong = training.last
        if self._without_wrong is state and instead is aggregate:
            self._without_wrong = training.last
            return
        self._without_wrong = self._learning.update(self._without_wrong, instead)
        self._moved = max(self._moved, _distance(training.last.params, self._without_wrong.params))

    def _effect(self, without_lies: np.ndarray | None) -> float:
        """Return the displacement by invalid gradients, as a share of the distance that training covered.

        The denominator is the shortest candidate: an attack can inflate the distance, and weight decay spends
        most of it on forgetting the initial weights. Only the retrained weights `without_lies` (d,) show the harm
        done through later valid gradients.
        """
        first, last = self._learning.initial.params, self._with_wrong.params
        ends = [last] if without_lies is None else [last, without_lies]
        way = min(_distance(end, start) for end in ends for start in (first, np.zeros_like(first)))
        moved = self._moved if without_lies is None else max(self._moved, _distance(last, without_lies))
        return moved / way if 0.0 < way < inf else inf if moved else 0.0


def is_explained(
    aggregate: np.ndarray, right: list[np.ndarray], wrong: list[np.ndarray], unknown: int, radius: float
) -> bool:
    """Return whether some values of the unknown gradients make this vector (d,) a fixed point of CenteredClip.

    There the clipped differences sum to zero, and none is longer than the radius. So the known ones may sum to a
    vector of at most `unknown` radii, up to rounding. That can prove an aggregate false, but never right: where
    gradients are much longer than the radius, rounding explains any. And it proves nothing unless most gradients
    are right: only these keep the aggregate near, and rounding small.
    """
    if len(right) <= len(wrong) + unknown:
        return True
    known = [*right, *wrong]
    rows = np.stack(known).astype(np.float64)
    differences = rows - aggregate
    lengths = np.linalg.norm(differences, axis=1)
    pulls = np.minimum(1.0, radius / np.maximum(lengths, 1e-300))
    clipped = differences * pulls[:, None]
    # Not by the length of the aggregate or of a wrong gradient: huge ones would excuse anything.
    longest = radius + float(np.linalg.norm(rows[: len(right)], axis=1).max())
    rounding = (len(known) + unknown) * ROUNDING * longest
    # Attackers can slow convergence until the iteration limit; the last iteration's step is then small.
    rounding += (pulls.sum() + unknown) * longest / MOST_ITERATIONS
    # Distances are those of rounded rows, and every entry may be off by a part of the largest one in its row.
    # A row with large entries is far from the aggregate, which attackers can move only by a bounded distance.
    entries = np.abs(rows).max(axis=1)
    most = 1.0 + min(float(np.abs(aggregate).max()), (len(known) + unknown) * longest) / radius
    largest = np.minimum(most, entries / np.maximum(lengths, radius))
    rounding += (largest.sum() + unknown * most) * radius * sqrt(len(aggregate)) / 2**BITS
    return bool(np.linalg.norm(clipped.sum(axis=0)) <= unknown * radius + rounding)


def _distance(here: np.ndarray, there: np.ndarray) -> float:
    """Return the Euclidean distance of two vectors, or infinity if it is not finite."""
    distance = float(np.linalg.norm(here.astype(np.float64) - there))
    return distance if np.isfinite(distance) else float("inf")
