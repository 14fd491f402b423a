"""The simulator's count of invalid gradients in the model, against what attackers did and what audits find."""

import pytest

import simdfl
from adversaries.gradient import SignFlip
from simdfl.results.text.cleanness import clean_sentence
from simdfl.results.text.headline import finding
from tests.support.audited_run import audit_with_head
from tests.support.small_runs import (
    DEVICES_DIFFER,
    NO_REPEATS,
    NO_ROLLBACKS,
    PARTITIONED,
    ROLLING_BACK,
    STRETCHES,
    UNCHECKED,
    attack,
    calm_run,
    run_small,
    seated_at,
)

TOP_K = "learning.compression={name: top_k, params: {chunk: 64, keep: 8}}"
TWICE = "adversaries=[{name: sign_flip, peers: [8, 9], start_step: 2, period: 3}]"

pytestmark = pytest.mark.extended


def counts(result):
    return [row["invalid_gradients_kept"] for row in result.steps]


@pytest.mark.parametrize("more", [(), (PARTITIONED,), (TOP_K,), (DEVICES_DIFFER,), STRETCHES])
def test_invalid_gradients_count_although_nobody_has_noticed_them(more):
    _, result = run_small(*UNCHECKED, TWICE, "contracts.assumed_byzantine=2", *more)
    assert counts(result) == [0, 0, 2, 2, 2, 4, 4, 4]
    assert (result.summary["invalid_gradients_kept"], result.summary["harm_remains"]) == (4, "final")


@pytest.mark.parametrize(
    "more",
    [("protocol.canary_permille=500",), (DEVICES_DIFFER, "protocol.canary_permille=500"), (TOP_K,), STRETCHES],
)
def test_canaries_residuals_and_the_errors_of_devices_are_not_invalid(more):
    _, result = run_small("contracts.assumed_byzantine=2", *more)
    assert (set(counts(result)), result.summary["harm_remains"]) == ({0}, None)


class Denying(SignFlip):
    """Cheat in step 2, say that no step was attacked, and vanish."""

    def gradient(self, turn):
        return -turn.own_gradient() if turn.step == 2 else turn.own_gradient()

    def is_attacking(self, step):
        return False

    def goes_down(self, turn):
        return turn.step > 3


def test_what_a_behaviour_says_of_itself_does_not_matter():
    _, result = run_small(*UNCHECKED, seated_at(Denying, [9]))
    assert (result.summary["invalid_gradients_kept"], result.summary["harm_remains"]) == (1, "final")


class Withholding(SignFlip):
    """Cheat in step 2, and send that gradient to nobody."""

    def is_attacking(self, step):
        return step == 2

    def sends_part(self, turn, receiver):
        return turn.step != 2


@pytest.mark.parametrize(("more", "kept"), [((), 0), ((TOP_K,), 1)])
def test_a_gradient_that_is_not_included_counts_only_once_its_residual_is(more, kept):
    job = (*UNCHECKED, "contracts.assumed_byzantine=2", "protocol.steps=14")
    world, result = run_small(*job, seated_at(Withholding, [9]), *more)
    history = world.chain.history
    assert 9 not in history.counted[2]
    back = next(step for step in range(3, 14) if 9 in history.counted[step])
    assert counts(result) == [0] * back + [kept] * (14 - back)


class Persisting(Withholding):
    """Go on cheating after the withheld gradient."""

    def is_attacking(self, step):
        return step >= 2


def test_an_invalid_gradient_counts_beside_those_that_its_residual_carries():
    job = (*UNCHECKED, "contracts.assumed_byzantine=2", "protocol.steps=14", TOP_K)
    world, result = run_small(*job, seated_at(Persisting, [9]))
    committed = [step for step in range(2, 14) if 9 in world.chain.history.posted[step]]
    assert counts(result)[-1] == len(committed)


@pytest.mark.parametrize(
    "job",
    [
        (attack("sign_flip"), NO_ROLLBACKS),
        (attack("false_remainder", 2), TOP_K, NO_ROLLBACKS),
        (attack("aggregation_shift", 2, size=0.1), PARTITIONED, NO_ROLLBACKS),
        (*ROLLING_BACK, "protocol.steps=20", "adversaries=[{name: sign_flip, count: 2, start_step: 19}]"),
    ],
    ids=["convictions", "residuals", "sums", "rollbacks"],
)
def test_the_count_is_that_of_an_audit_that_recomputes_all_gradients(job, tmp_path):
    _, result = run_small(*job)
    outcome = audit_with_head(tmp_path / "run", result)
    assert result.summary["invalid_gradients_kept"] == counts(result)[-1] == len(outcome.wrong) > 0


def test_a_rollback_takes_its_steps_out_of_the_count_and_out_of_the_net_speed_up():
    _, result = run_small(NO_REPEATS, "adversaries=[{name: sign_flip, peers: [9], start_step: 3}]")
    assert counts(result) == [0, 0, 0, 1, 0, 0, 0, 0]
    used = [row["updates_used"] for row in result.steps]
    share = sum(used[1:3] + used[5:]) / sum(used[1:])
    assert result.summary["net_speed_up"] == pytest.approx(share * result.summary["speed_up"])


@pytest.mark.parametrize("protocol", ["all_reduce", "btard", "committee"])
def test_other_protocols_have_no_count_and_lose_no_steps(protocol):
    _, result = calm_run(f"protocol.name={protocol}")
    assert {*counts(result), result.summary["invalid_gradients_kept"]} == {None}
    assert result.summary["net_speed_up"] == result.summary["speed_up"]


def test_the_summary_opens_with_the_count_unless_it_is_zero():
    job = {
        "protocol": {"steps": 4, "checks": 0, "validators": 0},
        "beacon": {"group": "ideal"},
        "peers": {"count": 7},
    }
    attackers = [{"name": "sign_flip", "count": 1, "start_step": 1}]
    attacked, calm = (
        simdfl.simulate(job | {"name": "count", "adversaries": who}, baselines=False)._tables
        for who in (attackers, [])
    )
    assert "3" in clean_sentence(attacked)
    assert clean_sentence(attacked) in finding(attacked)
    assert "not" not in clean_sentence(calm).split()
