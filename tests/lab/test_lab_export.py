"""A lesson in one page: it carries the runs that the simulator computes."""

from __future__ import annotations

import base64
import gzip
import json
from typing import Any

import pytest

from simdfl.cli import main
from simdfl.lab import export
from simdfl.lab.export import compute, name_of, pack, runs_of_lesson, with_a_new_liar
from simdfl.lab.lessons import LESSONS
from simdfl.lab.settings import Settings, Turn

SMALL = Settings(peers=5, steps=3, liars=1, defence="check")


def unpack(packed: str, rules: str, turn: str = "") -> list[str]:
    """Return the lines of a run as the page puts them together."""
    run: dict[str, Any] = json.loads(gzip.decompress(base64.b64decode(packed)))[rules]
    head, same, *rest = run["futures"][turn] if turn else (run["lines"][0], len(run["lines"]))
    return [head, *run["lines"][1:same], *rest]


def test_a_packed_future_is_the_one_that_was_computed():
    turns = [Turn(peer=2, step=1, becomes="crashes"), Turn(peer=3, step=2, becomes="lies")]
    runs = [SMALL, *(SMALL.model_copy(update={"turns": (turn,)}) for turn in turns)]
    lines = [compute(settings.model_dump_json())["lines"] for settings in runs]
    packed = pack(zip(runs, lines))
    for told, turn in zip(lines, ("", "2.crashes.1", "3.lies.2")):
        assert unpack(packed, name_of(SMALL), turn) == told
    assert lines[0] != lines[1] != lines[2]
    assert len(packed) < len("".join(lines[0]))


def test_only_honest_peers_begin_to_lie_and_never_so_many_that_they_could_steer_the_job():
    settings = Settings(liars=2)
    turns = [turn for run in with_a_new_liar(settings) for turn in run.turns]
    assert len({turn.peer for turn in turns}) == settings.peers - settings.liars
    assert {turn.step for turn in turns} == {4, 8, 12}
    assert list(with_a_new_liar(Settings(liars=3))) == []


@pytest.mark.parametrize("lesson", LESSONS)
def test_a_lesson_carries_its_question_and_its_exercise(lesson):
    runs = list(runs_of_lesson(lesson))
    assert LESSONS[lesson].settings in runs
    assert {run.seed for run in runs if run.exercise == lesson} == set(range(10))
    names = [(name_of(run), run.turns) for run in runs]
    assert len(set(names)) == len(names)


@pytest.mark.parametrize(
    "options, sentence",
    [
        (["--export", "lesson.txt"], "is no name of a page"),
        (["--export", "nowhere/lesson.html"], "there is no folder nowhere"),
        (["--export", "x.html", "--lesson", "99"], "--lesson: unknown name '99'"),
        (["--export", "x.html", "--set", "defence=chek"], "defence: input should be 'none', 'clip', 'check'"),
        (["--export", "x.html", "--set", "defense=check"], "did you mean 'defence'"),
        (["--export", "x.html", "--set", "liars"], "write a setting and its value"),
        (["--set", "liars=2"], "belongs to --export"),
        (["--port", "0"], "use a number from 1 to 65535"),
    ],
)
def test_mistakes_are_one_sentence(options, sentence, capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert main(["lab", *options]) == 2
    said = capsys.readouterr().err
    assert sentence in said
    assert said.count("\n") == 1
    assert not list(tmp_path.iterdir())


def test_own_rules_are_one_file(monkeypatch, tmp_path):
    monkeypatch.setattr(
        export, "run_jobs", lambda work, jobs, **more: {name: work(job) for name, job in jobs.items()}
    )
    monkeypatch.setattr(export, "LIE_EVERY", 2)
    file = tmp_path / "lesson.html"
    rules = ("--set", "steps=3", "--set", "peers=5", "--set", "liars=0")
    assert main(["lab", "--export", str(file), *rules]) == 0
    text = file.read_text(encoding="utf-8")
    packed = text.partition('id="runs">')[2].partition("<")[0]
    assert json.loads(unpack(packed, "peers=5&steps=3&liars=0", "4.lies.2")[0])["run"]["steps"] == 3
    assert "src=" not in text
