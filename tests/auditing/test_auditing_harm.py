"""The audit measures the harm of invalid gradients, counts Byzantine peers, and frames no honest one."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial
from pathlib import Path

import numpy as np
import pytest

from contracts_model.court import Kind
from contracts_model.runtime import Event
from contracts_model.terms import Finding
from simdfl.auditing.facts import Case, Facts
from simdfl.auditing.findings import Findings
from simdfl.auditing.inspection import Outcome, Request, _execute, inspect
from simdfl.auditing.judging import Quality
from simdfl.auditing.learning import set_up
from simdfl.auditing.published import open_published
from simdfl.auditing.records import HEAD_BYTES
from simdfl.auditing.report import as_record, as_text, lies_of, quality_of
from simdfl.auditing.steps import Steps
from simdfl.auditing.weaknesses import LIMITS
from simdfl.data.dataset import Dataset
from simdfl.learning.datasets import load_dataset
from simdfl.learning.models import mlp
from simdfl.learning.poison import Poison
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.results.storage.publication import write_records
from simdfl.rng import Rng
from simdfl.scenario import load, loads
from simdfl.simulation import build
from simdfl.support.canonical_bytes import canonical_float32
from simdfl.support.formatting import percent
from tests.support.audited_run import COMMIT_S, Forger, audit, build_run, left_open, publish
from tests.support.draws import always_check
from tests.support.small_runs import BARE, NO_ROLLBACKS, PENALISING, SAMPLED, UNCHECKED


class Silencer(Byzantine):
    """Switch off most units of the last hidden layer, with a single gradient in the first step."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return a long one: clipping shortens it."""
        model = mlp((8, 8, 1), 10, hidden=(128, 16))
        first, biases, second, *_ = model.unflatten(model.init(Rng(1).stream("initial-weights")))
        pixels = load_dataset("digits", {}, Rng(1).stream("dataset")).x_train.reshape(-1, 64)
        hidden = np.maximum(pixels @ first + biases, 0)
        with_ones = np.hstack([hidden, np.ones((len(hidden), 1))])
        mean = with_ones.mean(0)
        needed = np.maximum((hidden @ second / (with_ones @ mean)[:, None]).max(0), 0)
        return 1e4 * np.pad(np.outer(mean, needed + 0.3 * needed.mean()).ravel(), (65 * 128, 170))


@pytest.mark.slow
def test_early_invalid_gradients_that_keep_the_model_from_learning_are_not_derived(tmp_path: Path) -> None:
    """The audit is inconclusive, and its retraining without the attack shows over 90 % accuracy instead of under
    35 %.

    The attackers switch off hidden units in the first step, and weight decay inflates the distance travelled.
    """
    learning = ("learning.optimiser.params={decay: 0.01}", "learning.model.params={hidden: [128, 16]}")
    liars = f"adversaries=[{{name: '{__name__}:Silencer', count: 4, stop_step: 1}}]"
    settings = (*learning, "protocol.clip_radius=18", "beacon.group=ideal", liars)
    outcome = audit(
        publish(tmp_path / "run", build(loads(BARE, "x", (NO_ROLLBACKS, *settings)).scenario).run()), 2
    )
    assert outcome.tested.right < 0.35 < 0.9 < outcome.tested.right_without_lies
    assert outcome.verdict == "not derived"


@pytest.mark.parametrize("compression", ["{name: none}", "{name: top_k, error_feedback: 0.9}"])
@pytest.mark.slow
def test_retraining_without_the_attack_gives_the_accuracy_of_an_honest_run(
    compression: str, tmp_path: Path
) -> None:
    """Nobody is banned, so all peers use the same samples in both runs."""
    job = ("learning.dataset.name=digits", *UNCHECKED, f"learning.compression={compression}")
    liar = "adversaries=[{name: sign_flip, count: 2, stop_step: 1}]"
    calm, attacked = (
        audit(publish(tmp_path / name, build_run(*job, "protocol.steps=24", *more).run()), 2).tested
        for name, more in (("calm", ()), ("attacked", (liar,)))
    )
    assert attacked.right_without_lies == calm.right != attacked.right


def test_a_swapped_model_is_not_compared_with_retraining_without_the_attack(tmp_path: Path) -> None:
    """The comparison would blame the invalid gradients for the swap."""
    folder = publish(tmp_path / "run", build_run(NO_ROLLBACKS, "adversaries=[{name: sign_flip, count: 1}]").run())
    assert "without the attack" in quality_of(as_record(audit(folder, 2)))[0]
    np.save(folder / "model.npy", np.zeros_like(np.load(folder / "model.npy")))
    assert "without the attack" not in quality_of(as_record(audit(folder, 2)))[0]


class Unheard(Byzantine):
    """Make right gradients, and send one of them to nobody."""

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """Send all others."""
        return turn.step != 1


def train_without_lies(folder: Path, patch: pytest.MonkeyPatch) -> np.ndarray:
    """Return the weights with which an audit would compare those of a run, if it found lies."""
    test, weights = Steps._test, []

    def train_first(steps: Steps, without_lies: None) -> Quality:
        weights.append(steps._train_without_lies(math.inf))
        return test(steps, without_lies)

    patch.setattr(Steps, "_test", train_first)
    audit(folder, 2)
    return weights[0]


def test_retraining_keeps_the_residual_of_a_gradient_that_was_not_included(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No gradient is invalid here, so the audit's retraining must give exactly the run's weights."""
    job = (
        "learning.compression={name: top_k, error_feedback: 0.9}",
        *UNCHECKED,
        "protocol.steps=14",
    )
    result = build_run(*job, f"adversaries=[{{name: '{__name__}:Unheard', count: 1}}]").run()
    assert np.array_equal(train_without_lies(publish(tmp_path / "run", result), monkeypatch), result.params)


@pytest.mark.slow
def test_an_attack_is_reported_even_if_the_test_set_is_too_small_to_show_its_harm(tmp_path: Path) -> None:
    """Attackers make the model call every digit a seven, which four test samples cannot tell from chance."""
    settings = ("protocol.steps=30", "protocol.clip_radius=15", "contracts.assumed_byzantine=2")
    data = "learning.dataset={name: digits, params: {test_fraction: 0.002}}"
    liars = "adversaries=[{name: 'tests.auditing.test_auditing_liars:AlwaysSeven', count: 2, start_step: 27}]"
    outcome = audit(publish(tmp_path / "run", build_run(*UNCHECKED, *settings, data, liars).run()), 2)
    assert outcome.verdict == "derived with lies"


def test_invalid_gradients_are_reported_even_if_their_relative_effect_is_small(tmp_path: Path) -> None:
    """A far too high learning rate inflates the distance travelled. The run must still not be clean."""
    job = ("learning.dataset.name=digits", "learning.optimiser.learning_rate=3", *UNCHECKED)
    liars = "adversaries=[{name: 'tests.auditing.test_auditing_liars:AlwaysSeven', count: 1, start_step: 5}]"
    outcome = audit(publish(tmp_path / "run", build_run(*job, liars).run()), 2)
    assert outcome.effect < 0.2
    assert (outcome.verdict, outcome.exit_status) == ("derived with lies", 3)


class Newcomer(Byzantine):
    """Join late, and lie when one has a seat."""

    def joins_in(self) -> int:
        """Join at once."""
        return 1

    def craft(self, turn: Turn) -> np.ndarray:
        """Turn the gradient."""
        return -turn.own_gradient()


@pytest.mark.slow
def test_banned_latecomers_count_towards_the_byzantine_bound(tmp_path: Path) -> None:
    """The job tolerates one Byzantine peer, and more late joiners are banned, so the audit is inconclusive."""
    job = ("peers.count=12", "protocol.steps=50", "beacon.epoch_outputs=4", "contracts.deal_s=40")
    late = ("contracts.assumed_byzantine=1", "contracts.probation_steps=1")
    liars = f"adversaries=[{{name: '{__name__}:Newcomer', count: 3, start_step: 14}}]"
    outcome = audit(publish(tmp_path / "run", build_run(*job, *late, liars).run()))
    assert len(outcome.banned) > outcome.byzantine_bound
    assert outcome.verdict == "not derived"


@pytest.mark.slow
def test_the_report_gives_the_honest_accuracy_if_an_attack_has_raised_it(tmp_path: Path) -> None:
    """Two Byzantine peers train on the test set."""
    job = ("learning.dataset={name: digits, params: {test_fraction: 0.99}}", *UNCHECKED)
    liars = f"adversaries=[{{name: '{__name__}:Flatterer', count: 2}}]"
    calm, attacked = (
        audit(publish(tmp_path / name, build_run(*job, "protocol.steps=30", *more).run()), 2)
        for name, more in (("calm", ()), ("attacked", (liars,)))
    )
    assert attacked.tested.right > calm.tested.right + 0.02
    assert f"without the attack, it would get {percent(calm.tested.right)}" in as_text(attacked)


class Leaked(Poison):
    """Take test records in place of the batch."""

    def apply(self, x: np.ndarray, y: np.ndarray, data: Dataset, seed: bytes) -> tuple[np.ndarray, np.ndarray]:
        """Draw them by the seed."""
        drawn = np.random.default_rng(list(seed)).integers(len(data.y_test), size=len(y))
        return data.x_test[drawn], data.y_test[drawn]


class Flatterer(Byzantine):
    """Teach the model its test."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the gradient of some test records."""
        return 3 * turn.own_gradient(Leaked())


STEP = 4
"""No majority names the weights of this step."""


def frame(folder: Path) -> int:
    """Change aggregates.f32 and exceptions.bin, without any key; return whose right gradient seems wrong then."""
    published = open_published(folder)
    facts = _execute(published, Outcome(Request(folder)), lambda *_: None)
    learning = set_up(published, Findings())
    step, aggregates = facts.steps[STEP], np.fromfile(folder / "aggregates.f32", "<f4")
    aggregates, states = aggregates.reshape(-1, published.n_parameters), [learning.initial]
    assert not step.agreed
    for aggregate in aggregates[: STEP + 1]:
        states.append(learning.update(states[-1], aggregate))
    before, during, after = states[-3:]
    honest = [maker for maker in step.counted if maker > 2]
    right = learning.owed(during, facts, STEP, honest)
    for at in np.flatnonzero(np.abs(after.params) > np.abs(during.params)):  # rounding may forget their last bit
        for sign in (1, -1):
            first, second = aggregates[STEP - 1 : STEP + 1].copy()
            change = sign * np.spacing(during.params[at]) / 0.1
            first[at] += change
            second[at] -= 0.9 * change
            moved = learning.update(before, first)
            if learning.digest(learning.update(moved, second)) != learning.digest(after):
                continue
            seen = learning.owed(moved, facts, STEP, honest)
            differ = [maker for maker in honest if not np.array_equal(seen[maker], right[maker])]
            if len(differ) == 1:
                aggregates[STEP - 1 : STEP + 1] = first, second
                aggregates.tofile(folder / "aggregates.f32")
                write_records(folder / "exceptions.bin", [(STEP, differ[0], canonical_float32(right[differ[0]]))])
                return differ[0]
    raise LookupError("no such weight")


@pytest.mark.slow
def test_tampering_with_aggregates_cannot_get_an_honest_peer_named(tmp_path: Path) -> None:
    """Attack without keys: delete invalid gradients, then alter two aggregates to move a weight by one bit and
    back.

    A valid gradient then differs from its recomputation. The audit must report it as unverifiable and blame
    nobody.
    """
    liars = f"{{name: sign_flip, peers: [0, 1, 2], start_step: {STEP - 1}, stop_step: {STEP + 1}}}"
    back = f"params: {{return_after_s: {COMMIT_S + 10}}}"
    away = f"{{name: crash, peers: [3, 4, 5, 6, 7], start_step: {STEP}, {back}}}"
    world = build(
        loads(BARE, "x", (*UNCHECKED, PENALISING, f"adversaries=[{liars}]", f"faults=[{away}]")).scenario
    )

    def name_other_weights(submit: Callable[..., int], *call: object, **more: object) -> None:
        submit(*((*call[:-1], bytes(32)) if call[1:3] in (("commit", STEP), ("attest", STEP)) else call), **more)

    for peer in world.peers[:3]:
        peer.chain.submit = partial(name_other_weights, peer.chain.submit)
    result = world.run()
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    named = {one["maker"] for one in as_record(audit(folder, 2, head=head))["exceptions"]}
    assert {0, 1, 2} >= named != set()
    assert frame(folder) in world.honest
    exceptions = as_record(audit(folder, 2, head=head))["exceptions"]
    assert {(one["maker"], one["is_hidden"]) for one in exceptions} == {(None, True)}


@pytest.mark.parametrize("are_deleted", [False, True])
def test_validators_that_approve_invalid_gradients_count_as_byzantine(are_deleted: bool, tmp_path: Path) -> None:
    """One peer cheats and all validators approve. The audit must report `too_many_byzantine`."""
    world = build_run(
        SAMPLED, "adversaries=[{name: wrong_batch, count: 1}]", "protocol.steps=14", "protocol.validators=3"
    )
    for peer in world.peers:
        peer.behaviour.attests = lambda turn, target, is_right: True
    folder = publish(tmp_path / "run", world.run())
    if are_deleted:
        write_records(folder / "exceptions.bin", [])
    assert "too_many_byzantine" in left_open(audit(folder, 2))


def test_an_audit_whose_retraining_times_out_is_inconclusive_and_gives_no_attack_free_accuracy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    train = Steps._train_without_lies
    monkeypatch.setattr(Steps, "_train_without_lies", lambda steps, until_s: train(steps, 0.0))
    outcome = audit(
        publish(tmp_path / "run", build_run(NO_ROLLBACKS, "adversaries=[{name: wrong_batch, count: 1}]").run()), 2
    )
    assert (outcome.verdict, outcome.tested.right_without_lies) == ("not derived", None)


def test_a_sampling_audit_names_an_attacker_even_after_steps_that_it_has_not_sampled(tmp_path: Path) -> None:
    """A majority has committed to the weights, so skipped steps leave no doubt about them."""
    liar = "adversaries=[{name: wrong_batch, peers: [3], start_step: 2}]"
    result = build_run(liar, *UNCHECKED).run()
    outcome = audit(publish(tmp_path / "run", result), 1, steps=3, head=result.blocks[-1].hash.hex())
    assert {(one["maker"], one["is_hidden"]) for one in as_record(outcome)["exceptions"]} == {(3, False)}


@pytest.mark.slow
def test_each_predicted_token_of_a_language_model_counts_as_a_test_sample(tmp_path: Path) -> None:
    world = build(load("open_model", ["protocol.steps=1", "adversaries=[]"]).scenario)
    tested = audit(publish(tmp_path / "run", world.run()), 2).tested
    assert tested.records == world.training.engine.dataset.x_test.size > 1000


def test_the_effect_of_an_attack_includes_the_distance_to_the_retrained_weights(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Small invalid gradients can do their harm through the valid ones that follow, which only
    retraining shows.
    """
    folder = publish(
        tmp_path / "run", build_run(NO_ROLLBACKS, "adversaries=[{name: wrong_batch, count: 1}]").run()
    )
    assert audit(folder, 2).is_derived
    honest = Steps._train_without_lies
    monkeypatch.setattr(Steps, "_train_without_lies", lambda steps, until_s: 2 * honest(steps, until_s))
    outcome = audit(folder, 2)  # the answers of that model are the same, and its way is no shorter
    assert (outcome.effect > 0.5, outcome.verdict) == (True, "not derived")


def test_a_sampling_audit_reports_convicted_gradients_outside_its_sampled_steps(tmp_path: Path) -> None:
    """It recomputes the gradients of all disputes, so the run is never clean."""
    liar = "adversaries=[{name: sign_flip, count: 1}]"
    folder = publish(tmp_path / "run", build_run(liar, "protocol.steps=12", NO_ROLLBACKS).run())
    everything = audit(folder, 2)
    assert everything.banned
    for coin in range(4):
        outcome = inspect(Request(folder, 1, steps=1, coin=coin))
        assert outcome.verdict == "derived with lies"
        assert len(set(outcome.wrong)) == len(outcome.wrong)
        assert set(outcome.wrong) <= set(everything.wrong)


def test_an_audit_that_stops_at_a_violation_reports_the_effect_of_invalid_gradients_so_far(
    tmp_path: Path,
) -> None:
    folder = publish(tmp_path / "run", build_run(NO_ROLLBACKS, "adversaries=[{name: sign_flip, count: 1}]").run())
    aggregates = np.fromfile(folder / "aggregates.f32", "<f4").reshape(6, -1)
    aggregates[3] += 1
    aggregates.tofile(folder / "aggregates.f32")
    outcome = audit(folder, 2)
    assert (outcome.checked, outcome.verdict) == (4, "violation")
    assert outcome.effect > 0


def test_retraining_keeps_the_canaries_of_honest_peers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No gradient is invalid here, so the audit's retraining must give exactly the run's weights."""
    result = build_run("protocol.canary_permille=500").run()
    assert np.array_equal(train_without_lies(publish(tmp_path / "run", result), monkeypatch), result.params)


def test_dissenting_voters_do_not_count_as_byzantine_in_tolerant_arithmetic(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Gradients are compared within a tolerance there, so honest voters can disagree. The audit passes."""
    job = (NO_ROLLBACKS, "protocol.arithmetic.name=tolerant")
    always_check(monkeypatch, {0})
    world = build_run("adversaries=[{name: sign_flip, peers: [0]}]", *job)
    for peer in world.peers[1 : 1 + world.job.terms.byzantine]:
        peer.behaviour.votes = lambda case, convicts: []
    assert audit(publish(tmp_path / "run", world.run()), 0).verdict == "derived with lies"


def test_partial_audits_count_voters_that_approved_a_convicted_gradient_as_byzantine(tmp_path: Path) -> None:
    """The attacker and b such voters exceed the Byzantine bound b.

    Both the chain-only and the sampling audit must report `too_many_byzantine`.
    """
    world = build_run("adversaries=[{name: sign_flip, peers: [0]}]", "protocol.steps=12", NO_ROLLBACKS)
    for peer in world.peers[1 : 1 + world.job.terms.byzantine]:
        peer.behaviour.votes = lambda case, convicts: []
    folder = publish(tmp_path / "run", world.run())
    assert "too_many_byzantine" in left_open(audit(folder, 0))
    for coin in range(4):
        assert "too_many_byzantine" in left_open(inspect(Request(folder, 1, steps=1, coin=coin)))


def test_a_chain_only_audit_reports_the_gradients_that_disputes_have_convicted(tmp_path: Path) -> None:
    """The run is not clean, but the report states no effect on the weights, as nothing is recomputed."""
    liar = "adversaries=[{name: sign_flip, peers: [3]}]"
    folder = publish(tmp_path / "run", build_run(liar, "protocol.steps=12", NO_ROLLBACKS).run())
    outcome = audit(folder)
    assert (outcome.verdict, {lie.maker for lie in outcome.wrong}) == ("derived with lies", {3})
    assert set(outcome.wrong) <= set(audit(folder, 2).wrong)
    assert "%" not in "".join(lies_of(as_record(outcome)))  # it has not measured what they did


def test_a_sampling_audit_recomputes_every_gradient_that_is_published_as_invalid(tmp_path: Path) -> None:
    """It ignores records about a valid gradient, or about a step or peer that does not exist."""
    liar = "adversaries=[{name: sign_flip, peers: [3], start_step: 5}]"
    folder = publish(tmp_path / "run", build_run(liar, *UNCHECKED).run())
    lie = (folder / "exceptions.bin").read_bytes()[HEAD_BYTES:]
    write_records(folder / "exceptions.bin", [(step, maker, lie) for step in (4, 5, 99) for maker in (3, 99)])
    for coin in range(4):
        outcome = inspect(Request(folder, 1, steps=1, coin=coin))
        assert (outcome.verdict, [(one.step, one.maker) for one in outcome.wrong]) == (
            "derived with lies",
            [(5, 3)],
        )


def test_a_sampling_audit_recomputes_the_gradients_of_open_disputes(tmp_path: Path) -> None:
    """Attack without keys: cut the last votes off a copy of the chain, and delete the invalid gradient."""
    liar = "adversaries=[{name: sign_flip, count: 1, start_step: 5}]"
    result = build_run(liar, NO_ROLLBACKS).run()
    closed = next(block.number for block in result.blocks for event in block.events if event.name == "Closed")
    forger = Forger(publish(tmp_path / "run", result), tmp_path / "forged")
    forger.blocks(lambda lines: lines.__delitem__(slice(closed - 1, None)))
    write_records(forger.folder / "exceptions.bin", [])
    outcome = audit(forger.folder, 1, steps=1)
    assert [lie.step for lie in outcome.wrong] == [5]


@pytest.mark.parametrize("permille", [0, 1])
def test_the_report_warns_if_canaries_are_enabled(permille: int, tmp_path: Path) -> None:
    """A Byzantine peer can send or omit a canary, and both gradients are valid."""
    outcome = audit(publish(tmp_path / "run", build_run(f"protocol.canary_permille={permille}").run()))
    assert (LIMITS["planted"] in as_record(outcome)["limits"]) == bool(permille)


def test_attackers_that_were_never_banned_count_towards_the_byzantine_bound(tmp_path: Path) -> None:
    """Nobody checks gradients, so only the audit detects them."""
    job = (
        *UNCHECKED,
        "contracts.assumed_byzantine=1",
        "adversaries=[{name: wrong_batch, count: 2}]",
    )
    assert "too_many_byzantine" in left_open(audit(publish(tmp_path / "run", build_run(*job).run()), 2))


def test_the_audit_counts_a_convicted_gradient_only_if_it_was_included_in_an_update() -> None:
    facts = Facts()
    facts.steps[0].counted = [1, 2]
    facts.cases = {maker: Case(maker, Kind.GRADIENT, 0, maker, 5) for maker in (1, 2, 3)}
    facts.verdicts = {1: Finding.GUILTY, 2: Finding.NOT_GUILTY, 3: Finding.GUILTY}
    assert facts.convicted == {(0, 1)}


@pytest.mark.parametrize("has_remainders", [False, True])
def test_a_dispute_on_an_excluded_gradient_matters_only_under_error_feedback(has_remainders: bool) -> None:
    """Only then does its residual enter a later update."""
    facts = Facts(has_remainders)
    facts.steps[0].counted, facts.steps[0].roots = [1], {1: b"", 3: b""}
    case = {"case": 1, "kind": Kind.GRADIENT, "step": 0, "suspect": 3, "accuser": 1}
    facts.record(Event("court", "Accused", case))
    assert (facts.unjudged, facts.last_suspects) == (({(0, 3)}, {3}) if has_remainders else (set(), set()))
