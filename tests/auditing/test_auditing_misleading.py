"""Runs and folders that made an audit, or its reader, believe something false without a forged weight."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pytest
from audited_run import audit, audit_with_head, build_run, publish, run_once

from simdfl.aggregation.same_bits import clip_to_same_bits
from simdfl.auditing.steps import is_explained
from simdfl.cli import main
from simdfl.peers.powers import Powers


@pytest.mark.parametrize("apart", [1.4, 3.0, 8.0])
def test_a_true_aggregate_that_has_not_come_to_rest_is_explained(apart: float) -> None:
    """Four lies nearly cancel, so that it creeps from one half of the honest gradients to the other."""
    along, across, start = np.eye(3)
    honest = np.repeat([start * apart / 2, start * apart / 2 + along * apart], 6, axis=0)
    for tilt in np.geomspace(1e-3, 0.03, 40):
        ways = -along, along, tilt * along + across, tilt * along - across
        rows = np.float32([*(honest.mean(axis=0) + 1000 * way for way in ways), *honest])
        assert is_explained(clip_to_same_bits(rows, 1.0), list(rows[1:]), 1, 1.0)


def test_no_certificate_rests_on_steps_that_somebody_could_know(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A forger named the coin, and had forged all steps that it does not draw."""
    folder, key = publish(tmp_path / "run", run_once()), tmp_path / "my.key"
    key.write_text("01" * 32)
    assert main(["audit", str(folder), "--level", "1", "--coin", "7", "--certify", str(key)]) == 2
    assert "--coin" in capsys.readouterr().err
    assert not list(tmp_path.glob("*.json"))


def test_a_manifest_hides_no_setting_behind_a_carriage_return(tmp_path: Path) -> None:
    """Without any key. `cat manifest.json` then shows the usual data, and nothing of `n_train`."""
    result = run_once("learning.dataset.params={n_train: 1}")
    folder = publish(tmp_path / "run", result)
    text = (folder / "manifest.json").read_text()
    shown = '        "name": "synthetic"'
    usual = shown + ',\n        "params": {\n          "n_train": 1\n        }'
    assert usual in text
    (folder / "manifest.json").write_bytes(text.replace(usual, '"params":{"n_train":1},\r' + shown).encode())
    assert audit(folder, 2, head=result.blocks[-1].hash.hex()).verdict == "not derived"
    (folder / "manifest.json").write_bytes(text.replace("\n", "\r\n").encode())  # as on Windows
    assert audit(folder, 2).verdict == "clean"


def leave_after_first_lock(peer: Any) -> Any:
    """Give up one's seat before step 0 opens."""
    powers = Powers(peer)
    while not peer.history.dealers:
        yield powers.next_block()
    powers.call("registry", "leave")


def test_who_never_worked_and_left_before_the_first_step_is_not_counted(tmp_path: Path) -> None:
    """They deal nothing, so they rest; and they leave after the first lock, before step 0 opens."""
    world = build_run("peers.count=30", "contracts.assumed_byzantine=1", "contracts.deal_s=null")
    history = world.chain.history

    for peer in world.peers[6:]:
        peer.preparation.run = lambda peer=peer: leave_after_first_lock(peer)
    result = world.run()
    assert {peer for at_work in history.at_work.values() for peer in at_work} == set(range(6))
    outcome = audit_with_head(tmp_path / "run", result)
    assert outcome.peers == 6


def test_who_works_in_the_first_step_is_counted_though_it_has_left_before(tmp_path: Path) -> None:
    """It leaves after the first lock, which has given it work."""
    world = build_run()
    leaver = world.peers[0]

    leaver.also(leave_after_first_lock(leaver))
    result = world.run()
    names = [event.name for block in result.blocks for event in block.events]
    assert names.index("Left") < names.index("StepOpened")
    assert audit_with_head(tmp_path / "run", result, 0).peers == len(world.peers)


def test_who_has_only_judged_is_counted_though_it_has_left(tmp_path: Path) -> None:
    """It deals nothing, so it rests; but its vote helps to convict."""
    world = build_run("adversaries=[{name: sign_flip, peers: [1, 2]}]", "contracts.deal_s=null")
    judge = world.peers[0]

    def leave_after_a_ban() -> Any:
        powers = Powers(judge)
        while not judge.history.banned:
            yield powers.next_block()
        powers.call("registry", "leave")

    judge.preparation.run = leave_after_a_ban
    result = world.run()
    assert 0 in judge.history.left
    assert not any(0 in at_work for at_work in judge.history.at_work.values())
    assert audit_with_head(tmp_path / "run", result, 0).peers == len(world.peers)
