"""The cumulative costs in the table of steps, against sums over all peers, and the ratios read from them."""

from __future__ import annotations

import numpy as np
import pytest

from simdfl.execution.sweep import run_one
from simdfl.protocols.events import StepFinished
from simdfl.results.metrics.overhead import TO_TARGET, Target, ratios
from simdfl.results.sweeps.sweep_tables import collect_sweep
from simdfl.scenario import Scenario
from simdfl.scenario.sweeps.points import load_plan
from simdfl.simulation import build
from simdfl.simulation.recording.observer import Observer


@pytest.mark.extended
@pytest.mark.parametrize(
    ("protocol", "network"),
    [
        ("verified", {"fidelity": "kernel"}),
        ("verified", {"fidelity": "kernel", "loss": 0.02}),
        ("btard", {"fidelity": "event", "loss": 0.02}),
        ("gossip_sgd", {}),
        ("fedbuff", {}),
        ("parameter_server", {}),
    ],
)
def test_each_step_has_the_totals_of_the_peers_that_stay_honest(protocol, network, monkeypatch):
    scenario = Scenario(
        name="costs",
        protocol={"name": protocol, "steps": 4, "validators": 1},
        peers={"count": 8},
        network=network,
        beacon={"group": "ideal"},
        learning={"model": {"name": "logistic"}, "nominal_parameters": 200_000},
        adversaries=[{"name": "sign_flip", "peers": [0]}],
        turns=[{"peer": 1, "step": 2, "becomes": "sign_flip"}],
    )
    world, expected, observe = build(scenario), {}, Observer.__call__

    def add_up(observer, now_s, event):
        if isinstance(event, StepFinished):
            blocks = world.chain.blocks if world.chain else ()
            expected[event.step, now_s] = (
                world.network.transport.sent[:, 2:8].sum() / 6,
                np.mean([sum(peer.counters.spent_s.values()) for peer in world.peers[2:]]),
                sum(receipt.gas_used for block in blocks for receipt in block.receipts),
            )
        observe(observer, now_s, event)

    monkeypatch.setattr(Observer, "__call__", add_up)
    steps = world.run().steps
    assert len(steps) == (8 if protocol == "verified" else 4), "a verified job repeats its undone steps"
    for row in steps:
        counted = row["sent_bytes"], row["busy_s"], row["gas"]
        assert counted == pytest.approx(expected[row["step"], row["finished_s"]])
        assert [cost > 0 for cost in counted] == [True, True, protocol == "verified"]


def run_of(sent, busy_s):
    steps = [
        {"step": k, "finished_s": k + 1.0, "loss": 4.0 - k, "sent_bytes": sent[k], "busy_s": busy_s[k]}
        for k in range(3)
    ]
    figures = {"step_s": 1.0, "gradient_work_s": 1.0, "extra_work_s": 0.0, "honest_bytes": 10.0}
    return {"outcome": "completed", "steps": steps, "figures": figures}


def test_early_costs_count_in_full_and_later_ones_not_at_all():
    run, twin = run_of([100, 110, 999], [5, 7, 99]), run_of([10, 20, 30], [1, 2, 3])
    found = ratios(run, twin, Target("loss", 3.5))
    assert [found[name] for name in (*TO_TARGET, "costs_counted")] == [1.0, 6 / 1.5, 105 / 15, 1.0]


def test_each_side_is_charged_until_the_step_at_which_it_reaches_the_target_itself():
    """The run takes three steps to the target, and the twin one and a half."""
    run = run_of([80, 160, 240], [3, 6, 9])
    twin = run_of([10, 20, 30], [1, 2, 3])
    for row, loss in zip(twin["steps"], [3.0, 1.0, 0.5]):
        row["loss"] = loss
    found = ratios(run, twin, Target("loss", 2.0))
    assert [found[name] for name in (*TO_TARGET, "costs_counted")] == [3 / 1.5, 9 / 1.5, 240 / 15, 1.0]


def test_without_the_counts_of_either_side_the_ratios_are_marked_as_estimates():
    counted, older = run_of([100, 110, 999], [5, 7, 99]), run_of([None] * 3, [None] * 3)
    for pair in ((counted, older), (older, counted)):
        found = ratios(*pair, Target("loss", 3.5))
        assert [found[name] for name in (*TO_TARGET, "costs_counted")] == [1.0, 1.0, 1.0, 0.0]


@pytest.mark.extended
def test_a_sweep_has_the_counts_and_names_the_runs_that_lack_them(tmp_path):
    file = tmp_path / "s.yaml"
    file.write_text("{name: s, base: quick, seeds: 2, set: {output.target_loss: 9}, grid: {protocol.steps: [2]}}")
    plan = load_plan(str(file))
    done = {key: run_one(scenario) for key, scenario in plan.jobs.items()}
    for row in done[plan.runs[0].key]["steps"]:
        del row["sent_bytes"]
    tables = collect_sweep(plan, done)
    assert tables.steps["sent_bytes"].notna().tolist() == [False, False, True, True]
    assert tables.runs["notices"].str.contains("estimated").tolist() == [True, False]
