"""Exercises have one right answer, which follows from what can be seen before it is asked for."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Callable
from functools import cache
from typing import Any

import numpy as np
import pytest

from benchmarks.lesson_ranges import SEEDS
from contracts_model.incentives import detection_probability, step_value
from simdfl.lab.exercises import BEFORE, Solution
from simdfl.lab.lessons import LESSONS, find_exercise
from simdfl.lab.settings import Settings
from simdfl.lab.workers import tell_run
from simdfl.simulation import RunResult, build
from simdfl.simulation.recording import sent_gradients
from simdfl.units import ETHER

Work = tuple[RunResult, Solution]


@cache
def work_on(lesson: int, seed: int) -> Work:
    exercise = LESSONS[lesson].exercise
    run = build(exercise.settings(seed).scenario()).run()
    return run, exercise.solve(run)


def numbers(text: str, end: int = 16) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", text.replace("the end", f"{end}"))]


def check_loud_ones(run: RunResult, solution: Solution) -> None:
    """What the arrows show is enough."""
    loud = [row["peer"] for row in run.gradients if row["step"] == 0 and row["relative_length"] > 100]
    assert numbers(solution.right) == loud
    assert solution.step == 0


def check_draw(run: RunResult, solution: Solution) -> None:
    """Arrows and dice are enough to know what the court will find."""
    loud = {row["peer"] for row in run.gradients if row["step"] == 0 and row["relative_length"] > 100}
    [(_, drawn)] = solution.board
    draws = [tuple(numbers(draw)) for draw in drawn]
    found = [(peer, step) for step, validator, peer in draws if peer in loud and validator not in loud]
    assert tuple(numbers(solution.right)) == (found[0] if found else ())
    removed = [(row["peer"], row["step"]) for row in run.removals]
    assert removed[:1] == found[:1]
    assert solution.step == 0


def check_sum(run: RunResult, solution: Solution) -> None:
    """Who adds up the digits on the board comes to the answer."""
    (_, secrets), (_, table) = solution.board
    digits = [numbers(secret)[1] for secret in secrets]
    [yours] = [numbers(secret)[1] for secret in secrets if "you" in secret]
    drawn = dict(map(numbers, table))
    assert len(digits) == 8
    assert len(drawn) == 10
    sums = sum(digits), sum(digits) - yours
    assert numbers(solution.right) == [drawn[total % 10] for total in sums]


def check_lazy(run: RunResult, solution: Solution) -> None:
    out = [(row["peer"], row["step"]) for row in run.removals]
    said = numbers(solution.right, len(run.steps))
    assert sorted(zip(said[::2], said[1::2])) == sorted(out)
    assert all(step <= solution.step for _, step in out)


def check_deposit(run: RunResult, solution: Solution) -> None:
    """With this deposit a lie loses, with less it pays."""
    gain = numbers(solution.question)[0]
    assert run.terms is not None
    liars = sum(row["byzantine"] for row in run.peers)
    caught = detection_probability(len(run.peers), liars, run.terms.validators)
    deposit = float(solution.right.split()[0])

    def value(eth: float) -> float:
        return float(step_value(gain * ETHER, int(eth * ETHER), caught, run.terms.reporter_percent)) / ETHER

    assert value(deposit + 0.01) <= 0 < value(deposit - 0.02)
    assert solution.step == BEFORE


def check_undo(run: RunResult, solution: Solution) -> None:
    """The one long arrow shows who lied and when, and no earlier model holds a lie."""
    longest = max(run.gradients, key=lambda row: row["relative_length"])
    first_spoiled = next(row["step"] for row in run.steps if row["invalid_gradients_kept"])
    assert numbers(solution.right) == [longest["peer"], first_spoiled]
    assert longest["step"] == first_spoiled


CHECKS: dict[int, Callable[[RunResult, Solution], None]] = {
    1: check_loud_ones,
    2: lambda run, solution: None,  # see below
    3: check_draw,
    4: check_sum,
    5: check_lazy,
    6: check_deposit,
    7: check_undo,
}


def check(lesson: int, seed: int) -> str:
    run, solution = work_on(lesson, seed)
    exercise, told = LESSONS[lesson].exercise, solution.told(seed)
    assert [choice for choice in told["choices"] if exercise.is_right(choice, solution.right)] == [solution.right]
    assert 3 <= len(set(told["choices"])) == len(told["choices"]) <= 4
    CHECKS[lesson](run, solution)
    return solution.right


@pytest.mark.parametrize("lesson", LESSONS)
def test_one_answer_is_right(lesson: int) -> None:
    check(lesson, 17)


@pytest.mark.slow
@pytest.mark.parametrize("lesson", LESSONS)
def test_no_answer_is_right_for_more_than_half_of_the_seeds(lesson: int) -> None:
    answers, places = Counter[str](), Counter[int]()
    for seed in SEEDS:
        right = check(lesson, seed)
        answers[right] += 1
        places[work_on(lesson, seed)[1].told(seed)["choices"].index(right)] += 1
        work_on.cache_clear()
    assert max(answers.values()) <= len(SEEDS) / 2, answers
    assert max(places.values()) <= len(SEEDS) / 2, places


@pytest.mark.parametrize("seed", range(5))
def test_the_average_is_as_long_as_the_answer_says(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Measured on the gradients themselves: the exercise knows only lengths."""
    seen: list[np.ndarray] = []
    look_at = sent_gradients.look_at

    def note(gradient: np.ndarray) -> Any:
        seen.append(gradient.astype(float))
        return look_at(gradient)

    monkeypatch.setattr(sent_gradients, "look_at", note)
    exercise = LESSONS[2].exercise
    run = build(exercise.settings(seed).model_copy(update={"steps": 1}).scenario()).run()
    average, one = np.mean(seen, axis=0), np.median(np.linalg.norm(seen, axis=1))
    assert average @ np.median(seen, axis=0) < 0
    assert exercise.is_right(f"{np.linalg.norm(average) / one:.2f} times, backwards", exercise.solve(run).right)


@pytest.mark.parametrize(
    "lesson, right, same, others",
    [
        (1, "peers 2 and 5", ["5, 2", "Peer 5 and peer 2"], ["2", "2 and 6", "2, 5 and 6", ""]),
        (
            2,
            "12 times as long, backwards",
            ["7 x, backwards", "23.5 backwards"],
            ["12, forwards", "25 backwards", "12"],
        ),
        (3, "peer 5, step 11", ["5 in step 11"], ["peer 11, step 5", "peer 5", "nobody"]),
        (3, "nobody", ["Nobody!"], ["peer 5, step 11", "I do not know"]),
        (4, "peer 3 if you open it, peer 6 if not", ["3, 6"], ["6, 3"]),
        (5, "peer 3 since step 5 and peer 7 since step 11", ["7: 11, 3: 5"], ["3: 11, 7: 5", "3: 5"]),
        (6, "9.56 ETH", ["9.6", "9,56 ETH"], ["9", "7.17 ETH"]),
        (7, "peer 3, step 16", ["back to step 16, peer 3 lied"], ["peer 3, step 17", "peer 3"]),
    ],
)
def test_answers_count_by_what_they_say(lesson: int, right: str, same: list[str], others: list[str]) -> None:
    exercise = LESSONS[lesson].exercise
    assert all(exercise.is_right(answer, right) for answer in same)
    assert not any(exercise.is_right(answer, right) for answer in others)


def test_seeds_take_turns_with_the_rules() -> None:
    assert len({LESSONS[2].exercise.settings(seed).times for seed in range(5)}) == 5


def test_a_run_for_an_exercise_ends_with_its_solution() -> None:
    told: list[bytes] = []
    tell_run(LESSONS[1].exercise.settings(17).model_copy(update={"exercise": 1}), told.append)
    lines = [json.loads(line) for line in b"".join(told).splitlines()]
    assert lines[-1]["exercise"]["right"] == work_on(1, 17)[1].right
    assert "end" in lines[-2]


def test_an_exercise_under_other_rules_is_refused() -> None:
    told: list[bytes] = []
    tell_run(Settings(exercise=4, defence="none"), told.append)
    assert "rules of its own" in json.loads(told[0])["sorry"]
    assert len(told) == 1
    assert find_exercise(Settings()) is None
