"""Churn, a crash with a return, a dropout and times offline mean the same in every protocol."""

import numpy as np
import pytest

import simdfl
from adversaries.faults import Fault
from simdfl.plugins.protocols import SHIPPED
from simdfl.results.metrics.overhead import why_times_mislead
from simdfl.results.text.opening_costs import opening_costs
from tests.support.nodes import STEPS, N, PlainFedAvg, codes, run

TOP_K = {"learning.compression": {"name": "top_k", "params": {"keep": 1, "chunk": 84}}}
RING = {"topology": "ring", "network.routing": "overlay"}
WAITING = [
    *((name, {}) for name, traits in SHIPPED.items() if traits.is_synchronous and not traits.can_remove),
    ("all_reduce", TOP_K),
    ("all_reduce", RING),
    (PlainFedAvg, {}),
]


def fault(name, start_step=1, stop_step=2, period=1, **params):
    schedule = {"start_step": start_step, "stop_step": stop_step, "period": period}
    return {"faults": [{"name": name, "peers": [3], "params": params, **schedule}]}


@pytest.mark.parametrize(("protocol", "more"), [*WAITING, ("btard", {}), ("committee", {})])
def test_an_absence_within_the_deadline_costs_its_length_and_changes_no_weight(protocol, more):
    calm, away = run(protocol, more), run(protocol, more, fault("churn", 1, 4, 2, return_after_s=20))
    assert np.array_equal(away.params, calm.params)
    assert away.steps[0]["finished_s"] < calm.steps[0]["finished_s"] + 1
    assert away.peers[3]["offline_s"] == pytest.approx(2 * 20)
    assert away.steps[-1]["finished_s"] - calm.steps[-1]["finished_s"] == pytest.approx(2 * 20, abs=2)


@pytest.mark.parametrize(
    "absence",
    [
        fault("crash", return_after_s=400),
        {"peers.table": {"peer": [3], "offline": ["0.3-400"]}},
        fault("dropout"),
    ],
    ids=["crash", "table", "dropout"],
)
@pytest.mark.parametrize(("protocol", "more"), WAITING)
def test_after_missing_deadlines_a_peer_contributes_again(protocol, more, absence):
    result = run(protocol, more, absence, {"protocol.steps": 12})
    assert result.completed
    assert result.peers[3]["updates_used"] < 12
    assert result.steps[-1]["updates_used"] == N
    assert result.steps[-1]["finished_s"] < 450


def test_overlapping_absences_end_with_the_last():
    table = {"peers.table": {"peer": [3], "offline": ["5-10; 15-30"]}}
    result = run("all_reduce", table, fault("crash", 0, return_after_s=20))
    assert result.peers[3]["offline_s"] == 30
    assert 30 < result.steps[0]["finished_s"] < 31


def test_a_machine_that_is_down_computes_afterwards():
    slow = {"learning.nominal_parameters": 84, "learning.nominal_flops": 3e10, "peers.speed_spread": 0}
    calm, away = run("parameter_server", slow), run("parameter_server", slow, fault("crash", 0, return_after_s=5))
    assert calm.steps[0]["finished_s"] > 5
    assert away.steps[0]["finished_s"] - calm.steps[0]["finished_s"] == pytest.approx(5, abs=0.3)


def test_a_job_completes_while_a_peer_is_still_away():
    assert run("gossip_sgd", fault("crash", return_after_s=1e6)).completed


@pytest.mark.parametrize("sent", [0, 2, N])
def test_a_dropout_in_all_reduce_costs_two_deadlines_at_most(sent):
    """All wait for the aggregators that lack its partition; who has a half-sent aggregate passes it on."""
    result = run("all_reduce", fault("dropout", after_messages=sent))
    assert result.steps[1]["distinct_models"] == result.steps[-1]["distinct_models"] == 1
    assert result.steps[-1]["finished_s"] == pytest.approx(2 * 90, abs=3)


@pytest.mark.parametrize("exchange", ["whole", "partitioned"])
def test_a_dropout_in_verified_is_suspended_for_a_while_and_keeps_its_stake(exchange):
    job = {
        "protocol.exchange": exchange,
        "contracts.grace_percent": 0,  # a grace would suspend it for twice as long
        "beacon.group": "ideal",
        "contracts.assumed_byzantine": 1,
    }
    result = run("verified", job, fault("dropout"), {"protocol.steps": 14})
    assert [result.steps[step]["updates_used"] for step in (0, 1, 13)] == [N, N - 1, N]
    assert result.peers[3]["rests"] == 1
    assert not result.removals


def test_btard_ejects_a_dropout_and_nobody_else():
    result = run("btard", {"protocol.validators": 0}, fault("dropout"))
    assert [(row["peer"], row["kind"]) for row in result.removals] == [(3, "unseated")]


def test_a_dropout_after_the_last_message_gets_a_notice():
    result = run("parameter_server", fault("dropout", after_messages=1))
    assert result.summary["updates_used"] == N * STEPS
    assert codes(result) == ["unused_in_run"]


def test_the_share_of_timeouts_is_their_time_over_that_of_the_run():
    result = run("parameter_server", fault("dropout"), {"contracts.reveal_s": 2})
    assert result.summary["timeout_share"] == pytest.approx(2 / result.steps[-1]["finished_s"])


@pytest.mark.parametrize(
    ("absence", "is_hidden"), [(fault("crash"), True), (fault("churn", return_after_s=1), False)]
)
def test_no_cost_in_time_is_shown_against_a_twin_that_mostly_times_out(absence, is_hidden):
    small = {"peers.count": 7, "learning.model": {"name": "logistic", "params": {}}, "beacon.group": "ideal"}
    result = simdfl.simulate("quick", small | absence, baselines=False, twin=True)
    assert bool(why_times_mislead(result.overhead)) == is_hidden
    times = [row for row in opening_costs(result._tables).rows if row[0].startswith("time")]
    assert all(row[-2:] == ("–", "–") for row in times) == is_hidden


@pytest.mark.parametrize("calm", [{"calm": {}}, {}])
def test_the_findings_of_a_sweep_leave_out_ratios_to_such_a_twin(calm):
    small = {"peers.count": 7, "protocol.steps": 4, "learning.model": "logistic", "beacon.group": "ideal"}
    study = simdfl.vary(
        small, variants={"peers": calm | {"crash": fault("crash")}}, unverified_twin=True, workers=1
    )
    said = " ".join(study.findings)
    assert f"leave out 1 of {1 + len(calm)} runs" in said
    assert not any("relative time" in finding and "(crash)" in finding for finding in study.findings)


class FallsSilent(Fault):
    def has_crashed(self, turn):
        return turn.step >= self.start_step


@pytest.mark.parametrize("protocol", ["verified", "btard", "parameter_server"])
def test_a_fault_that_overrides_only_has_crashed_acts_like_the_shipped_crash(protocol):
    small = {"peers.count": 10} | ({"beacon.group": "ideal"} if protocol == "verified" else {})
    own, shipped = (run(protocol, small, fault(kind, stop_step=None)) for kind in (FallsSilent, "crash"))
    assert own.summary["fault_steps"] == shipped.summary["fault_steps"] == 1
    assert own.peers[3]["gradients_computed"] == shipped.peers[3]["gradients_computed"] < STEPS
    assert "never_acted" not in codes(own)
