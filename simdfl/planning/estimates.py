"""From a few simulated rounds of a design, calm and under attack, to the hours and money of the whole job."""

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from simdfl.execution.sweep import Done
from simdfl.planning.designs import Changes, Design, Job, Odds
from simdfl.planning.goal import Goal
from simdfl.results.metrics.overhead import MOSTLY
from simdfl.scenario import Scenario
from simdfl.scenario.rates import LOCAL, OUTER
from simdfl.scenario.twin import unverified_twin
from simdfl.simulation import RunResult
from simdfl.units import ETHER

CALM = "calm"
TRIAL_STEPS = {CALM: 4, "flood": 4, "sabotage": 4, "pump": 11}
"""The trials of a design in their order: without attackers, and under the strongest strategies of ``staller``.
A trial's first step is not measured, and a cycle of ``pump`` has ten."""
PARTS = {"compute_s": "Computing", "traffic_s": "Sending", "chain_s": "Waiting for blocks"}
HOUR_S = 3600
HANDICAP = 0.01
"""The share of its time that a design must save for each concession: a step of compression, overlap, and an
uncertain guarantee. So the planner gives up nothing for a gain that is within the error of its estimates."""


def trials_of(design: Design) -> tuple[str, ...]:
    """Return the trials that a design needs; a trusted one has no attackers."""
    return (CALM,) if design.is_trusted else tuple(TRIAL_STEPS)


def trial_scenario(job: Job, design: Design, changes: Changes, trial: str) -> Scenario:
    """Return the first rounds of a design, with the trial's attackers in place of the job's."""
    stallers = 0 if trial == CALM else job.byzantine
    contribution = job.scenario.contracts.contribution
    shortened = {
        "protocol.steps": max(TRIAL_STEPS[trial], contribution.every if contribution else 0),
        "adversaries": [{"name": "staller", "count": stallers, "params": {"strategy": trial}}]
        if stallers
        else [],
        "faults": list(_lasting_faults(job.scenario, job.peers - stallers)),
        "turns": [],
        "membership": [],
        "baselines": {},
        "beacon.group": "ideal",  # the same bytes and durations, quickly computed
        "output.audit": False,
        # A warm-up would not fit.
        **{f"{key}.schedule.name": "constant" for key in (OUTER, LOCAL) if job.states(f"{key}.schedule")},
    }
    scenario = job.scenario_with({**changes, **shortened})
    return unverified_twin(scenario) if design.is_trusted else scenario


def _lasting_faults(scenario: Scenario, honest: int) -> Iterator[dict[str, Any]]:
    """Yield the groups whose fault lasts for the whole job, as far as there are `honest` peers for them."""
    for group in scenario.faults:
        size = min(group.size(scenario.peers.count), honest)
        if size and not group.start_step and group.stop_step is None:
            honest -= size
            members = {"count": size} if group.peers is None else {"peers": list(group.peers[:size])}
            yield {"name": group.name, "params": dict(group.params), "period": group.period, **members}


@dataclass(frozen=True)
class Estimate:
    """What a design takes. Where a trial is still to be run, a figure is a lower bound.

    Parameters
    ----------
    odds : Odds
        The worst of any trial.
    round_s, stalled_round_s : float
        Time for each applied update, calm and under the slowest attack; infinite if the job gives up.
    attack : str
        The strategy of that attack; empty if none slows the job.
    worst_round_s : float
        The run's bound on any attack, ``worst_step_s``.
    gap : str
        The ``guarantee_gap`` of the trial with the worst odds.
    parts_s : dict
        How long a calm round computes, sends and waits for blocks.
    failure : str
        Why the calm trial has not completed; empty if it has.
    """

    design: Design
    odds: Odds
    round_s: float = 0.0
    stalled_round_s: float = 0.0
    attack: str = ""
    worst_round_s: float = math.nan
    setup_s: float = 0.0
    fees_eth: float = 0.0
    gap: str = ""
    parts_s: Mapping[str, float] = field(default_factory=dict)
    failure: str = ""

    @property
    def hours(self) -> tuple[float, float]:
        """The whole job's, calm and stalled."""
        calm_s, stalled_s = self.design.rounds * self.round_s, self.design.rounds * self.stalled_round_s
        return (self.setup_s + calm_s) / HOUR_S, (self.setup_s + stalled_s) / HOUR_S

    def cost(self, job: Job, goal: Goal) -> tuple[float, float]:
        """Return the rent of all devices and the fees, calm and stalled, as far as they have a price."""
        hourly, fees = job.peers * (goal.device_hour or 0), self.fees_eth * (goal.ether or 0)
        calm, stalled = (fees + (hourly * hours if hourly else 0) for hours in self.hours)
        return calm, stalled

    @property
    def risk(self) -> tuple[float, bool]:
        """Its rank in safety. What an attack adds to the escapes differs by chance, so only certainty counts."""
        return float(self.design.escape), self.odds.escape > 0

    @property
    def handicap(self) -> float:
        """The factor on its time and cost when it is compared with another design."""
        return 1 + HANDICAP * (self.design.lossiness + self.design.overlap + (self.odds.escape > 0))


def estimate(design: Design, trials: Mapping[str, Done]) -> Estimate:
    """Return what follows from the finished trials of a design, the calm one among them."""
    calm = trials[CALM]
    round_s = _round_s(calm)
    if math.isinf(round_s) or (calm["figures"].get("timeout_share") or 0) > MOSTLY:
        failure = calm["reason"] or "its rounds apply no update, or end only by their deadline"
        return Estimate(design, Odds(1.0, 0.0), math.inf, math.inf, failure=failure)
    slowest = max(trials, key=lambda trial: _round_s(trials[trial]))
    riskiest = max(
        (done["figures"] for done in trials.values()), key=lambda figures: _odds(design, figures).escape
    )
    return Estimate(
        design,
        _odds(design, riskiest),
        round_s,
        _round_s(trials[slowest]),
        attack="" if slowest == CALM else slowest,
        worst_round_s=calm["figures"]["worst_step_s"] or math.nan,
        setup_s=max(0.0, calm["steps"][0]["finished_s"] - round_s),
        fees_eth=_fees_eth(calm, design.rounds),
        gap=riskiest.get("guarantee_gap") or "",
        parts_s={words: calm["figures"][figure] or 0.0 for figure, words in PARTS.items()},
    )


def _odds(design: Design, figures: Mapping[str, Any]) -> Odds:
    escape, detection = figures.get("escape_probability"), figures.get("detection_probability")
    return design.odds if escape is None or detection is None else Odds(escape, detection)


def _round_s(done: Done) -> float:
    return (done["outcome"] == "completed" and done["figures"]["update_s"]) or math.inf


def _fees_eth(calm: Done, rounds: int) -> float:
    """Return the trial's fees, with set-up and closing, and those of the rounds that it lacks."""
    figures, steps = calm["figures"], calm["steps"]
    if not figures["fees_eth"]:
        return 0.0
    round_gas = (steps[-1]["gas"] - steps[0]["gas"]) / (len(steps) - 1)
    return float(figures["fees_eth"] + (rounds - len(steps)) * round_gas * calm["gas_price_wei"] / ETHER)


def gas_price(result: RunResult) -> Done:
    """Return the mean price of gas in the later half of a trial: the base fee needs the set-up to settle."""
    receipts = [receipt for block in result.base_blocks or result.blocks for receipt in block.receipts]
    later = receipts[len(receipts) // 2 :]
    gas = sum(receipt.gas_used for receipt in later)
    return {"gas_price_wei": sum(receipt.fee_wei for receipt in later) / gas if gas else 0.0}
