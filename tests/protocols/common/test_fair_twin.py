"""The twin is the strongest trusted design of its job, and a comparison holds b and the method equal."""

import numpy as np
import pytest

import simdfl
from simdfl.learning.optimisation.compression import Int8, Packing, PlainTopK, Stochastic, TopK, Whole
from simdfl.scenario import Scenario
from simdfl.scenario.twin import twin_among, twin_digest, unverified_twin

NOMINAL = 10**6
SMALL = {"protocol.steps": 2, "peers.count": 7, "learning.model": "logistic"}
VERIFIED = SMALL | {"beacon.group": "ideal"}
ADAM_ROUNDS = {"count": 2, "optimiser": {"name": "adamw", "learning_rate": 0.01}}
CARRIED = {
    "residual": {"learning.compression": {"name": "top_k", "params": {"keep": 16}}},
    "moments": {"learning.local_steps": ADAM_ROUNDS, "learning.optimiser": {"name": "sgd", "learning_rate": 1}},
}


@pytest.mark.parametrize("messages", [1, 2, 12, 20, 100, 10_000])
@pytest.mark.parametrize("compression", [Stochastic(2), Stochastic(3), Stochastic(8), TopK()])
def test_no_quantised_sum_is_longer_than_in_8_bits(compression, messages):
    assert compression.sum_bytes(NOMINAL, messages) <= Int8().size_bytes(NOMINAL)


@pytest.mark.parametrize("messages", [4, 5, 16, 64])
def test_rounding_a_sum_adds_no_more_error_than_its_terms_have(messages):
    """The updates are alike, so that their mean is as large as they are, which is the worst case."""
    rng, packing = np.random.default_rng(1), Packing(Stochastic(3), 0.0, 2**14)
    updates = (rng.normal(size=2**14) + rng.normal(0, 0.01, (messages, 2**14))).astype(np.float32)
    mean = np.mean([packing.pass_on(update)[0] for update in updates], axis=0)
    added = packing.pass_on_sum(mean, messages, NOMINAL) - mean
    assert 0 < added.std() < (mean - updates.mean(axis=0)).std()


@pytest.mark.parametrize(
    ("compression", "messages", "is_exact"),
    [(Whole(), 50, True), (PlainTopK(0.1), 50, True), (TopK(), 20, True), (TopK(), 50, False)],
)
def test_a_sum_is_rounded_only_if_it_travels_in_fewer_bits(compression, messages, is_exact):
    total = np.random.default_rng(1).normal(size=100).astype(np.float32)
    assert np.array_equal(Packing(compression, 0.0, 100).pass_on_sum(total, messages, NOMINAL), total) == is_exact


@pytest.mark.extended
def test_all_reduce_among_twelve_sends_three_bits_out_and_five_back():
    job = {"protocol.name": "all_reduce", "peers.count": 12, "learning.nominal_parameters": 10**8}
    run = simdfl.simulate(SMALL | job | {"learning.compression": "stochastic"})
    expected = 10**8 * 11 / 12 * ((3 + 5) / 8 + 2 * 2 / 128)
    assert run.figures["honest_bytes"] == pytest.approx(expected, rel=0.01)


@pytest.mark.extended
@pytest.mark.parametrize("state", CARRIED)
def test_the_twin_restarts_its_state_as_the_replays_do(state):
    job = (
        VERIFIED
        | CARRIED[state]
        | {"protocol.steps": 6, "protocol.replay_steps": 2, "learning.evaluate_every": 1}
    )
    baselines = {
        "restarting": {"protocol.name": "all_reduce"},
        "keeping": {"protocol.name": "all_reduce", "protocol.replay_steps": 0},
    }
    run = simdfl.simulate(
        job | {"protocol.clip_radius": float("inf"), "beacon.paired": True, "baselines": baselines}
    )
    losses = {name: one.steps["loss"].to_numpy() for name, one in run.baselines.items()}
    assert run.overhead["twin"] == "restarting"
    assert run.overhead["twin_restart_steps"] == 2
    assert losses["restarting"] == pytest.approx(run.steps["loss"].to_numpy(), rel=1e-5)
    assert losses["keeping"][:2] == pytest.approx(losses["restarting"][:2], rel=1e-6)
    assert losses["keeping"][2] != pytest.approx(losses["restarting"][2], rel=1e-4)


def test_a_derived_period_reaches_the_twin_unless_it_outlasts_the_job():
    def job(steps, **protocol):
        return Scenario(
            name="x", protocol={"steps": steps, **protocol}, learning={"compression": {"name": "top_k"}}
        )

    assert unverified_twin(job(9)).protocol.replay_steps == 8
    assert unverified_twin(job(9, verification="sampled")).protocol.replay_steps == 0
    assert twin_among(job(9), {"plain": job(9, name="all_reduce")}) is None
    assert twin_among(job(8), {"plain": job(8, name="all_reduce")}) == "plain"


SLOW_CHECKS = {
    "protocol": {"validators": 0, "checks": "all"},
    "contracts.assumed_byzantine": 2,
    "learning": {"model": "logistic", "batch_size": 1, "nominal_parameters": 10**6, "nominal_flops": 2e16},
    "peers": {"count": 7, "device": "gpu_h100_filled"},
    "beacon.group": "ideal",
}


@pytest.mark.extended
@pytest.mark.parametrize("steps", [2, 4])
def test_a_short_run_times_a_step_with_its_checks(steps):
    """A peer computes its own gradient and checks two others."""
    figures = simdfl.simulate(SLOW_CHECKS, {"protocol.steps": steps}, twin=False).figures
    assert figures["step_s"] == pytest.approx(3 * figures["gradient_work_s"], rel=0.03)


@pytest.mark.slow
def test_a_short_run_times_a_step_with_the_residuals_that_validators_fetch():
    job = VERIFIED | {"learning.compression": "top_k", "learning.nominal_parameters": 10**9}
    short, long = (
        simdfl.simulate(job, {"protocol.verification": "sampled", "protocol.steps": steps}, twin=False)
        for steps in (4, 12)
    )
    assert short.figures["step_s"] == pytest.approx(long.figures["step_s"], rel=0.1)


@pytest.mark.extended
@pytest.mark.parametrize("protocol", ["all_reduce", "parameter_server", "scaffold"])
def test_an_aggregator_is_set_up_for_the_assumed_attackers_and_not_the_true_ones(protocol):
    job = {"protocol.name": protocol, "protocol.steps": 2, "peers.count": 7, "learning.model": "logistic"}
    job |= {"adversaries": [{"name": "sign_flip", "count": 1}], "protocol.rule.name": "trimmed_mean"}
    changes = [{"contracts.assumed_byzantine": 2}, {"protocol.rule.params.f": 2}, {}]
    assumed, stated, told = (simdfl.simulate(job, change).figures for change in changes)
    assert assumed["loss"] == stated["loss"] != told["loss"]
    assert (assumed["expected_byzantine"], told["expected_byzantine"]) == (2, 1)


def test_jobs_that_differ_in_b_share_their_twin():
    jobs = [Scenario(name="x", contracts={"assumed_byzantine": b}) for b in (1, 2)]
    assert twin_digest(jobs[0]) == twin_digest(jobs[1])


@pytest.mark.extended
def test_a_sweep_has_the_twin_s_accuracy_and_a_run_its_fees():
    run = simdfl.simulate(VERIFIED, {"beacon.paired": True}, twin=False)  # as in a sweep
    twin = simdfl.simulate(SMALL | {"protocol.name": "all_reduce"})
    [row] = simdfl.vary(VERIFIED, workers=1).runs.to_dict("records")
    assert run.figures["fees_eth"] == int(run.figures["fees_wei"]) / 1e18 > 0
    assert row["fees_eth"] == run.figures["fees_eth"]
    assert (row["twin_accuracy"], row["twin_step_s"]) == (twin.figures["accuracy"], twin.figures["step_s"])
