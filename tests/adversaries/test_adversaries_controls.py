"""Controls for the measures of every registered attack and fault."""

from __future__ import annotations

from functools import cache

import numpy as np
import pytest

from adversaries import ADVERSARIES, FAULTS
from simdfl.scenario import load
from simdfl.simulation import RunResult, World, build
from simdfl.simulation.effects import concerns
from simdfl.studies.cells import setting_of
from tests.support.small_runs import build_small

START, STEPS = 2, 4
SMALL = (
    "peers.count=10",
    f"protocol.steps={STEPS}",
    "learning.evaluate_every=1",
    "contracts.assumed_byzantine=3",
)
CHEAP_FIRST = ("parameter_server", "gossip_sgd", "btard", "verified")
MEMBERS, WATCHER = [3, 6], 0
MORE_MEMBERS = {"early_decryption": [3, 6, 8]}
"""It takes three peers' shares. All Byzantine peers pool theirs, so a watcher would complete a group of two."""
ALWAYS_ON = ("slow_link", "sybil_join")
"""A link is slow, and a Sybil absent, from the start."""
DEAL_EARLY = ("invalid_dealing", "high_degree_dealing", "replayed_dealing", "copied_dealing")
"""These spoil, before the first step, the dealings for the steps in which they attack."""
CHECKED_ALWAYS = ("alie", "distributed_backdoor", "model_replacement", "straggler")
PARAMS = {"combine": "attacks: [{name: alie}, {name: delayer}]"}


def run(*overrides: str) -> tuple[World, RunResult, dict[tuple[int, int], np.ndarray]]:
    """Return a run with the gradients that its peers have sent, by step and peer."""
    world = build(load("matrix", [*SMALL, *overrides]).scenario)
    sent = {}
    for peer in world.peers:
        peer.watch_gradient = lambda step, index, gradient: sent.update({(step, index): np.array(gradient)})
    return world, world.run(), sent


unattacked = cache(run)


def cases():
    for name in [*ADVERSARIES, *FAULTS]:
        yield pytest.param(name, marks=pytest.mark.extended if name in CHECKED_ALWAYS else pytest.mark.slow)


@pytest.mark.parametrize("name", list(cases()))
def test_neither_an_attack_to_come_nor_a_watching_group_changes_a_measure(name: str) -> None:
    protocol = concerns(name, CHEAP_FIRST)[0]
    setting = setting_of(name, protocol)
    base = (f"protocol.name={protocol}", *setting.overrides)
    params = PARAMS.get(name, setting.params)
    members = MORE_MEMBERS.get(name, MEMBERS)
    group = f"{{name: {name}, peers: {members}, start_step: {START}, params: {{{params}}}}}"
    watcher = f"{{name: sign_flip, peers: [{WATCHER}], start_step: {STEPS}}}"
    if name in FAULTS:
        alone, watched = [f"faults=[{group}]"], [f"faults=[{group}]", f"adversaries=[{watcher}]"]
    else:
        alone, watched = [f"adversaries=[{group}]"], [f"adversaries=[{watcher}, {group}]"]
    world, result, sent = run(*base, *alone)
    if name not in (*ALWAYS_ON, *DEAL_EARLY):
        _, calm, sent_calmly = unattacked(*base)
        for place in [(step, peer) for step, peer in sent_calmly if step < START]:
            np.testing.assert_array_equal(sent[place], sent_calmly[place])
        for ours, theirs in zip(result.steps[:START], calm.steps[:START], strict=True):
            assert ours["removed"] == 0
            if not world.traits.has_own_models:  # there, a row leaves out the models of attackers to come
                assert (ours["state"], ours["loss"]) == (theirs["state"], theirs["loss"])
        assert result.summary["acts"][0]["steps"] <= STEPS - START
    if world.observer.goal is not None:
        calm_world, calm, _ = unattacked(*base, f"protocol.steps={START}")
        before = calm_world.training.engine.success(calm.params, world.observer.goal)
        assert result.steps[START - 1]["attack_success"] == before < 0.9
    _, _, sent_if_watched = run(*base, *watched)
    for place in [(START, peer) for peer in members]:
        np.testing.assert_array_equal(sent_if_watched.get(place), sent.get(place))


def sent_in_one_step(*overrides: str) -> dict[int, np.ndarray]:
    _, _, sent = run("protocol.name=parameter_server", "protocol.steps=1", *overrides)
    return {peer: gradient for (_, peer), gradient in sent.items()}


@pytest.mark.extended
def test_two_groups_with_one_attack_each_send_what_they_would_alone() -> None:
    small, large = "{name: model_replacement, peers: [1]}", "{name: model_replacement, peers: [2, 3, 4]}"
    for attack in ("model_replacement", "ipm"):
        groups = [group.replace("model_replacement", attack) for group in (small, large)]
        both = sent_in_one_step(f"adversaries=[{', '.join(groups)}]")
        for peer, group in zip((1, 2), groups):
            np.testing.assert_array_equal(both[peer], sent_in_one_step(f"adversaries=[{group}]")[peer])


@pytest.mark.extended
def test_peers_that_turn_join_the_group_with_their_attack_and_no_other() -> None:
    turns = "turns=[{peer: 2, step: 0, becomes: model_replacement}, {peer: 3, step: 0, becomes: label_flip}]"
    turned = sent_in_one_step("adversaries=[{name: model_replacement, peers: [1]}]", turns)
    together = sent_in_one_step("adversaries=[{name: model_replacement, peers: [1, 2]}]")
    for peer in (1, 2):
        np.testing.assert_array_equal(turned[peer], together[peer])


@pytest.mark.extended
@pytest.mark.parametrize("protocol", ["verified", "btard", "committee"])
def test_a_straggler_works_as_long_as_an_equally_slow_device(protocol: str) -> None:
    """Its checks of others' gradients are slow too."""
    job = (
        f"protocol.name={protocol}",
        "protocol.steps=3",
        "learning.nominal_parameters=650",
        "learning.nominal_flops=1e8",
    )
    straggling = build_small(*job, "faults=[{name: straggler, fraction: 0.9, params: {factor: 3}}]").run()
    usual = build_small(*job).run()
    slow = [row["role"] != "honest" for row in straggling.peers]

    def seconds_a_check(result: RunResult) -> float:
        rows = [row for row, is_slow in zip(result.peers, slow) if is_slow]
        return sum(row["validation_s"] for row in rows) / max(1, sum(row["validations"] for row in rows))

    assert seconds_a_check(usual) > 0
    assert seconds_a_check(straggling) == pytest.approx(3 * seconds_a_check(usual), rel=0.02)
