"""Peers that change during the run: the past stays as it was, and the future shows the change."""

from __future__ import annotations

from functools import cache
from typing import Any

import pytest

from adversaries import ADVERSARIES, FAULTS
from simdfl.errors import UserError
from simdfl.peers.behaviour import Behaviour
from simdfl.scenario import loads
from simdfl.simulation import RunResult, World, build
from simdfl.simulation.assembly.turns import make_changes
from simdfl.testing import make_coalition, make_turn
from tests.support.conservation import check_conservation
from tests.support.small_runs import ONE_VALIDATOR

RUN = """
name: turning
protocol: {steps: 3}
peers: {count: 14}
topology: {name: complete}
beacon: {group: ideal}
learning: {model: {name: logistic}, batch_size: 8, evaluate_every: 100}
adversaries: [{name: alie, peers: [0]}]  # looks at who belongs to its coalition
"""
STEP = 2
NAMES = [name for name in (*ADVERSARIES, *FAULTS, "leave") if name != "trigger_phrase"]  # it needs a text
PER_RUN = 5
OPTIONS: dict[str, Any] = {"sybil_join": {"join_step": 1}, "slow_link": {"share": 0.5}}


def run(*overrides: str) -> tuple[World, RunResult]:
    world = build(loads(RUN, "turning", overrides).scenario)
    return world, world.run()


class Idler(Behaviour):
    """Neither an attack nor a fault."""

    def reveals(self, turn):
        return False


@cache
def without() -> tuple[World, RunResult]:
    return run()


def turning(*names: str, step: int = STEP) -> str:
    """Return the override in which peers 1, 2, … take up these."""
    entries = [
        f"{{peer: {peer}, step: {step}, becomes: {name}, params: {OPTIONS.get(name, {})}}}"
        for peer, name in enumerate(names, 1)
    ]
    return f"turns=[{', '.join(entries)}]"


def opening(world: World, step: int) -> int:
    """Return the number of the block in which a step opens."""
    assert world.chain is not None
    return next(
        block.number
        for block in world.chain.blocks
        for event in block.events
        if event.name == "StepOpened" and event.fields["step"] == step
    )


@pytest.mark.parametrize("names", [NAMES[k : k + PER_RUN] for k in range(0, len(NAMES), PER_RUN)], ids=" ".join)
def test_the_past_of_a_turn_is_the_same_block_for_block(names):
    old, _ = without()
    new, result = run(turning(*names))
    assert old.chain is not None
    assert new.chain is not None
    last = opening(old, STEP)
    assert opening(new, STEP) == last
    hashes = [[block.hash for block in world.chain.blocks[:last]] for world in (old, new)]
    assert hashes[0] == hashes[1]
    check_conservation(new.chain.job)
    assert [(row["became"], row["turned_step"]) for row in result.peers[1 : len(names) + 1]] == [
        (name, STEP) for name in names
    ]


@cache
def without_in(protocol: str) -> RunResult:
    return run(*small(protocol))[1]


def small(protocol: str) -> list[str]:
    return ["peers.count=8", "protocol.steps=4", f"protocol.name={protocol}"]


@pytest.mark.parametrize(
    "protocol, becomes",
    [
        ("all_reduce", "sign_flip"),
        ("gossip_sgd", "leave"),
        ("btard", "sign_flip"),
        ("btard", "leave"),
        ("parameter_server", "sign_flip"),
        ("async_gossip", "leave"),  # a lie arrives after the end of so short a run
    ],
)
def test_other_protocols_have_the_same_past_too(protocol, becomes):
    old, new = without_in(protocol), run(*small(protocol), turning(becomes))[1]
    states = [[row["state"] for row in result.steps] for result in (old, new)]
    assert states[0][:STEP] == states[1][:STEP]
    assert old.trace_digest != new.trace_digest


def test_who_leaves_a_verified_job_gives_notice_and_does_not_crash():
    world, _ = run("adversaries=[]", turning("leave"))
    assert not world.peers[1].has_crashed
    assert "leave" in {receipt.function for block in world.chain.blocks for receipt in block.receipts}


def test_who_begins_to_lie_is_convicted_as_a_liar():
    _, result = run("protocol={steps: 14, validators: 3}", "adversaries=[]", turning("sign_flip", step=4))
    [removal] = result.removals
    assert (removal["peer"], removal["kind"], removal["byzantine"]) == (1, "banned", True)
    assert removal["step"] > 4
    assert [row["peer"] for row in result.peers if row["byzantine"]] == [1]
    assert result.accounts[1]["role"] == "honest, sign_flip from step 4"


def test_a_coalition_takes_in_who_turns_with_all_it_knows():
    world, _ = run(turning("bias_beacon"))
    notes = world.peers[1].behaviour.shared_notes()
    assert world.peers[0].behaviour.accomplices() == {0, 1}
    assert notes[("secrets", STEP + 1)].keys() == {0, 1}
    assert notes["beacon_keys"].keys() == {0, 1}


def test_a_line_narrows_in_its_step():
    network = "network={uplink_mbps: 10, downlink_mbps: 20}"
    old, new = (run("peers.count=8", network, *more) for more in ([], [turning("slow_link")]))
    assert [(row["up_bps"], row["down_bps"]) for row in new[1].peers[:2]] == [(10e6, 20e6), (5e6, 10e6)]
    times = [[row["finished_s"] for row in result.steps] for _, result in (old, new)]
    assert times[0][: STEP - 1] == times[1][: STEP - 1]
    assert times[0][STEP] < times[1][STEP]


def test_a_peer_that_lags_behind_the_others_has_not_changed_yet():
    scenario = loads(RUN, "turning", [turning("sign_flip", "straggler")]).scenario
    liar, slow = make_changes(scenario, make_coalition(members=[0]), 10)
    for behaviour in (liar.behaviour, slow.behaviour):
        before, after = make_turn(STEP - 1, 1), make_turn(STEP, 1)
        assert (behaviour.slowness(before), behaviour.gradient(before) is before.own_gradient()) == (1.0, True)
        assert (behaviour.slowness(after), behaviour.gradient(after) is after.own_gradient()) != (1.0, True)


@pytest.mark.parametrize(
    "turns, sentence",
    [
        ("{peer: 14, step: 1, becomes: crash}", "peer 14 does not exist; use 0 to 13"),
        ("{peer: 1, step: 3, becomes: crash}", "the last step is 2, got 3"),
        ("{peer: 1, step: 1, becomes: crash}, {peer: 1, step: 2, becomes: leave}", "peer 1 turns twice"),
        ("{peer: 1, step: 1, becomes: sign_flp}", r"turns.0.becomes: unknown name 'sign_flp' \(did you mean"),
        ("{peer: 1, step: 1, becomes: leave, params: {x: 1}}", "turns.0.params: unknown parameter 'x'"),
        (
            "{peer: 1, step: 1, becomes: 'test_adversaries_turns:Idler'}",
            "must be a subclass of Byzantine or Fault",
        ),
    ],
)
def test_turns_that_make_no_sense_are_refused(turns, sentence):
    with pytest.raises(UserError, match=sentence):
        build(loads(RUN, "turning", [f"turns=[{turns}]"]).scenario)


@pytest.mark.parametrize(
    "peers, names, index",
    [
        (8, ["zero", "zero", "zero"], 2),  # one lies from the start: 4 of 7 contributors
        (8, ["zero", "zero"], None),  # 3 of 7
        (8, ["leave", "zero", "zero"], 2),  # 3 of 6
        (7, ["zero", "straggler", "zero", "crash"], 2),
        (7, ["zero", "crash", "leave"], 2),  # 2 of 5, then 2 of 4
    ],
)
def test_liars_who_could_steer_the_job_are_refused(peers, names, index):
    """The validator is no contributor."""
    scenario = loads(RUN, "turning", [*ONE_VALIDATOR, f"peers.count={peers}", turning(*names)]).scenario
    if index is None:
        build(scenario)
        return
    with pytest.raises(UserError, match=f"turns.{index}: .* could steer the job"):
        build(scenario)
