"""Random calm jobs lose nothing, take the time that arithmetic gives, and outlive a short absence."""

import random

import pytest

from simdfl.results.metrics.run_metrics import run_figures
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build
from tests.reference.plain_times import ASYNCHRONOUS, STEPS, Job, draw

ALL = 500
QUICK = {*range(29), 88}
"""The last one is a verified job whose bottleneck is the link between two sites."""
SEEDS = [pytest.param(seed, marks=[pytest.mark.slow] * (seed not in QUICK)) for seed in range(ALL)]
ROUNDING = 0.999


def run(job, changes=()):
    result = build(load_given("cross_silo", job.changes() | dict(changes), None, ()).scenario).run()
    assert result.completed, (job, result.outcome)
    ends_s = [row["finished_s"] for row in result.steps]
    assert ends_s == sorted(ends_s), job
    return result


def check_nothing_is_lost(job, result):
    figures = run_figures(result)
    lost = (
        "updates_late",
        "updates_skipped",
        "skipped_steps",
        "fallback_steps",
        "honest_suspended",
        "timeout_share",
    )
    assert not {name: figures[name] for name in (*lost, "recorded_given_up") if figures.get(name)}, job
    assert not result.removals, job


def check_time(job, result):
    least_s = max(job.computing_s, job.least_transfer_s(), job.blocks_s)
    assert result.steps[-1]["finished_s"] / STEPS >= ROUNDING * least_s, job
    transfer_s = sum(job.handling_s(phase) + job.busiest_s(phase) for phase in job.phases())
    rest_s = job.computing_s + job.blocks_s
    if job.routing == "direct" and transfer_s > max(rest_s, 0.1 * job.latency_ms):  # fifty round trips
        assert result.summary["step_s"] <= 1.5 * (transfer_s + rest_s), job


def check_return(job, calm, rng):
    """A dropout lasts until a deadline, so for btard, which readmits nobody, it is no short absence."""
    peer = rng.randrange(job.n)
    spelling = rng.choice(["churn", "crash", "table"] + ["dropout"] * (job.protocol != "btard"))
    if spelling == "table":
        at_s = calm.steps[0]["first_finished_s"]
        offline = [f"{at_s:.3f}-{at_s + 1:.3f}" * (other == peer) for other in range(job.n)]
        changes = {"peers.table": job.changes()["peers.table"] | {"offline": offline}}
    else:
        params = {} if spelling == "dropout" else {"return_after_s": 1}
        changes = {
            "faults": [{"name": spelling, "peers": [peer], "start_step": 1, "stop_step": 2, "params": params}]
        }
    result = run(job, changes)
    row = result.peers[peer]
    assert not result.removals, (job, spelling)
    if job.protocol == "fedbuff":  # which may not need a slow client in four buffers
        assert spelling == "dropout" or not run_figures(result)["recorded_given_up"], (job, spelling)
        return
    assert row["offline_s"] == pytest.approx(float(spelling != "dropout")), (job, spelling)
    assert row["gradients_computed"] >= STEPS - 1, (job, spelling)
    assert not result.steps[-1]["updates_late"], (job, spelling)
    assert not result.steps[-1]["updates_skipped"], (job, spelling)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_calm_job_loses_nothing_takes_its_time_and_outlives_a_short_absence(seed):
    job = draw(seed)
    calm = run(job)
    check_nothing_is_lost(job, calm)
    if job.protocol not in ASYNCHRONOUS:
        check_time(job, calm)
    check_return(job, calm, random.Random(-seed - 1))


@pytest.mark.extended
def test_two_sites_send_each_update_over_their_shared_link_only_once_for_each_receiver():
    """A host handles twelve copies; ten peers send three others 100 MB each at 100 Mbit/s, in 240 s."""
    fast = dict.fromkeys(range(13), 1000)
    job = Job("verified", "none", 13, 25_000_000, 60, fast, fast, 10, "two sites", 100, "direct")
    result = run(job, {"contracts.assumed_byzantine": 4})
    check_nothing_is_lost(job, result)
    assert result.summary["step_s"] == pytest.approx(60 + 12 * 100 / 175 + 240 + job.blocks_s, abs=3)
