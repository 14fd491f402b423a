"""The lines of a replay: the same while a run goes on, from memory and from its folder; runs without a chain."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import yaml

from simdfl.results.replay.lines import About, Lines
from simdfl.results.replay.live import stream_run
from simdfl.results.replay.source import Recorded
from simdfl.results.storage.collecting import collect
from simdfl.scenario import loads
from simdfl.scenario.from_python import load_given
from simdfl.simulation.recording.sent_gradients import SentGradients, compare, look_at
from tests.results.recorded_run import TEXT, small_run, small_tables, write_small


def read(lines: list[str]) -> tuple[dict[str, Any], list[dict[str, Any]], dict[str, Any]]:
    """Return head, steps and end."""
    head, *parts, end = [json.loads(line) for line in lines]
    return head["run"], [step for part in parts for step in part["steps"]], end["end"]


def recorded(run: str) -> list[str]:
    """Return the lines of a run of the small scenario, from memory."""
    return list(Recorded(small_tables(), run, small_run()[1][run]).lines(name="small", with_others=False))


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"protocol.name": "all_reduce"},
        {"protocol.anchoring.policy": "epoch", "adversaries": []},
        {"chain.reorgs": [{"at_s": 81, "depth": 2}], "contracts.deal_s": 60},
    ],
)
def test_a_run_in_progress_tells_what_its_recording_tells(changes: dict[str, Any]) -> None:
    loaded = load_given(yaml.safe_load(TEXT), changes, None, ())
    told: list[str] = []
    result = stream_run(loaded.scenario, told.append)
    assert result.completed
    assert result.summary["reorganisations"] == ("chain.reorgs" in changes)
    assert told == list(Recorded(collect(loaded, {"main": result}, 1.0), "main", result).lines())
    if "protocol.anchoring.policy" in changes:
        assert "of the base chain now holds the hash of the channel" in "".join(told)


def test_a_peer_that_begins_to_lie_has_the_same_past() -> None:
    """Its replay differs from the step on in which it changes, and in nothing before it but in who lies when."""
    text = TEXT.replace("count: 3", "peers: [1]")
    told: list[list[str]] = [[], []]
    turn = "turns: [{peer: 5, step: 3, becomes: sign_flip, params: {scale: 100}}]\n"
    for lines, more in zip(told, ("", turn)):
        result = stream_run(loads(text + more, "small").scenario, lines.append)
    before, after = [[line for line in lines if '{"steps"' in line] for lines in told]
    assert before[:4] == after[:4]  # the setup and steps 0 to 2
    assert before[4:] != after[4:]
    peers = [read(lines)[0]["peers"] for lines in told]
    assert [peer["lies"] for peer in peers[0]] == [0 if peer == 1 else None for peer in range(10)]
    assert [peer["lies"] for peer in peers[1]] == [{1: 0, 5: 3}.get(peer) for peer in range(10)]
    assert [row["byzantine"] for row in result.peers] == [peer["lies"] is not None for peer in peers[1]]


def test_each_step_is_told_when_it_is_over() -> None:
    """Whoever gives a run up after its second step has seen two, and no third one was simulated."""
    told: list[str] = []

    class Enough(BaseException):
        pass

    def tell(line: str) -> None:
        told.append(line)
        if json.loads(line).get("steps", [{}])[0].get("number") == 1:
            raise Enough

    with pytest.raises(Enough):
        stream_run(loads(TEXT, "small").scenario, tell)
    assert [step["number"] for step in read([*told, '{"end": {}}'])[1]] == [-1, 0, 1]


def test_a_folder_gives_the_lines_of_the_run_in_memory(tmp_path: Path) -> None:
    folder = write_small(tmp_path / "run")
    run, steps, _ = read(list(Recorded(small_tables(), "verified_honest", folder).lines()))
    assert run["place"] == ""  # a folder keeps the chain of the scenario itself alone
    phases = {scene["phase"] for step in steps for scene in step["scenes"]}
    assert phases == {"compute", "exchange", "update", "end"}
    assert list(Recorded(small_tables(), "main", folder).lines()) == list(
        Recorded(small_tables(), "main", small_run()[1]["main"]).lines()
    )


def test_without_a_chain_a_step_has_three_phases() -> None:
    run, steps, end = read(recorded("unverified_attacked"))
    assert (run["place"], end) == ("", {"outcome": "completed"})
    *training, last = steps
    assert [[scene["phase"] for scene in step["scenes"]] for step in training] == [
        ["compute", "exchange", "update"]
    ] * 6
    assert [scene["phase"] for scene in last["scenes"]] == ["end"]


@pytest.mark.parametrize("run", ["main", "unverified_attacked"])
def test_loud_liars_stand_out_by_what_they_send(run: str) -> None:
    """Three of ten send the opposite, three times as long."""
    about, steps, _ = read(recorded(run))
    first = next(step for step in steps if step["number"] == 0)
    sent = {peer: (length, cosine) for peer, length, cosine in first["sent"]}
    assert len(sent) == 10
    liars = [sent.pop(peer) for peer, who in enumerate(about["peers"]) if who["lies"] == 0]
    assert len(liars) == 3
    assert min(length for length, _ in liars) > max(length for length, _ in sent.values())
    assert max(cosine for _, cosine in liars) < 0 < min(cosine for _, cosine in sent.values())


def test_who_was_removed_takes_no_part_afterwards() -> None:
    peers = [{"role": "honest", "byzantine": False, "became": None, "turned_step": None}] * 4
    lines = Lines(About("hand-made", "btard", "mean", 5, peers, [], local_steps=8))
    removal = {"peer": 2, "kind": "banned", "reason": "a wrong gradient", "reporter": 1, "slashed_wei": "0"}
    for step in range(3):
        lines.take_step({"step": step, "accuracy": None, "state": ""}, [removal] if step == 1 else [])
    _, steps, _ = read([lines.head(), *lines.end("aborted: no honest peer is left")])
    assert steps[-1]["scenes"][0]["text"][0] == "The run ends early: no honest peer is left."
    assert [step["roster"] for step in steps[:3]] == [[0, 1, 2, 3], [0, 1, 2, 3], [0, 1, 3]]
    assert [scene["phase"] for scene in steps[1]["scenes"]] == ["compute", "exchange", "court", "update"]
    assert "make 8 steps alone" in steps[0]["scenes"][0]["text"][1]


def test_the_lines_have_the_invalid_gradients_of_each_run() -> None:
    results = small_run()[1]
    run, steps, _ = read(list(Recorded(small_tables(), "main", results["main"]).lines()))
    kept = [row["invalid_gradients_kept"] for row in results["main"].steps]
    assert max(kept) > 0
    assert [step["invalid_gradients_kept"] for step in steps[1:-1]] == kept
    others = dict(zip(run["others"], steps[1]["others_invalid_gradients_kept"]))
    assert others == {"verified_honest": 0, "unverified_attacked": None, "unverified_honest_all_reduce": None}
    assert not any("attack_success" in step for step in steps)


def test_gradients_are_compared_with_their_median() -> None:
    rng = np.random.default_rng(1)
    rows = rng.normal(1.0, 0.5, (7, 500)).astype(np.float32)
    rows[3] *= -40
    lengths, cosines = compare([look_at(row) for row in rows])
    median = np.median(rows, axis=0)
    norms = np.linalg.norm(rows, axis=1)
    assert lengths == pytest.approx(norms / np.median(norms), rel=1e-4)
    assert cosines == pytest.approx(rows @ median / norms / np.linalg.norm(median), rel=1e-3)


def test_what_is_no_number_does_no_harm() -> None:
    huge, broken = np.full(3, 3e38, np.float32), np.float32([np.nan, np.inf, 1])
    zeros, ones = np.zeros(3, np.float32), np.ones(3, np.float32)
    lengths, cosines = compare([look_at(row) for row in (huge, broken, zeros, ones)])
    assert all(length is not None and length < np.inf for length in lengths)
    assert cosines[2] is None
    assert cosines[3] == pytest.approx(1.0, abs=0.5)


def test_a_gradient_that_comes_after_the_step_is_left_out() -> None:
    table, ones = SentGradients(3), np.ones(3, np.float32)
    table.note(0, 1, ones)
    table.note(0, 3, np.ones(4, np.float32))  # no gradient of this model
    table.close(0)
    table.note(0, 2, ones)
    table.note(1, 2, ones)
    table.close(1)
    assert [(row["step"], row["peer"]) for row in table.rows] == [(0, 1), (1, 2)]
