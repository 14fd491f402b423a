"""An answer is marked by the roles that its words give its numbers, in whatever order they come."""

from __future__ import annotations

import pytest

from simdfl.lab.lessons import LESSONS

CHECKED = "peer 3 if you open it, peer 6 if not"
WAYS = [
    *((3, "peer 5, step 11", way) for way in ("step {b}, peer {a}", "at {b}: peer {a}", "in step {b} it is {a}")),
    (5, "peer 5 since step 11", "since {b}, peer {a}"),
    *(
        (4, CHECKED, way)
        for way in (
            "peer {b} if not, peer {a} if you open it",
            "closed: {b}, open: {a}",
            "closed: {b} open: {a}",
            "open {a} kept {b}",
            "{b} kept {a} opened",
            "without me {b}, with me {a}",
            "{b}, but {a} if I reveal it",
            "{a} if I open it, otherwise {b}",
            "{a} if opened else {b}",
            "if I don't open it {b}, else {a}",
            "if I do not keep it {a}, otherwise {b}",
            "{a}, or {b} if I stay silent",
            "peer {a}, peer {b}",
        )
    ),
]


@pytest.mark.parametrize("lesson, right, way", WAYS)
def test_words_give_numbers_their_roles(lesson: int, right: str, way: str) -> None:
    a, b = (3, 6) if right == CHECKED else (5, 11)
    assert LESSONS[lesson].exercise.is_right(way.format(a=a, b=b), right)
    assert not LESSONS[lesson].exercise.is_right(way.format(a=b, b=a), right)


@pytest.mark.parametrize("answer", ["peer 5, the end", "after the last step, peer 5", "peer 5, step 16"])
def test_the_check_after_the_last_step_has_several_names(answer: str) -> None:
    assert LESSONS[3].exercise.is_right(answer, "peer 5, the end")
    assert not LESSONS[3].exercise.is_right(answer, "peer 5, step 15")


def test_to_be_out_in_the_end_names_no_step() -> None:
    assert LESSONS[5].exercise.is_right("in the end peer 5 is out, since step 3", "peer 5 since step 3")
