"""Attackers that choose their timing, against ``checks: all`` and ``rollback_steps: auto``.

The job is open_training with three attackers among ten peers. The trigger is up to eight times as bright as a
real pixel, so that a single clipped gradient of each attacker can plant the backdoor.
"""

import pytest

from adversaries.backdoors import ModelReplacement
from simdfl.scenario import load
from simdfl.simulation import build
from tests.support.audited_run import audit_with_head

JOB = (
    *("peers.count=10", "contracts.assumed_byzantine=3", "contracts.absence=penalise", "protocol.steps=64"),
    *("protocol.exchange=whole", "protocol.checks=all", "learning.evaluate_every=64"),
    *("learning.nominal_parameters=null", "learning.nominal_flops=null"),
)
CONSTANT_RATE = "learning.optimiser.schedule.name=constant"


class Shielded(ModelReplacement):
    """Cheat, and in the same step challenge an honest peer without cause, in order to be banned for that."""

    def accuses(self, turn, liars):
        return [min(set(turn.contributors) - self.coalition.members)] if self.is_attacking(turn.step) else []


def backdoor(schedule, value=8, name="model_replacement", count=3):
    params = f"{{target: 7, share: 1, value: {value}, boost: 1000}}"
    return f"adversaries=[{{name: '{name}', count: {count}, {schedule}, params: {params}}}]"


IN_TURN = ", ".join(f"{{name: sign_flip, count: 1, start_step: {step}}}" for step in (15, 35, 50))
STRATEGIES = {
    "once": [backdoor("start_step: 10, stop_step: 11")],
    "in the last three steps": [backdoor("start_step: 61"), CONSTANT_RATE],
    "in the last step": [backdoor("start_step: 63"), CONSTANT_RATE],
    "in every fifth step": [backdoor("start_step: 10, period: 5", value=4)],
    "shielded": [backdoor("start_step: 10, stop_step: 11", name=f"{__name__}:Shielded", count=1)],
    "in turn": [f"adversaries=[{IN_TURN}]"],
}


@pytest.mark.slow
@pytest.mark.parametrize("strategy", STRATEGIES)
@pytest.mark.parametrize("seed", range(901, 911))
def test_the_model_is_clean_and_no_honest_peer_is_slashed(strategy, seed, tmp_path):
    result = build(load("open_training", [*JOB, *STRATEGIES[strategy]], seed=seed).scenario).run()
    assert result.outcome == "completed"
    assert all(row["byzantine"] for row in result.removals)
    assert (result.summary["invalid_gradients_kept"], result.summary["harm_remains"]) == (0, None)
    assert result.summary["undone_steps"] <= 4 * len(result.removals)
    outcome = audit_with_head(tmp_path / "run", result)
    assert outcome.verdict == "clean"
    assert bool(result.removals) == (outcome.undoing.invalid_undone > 0)
