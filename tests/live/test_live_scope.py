"""What a live run cannot honour, or lacks, is one sentence before any process starts."""

from __future__ import annotations

import sys

import pytest

from simdfl.cli import main
from simdfl.errors import UserError
from simdfl.live import requirements
from simdfl.live.scope import check_scenario, check_world, unshared, unused
from simdfl.scenario import load
from simdfl.simulation import build

LIKE_THE_FIXTURE = ["learning.dataset.name=synthetic", "learning.model.params.hidden=[64]"]


def scenario(*changes: str):
    return load("live_small", [*LIKE_THE_FIXTURE, *changes]).scenario


@pytest.mark.parametrize(
    "change",
    [
        "protocol.name=btard",
        "protocol.arithmetic.name=tolerant",
        "protocol.anchoring.policy=epoch",
        "protocol.canary_permille=10",
        "peers.count=17",
        "peers.speed_spread=0.5",
        "network.loss=0.01",
        "network.gossip.name=push",
        "learning.privacy.data=private",
        "learning.nominal_parameters=1000000",
        "learning.compression.error_feedback=0.5",
        "beacon.scheme=randao",
        "beacon.group=ideal",
        "beacon.paired=true",
        "beacon.threshold_percent=66",
        "contracts.contribution={}",
        "chain.finality_blocks=2",
        "output.perfetto=true",
    ],
)
def test_a_setting_beyond_the_scope_is_refused_by_its_key(change: str) -> None:
    changed = scenario(change)
    with pytest.raises(UserError, match=f"^{change.partition('=')[0]}: .*simdfl run$"):
        check_scenario(changed)


@pytest.mark.parametrize(
    "change, named",
    [
        ("adversaries=[{name: block_spam, count: 1}]", "adversaries: .*block_spam"),
        ("adversaries=[{name: invalid_dealing, count: 1}]", "adversaries: .*invalid_dealing"),
        ("faults=[{name: straggler, count: 1}]", "faults: .*straggler"),
        ("chain={profile: optimism, block_time_s: 1}", "chain.profile"),
    ],
)
def test_an_attack_a_fault_or_a_chain_beyond_the_scope_is_refused(change: str, named: str) -> None:
    world = build(scenario(change))
    with pytest.raises(UserError, match=f"^{named}"):
        check_world(world)


@pytest.mark.parametrize("attack", ["alie", "label_flip", "withhold_reveal", "bias_beacon"])
def test_attacks_on_gradients_withheld_secrets_and_crashes_are_taken(attack: str) -> None:
    taken = scenario(f"adversaries=[{{name: {attack}, count: 1}}]", "faults=[{name: crash, count: 1}]")
    check_scenario(taken)
    check_world(build(taken))


def test_what_only_a_simulation_uses_gets_a_notice() -> None:
    assert not list(unused(scenario()))
    for change in (
        "network.transport=tcp",
        "network.jitter=1",
        "network.fidelity=kernel",
        "peers.device=gpu_h100",
    ):
        [notice] = unused(scenario(change))
        assert change.partition("=")[0].rpartition(".")[2] in notice


@pytest.mark.parametrize(
    "attack, count, notices", [("bias_beacon", 2, 1), ("bias_beacon", 1, 0), ("sign_flip", 2, 0)]
)
def test_a_coalition_that_cannot_pool_its_secrets_gets_a_notice(attack: str, count: int, notices: int) -> None:
    world = build(
        scenario(
            f"adversaries=[{{name: {attack}, count: {count}}}]", "peers.count=8", "contracts.assumed_byzantine=2"
        )
    )
    assert len(list(unshared(world))) == notices


def test_without_anvil_or_the_extra_the_command_says_how_to_get_them(monkeypatch, tmp_path, capsys) -> None:
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(requirements, "LIBRARIES", ("no_such_library",))
    assert main(["live", "live_small"]) == 2
    [sentence] = capsys.readouterr().err.splitlines()
    assert all(cure in sentence for cure in ("make live", "simdfl[live]", "@foundry-rs/anvil"))


def test_anvil_is_found_where_npm_puts_it(monkeypatch, tmp_path) -> None:
    program = tmp_path / "node_modules/@foundry-rs/anvil-darwin-arm64/bin/anvil"
    program.parent.mkdir(parents=True)
    program.touch()
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert requirements.find_anvil() == str(program)
