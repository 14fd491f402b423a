"""Undisturbed jobs with the partitioned exchange: weights, costs, and the settings that it works with."""

import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.results.replay.calls import told_blocks
from simdfl.results.replay.chronicle import Chronicle
from simdfl.results.replay.scenes import scenes_of
from simdfl.results.text.bottleneck import exchange_sentence
from tests.support.audited_run import audit_with_head
from tests.support.plain_job import plain_weights
from tests.support.small_runs import (
    PARTITIONED,
    PENALISING,
    TUNED,
    attack,
    build_small,
    events,
    run_small,
    weights_agree,
)

LARGE = ("learning.nominal_parameters=25000000", "network.uplink_mbps=20", "network.downlink_mbps=20", *TUNED)
FEATURES = {
    "local steps": ["learning.local_steps={count: 2, optimiser: {name: sgd, learning_rate: 0.1}}"],
    "error feedback": ["learning.compression={name: top_k, params: {chunk: 64, keep: 8}}"],
    "int8": ["learning.compression.name=int8"],
    "stochastic": ["learning.compression.name=stochastic"],
    "private data": ["learning.privacy.data=private"],
    "canaries": ["protocol.canary_permille=400"],
    "newcomer": ["membership=[{join_step: 1}]", "contracts.probation_steps=2", "protocol.steps=20"],
    "leaver": ["membership=[{leave_step: 2}]"],
    "penalised absence": [PENALISING],
    "overlay": ["network.routing=overlay", *LARGE],
    "local knowledge": ["network.knowledge=local"],
    "forks": ["chain.reorgs=[{at_s: 120, depth: 2}]", "contracts.deal_s=null", "chain.finality_blocks=2"],
    "trusted dealer": ["beacon.scheme=ideal"],
    "no clipping": ["protocol.clip_radius=.inf"],
}


def test_the_final_weights_match_a_numpy_reference_that_computes_clip_factors_from_sketches():
    """The radius clips every gradient, so the reference with exact CenteredClip must give other weights."""
    world, result = run_small(PARTITIONED, "protocol.clip_radius=0.2", "protocol.steps=4")
    assert result.summary["fallback_steps"] == result.summary["failed_transactions"] == 0
    assert result.params == pytest.approx(plain_weights(world, range(4)), abs=1e-6)
    world.chain.history.sums.clear()
    assert result.params != pytest.approx(plain_weights(world, range(4)), abs=1e-5)


@pytest.mark.parametrize("feature", FEATURES)
@pytest.mark.extended
def test_an_honest_job_with_any_supported_feature_needs_no_fallback_to_whole_updates_and_passes_the_audit(
    feature, tmp_path
):
    world, result = run_small(PARTITIONED, "contracts.assumed_byzantine=2", *FEATURES[feature])
    assert (result.outcome, result.summary["fallback_steps"], result.removals) == ("completed", 0, [])
    assert weights_agree(world, result)
    assert bool(events(world, "Joined")) == (feature == "newcomer")
    assert bool(events(world, "Accused")) == (feature == "canaries")
    level, verdict = (0, "consistent") if feature == "private data" else (2, "clean")
    assert audit_with_head(tmp_path / "run", result, level).verdict == verdict
    assert (tmp_path / "run/headers.bin").exists() == (feature != "private data")


@pytest.mark.extended
def test_traffic_sketching_time_and_step_time_match_their_closed_form_values():
    """Ten peers: each sends nine partitions and nine sums of 10 MB, at 20 Mbit/s."""
    _, result = run_small(PARTITIONED, *LARGE, "protocol.steps=3", "learning.nominal_flops=1")
    frame = 24 + 65
    figures = result.summary
    assert figures["gradient_bytes"] == 9 * (2 * 10**7 + 8192 + 32 + 32 + 2 * frame)
    assert figures["control_bytes"] == 9 * (32 + 32 + 16384 + 2 * frame)
    sketch_s = 16 * 25e6 / 1.4e9 / 4 + 16 * 25e6 / 50e9
    assert result.peers[0]["projection_s"] / 3 == pytest.approx(3 * sketch_s + 1e8 / 1.4e9, rel=0.01)
    assert 0 < figures["step_s"] - 2 * 9 * 4 <= 4 * 2


@pytest.mark.extended
def test_the_summary_recommends_the_other_exchange_mode_only_in_the_slower_run():
    """Partitions are faster for a large model, and whole updates for a small one.

    The predicted saving per step must be within 10 % of the simulated one.
    """
    small = {"beacon.group": "ideal", "learning.model.name": "logistic", "peers.count": 10, "protocol.steps": 3}
    large = small | {"learning.nominal_parameters": 25_000_000, "network.uplink_mbps": 20}
    for settings, better, worse in ((large, "partitioned", "whole"), (small, "whole", "partitioned")):
        fast, slow = (
            simdfl.simulate(settings, {"protocol.exchange": name}, baselines=False) for name in (better, worse)
        )
        saved_s = slow.figures["step_s"] - fast.figures["step_s"]
        assert slow.figures["faster_exchange"]["saves_s"] == pytest.approx(saved_s, rel=0.1)
        assert f"protocol.exchange: {better}" in exchange_sentence(slow._tables)
        assert not exchange_sentence(fast._tables)


@pytest.mark.parametrize(
    "setting",
    ["protocol.arithmetic.name=tolerant", "contracts.contribution={every: 2}", "protocol.anchoring.policy=epoch"],
)
def test_the_partitioned_exchange_refuses_settings_that_need_whole_updates(setting):
    """These are tolerant arithmetic, contribution rewards and the sidechain. The error names both keys."""
    with pytest.raises(UserError, match=rf"protocol\.exchange: .*{setting.partition('=')[0]}"):
        build_small(PARTITIONED, setting)


@pytest.mark.parametrize(
    ("settings", "key"),
    [
        ((PARTITIONED, "protocol.name=all_reduce"), "protocol.exchange"),
        (("contracts.sum_s=100",), "contracts.sum_s"),
        ((attack("withhold_report"),), "adversaries.0"),
        ((PARTITIONED, attack("lying_norm")), "adversaries.0"),
    ],
)
def test_a_setting_or_attack_without_effect_under_the_chosen_protocol_and_exchange_is_named_in_a_notice(
    settings, key
):
    assert any(key in notice for notice in build_small(*settings).notices)


def test_the_replay_shows_who_summed_the_partitions_and_which_step_fell_back_to_whole_updates():
    world, result = run_small(PARTITIONED, "protocol.steps=3", attack("withhold_report"))
    chronicle = Chronicle(world.job.terms)
    for block in told_blocks(result.blocks, world.job.terms.members):
        chronicle.take(block)
    for step in chronicle.steps[1:4]:
        [scene] = [scene for scene in scenes_of(step, world.job.terms, 0) if scene.phase == "exchange"]
        assert (step.owners, scene.calls) == (list(range(10)), 10)
        assert bool(scene.event) == (not step.header) == (step.number == 2)


def test_float16_compression_halves_the_bytes_of_gradient_partitions_but_not_of_their_sums():
    _, result = run_small(PARTITIONED, *LARGE, "protocol.steps=2", "learning.compression.name=float16")
    assert result.summary["gradient_bytes"] == pytest.approx(9 * (5e6 + 10e6), rel=1e-3)


def test_a_newcomer_on_probation_is_sent_the_partition_sums_without_requesting_them():
    """It sums no partition itself, but must still get the step's aggregate."""
    world, _ = run_small(PARTITIONED, "contracts.assumed_byzantine=2", *FEATURES["newcomer"], "protocol.steps=6")
    [newcomer] = [world.peers[index] for index in world.job.terms.latecomers]
    assert newcomer.index not in world.chain.history.owners[5]
    assert newcomer.records[5].aggregate is not None
    assert not [slot for slot in +newcomer.inbox.asked if slot[1:3] == ("SUM AGGREGATE", 5)]
