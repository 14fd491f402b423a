"""Pages say what was measured, and it is still true."""

from __future__ import annotations

from functools import lru_cache
from pathlib import Path

import pytest

from benchmarks.lesson_ranges import CLAIMS, SEEDS
from simdfl.lab import words
from simdfl.lab.lessons import LESSONS
from simdfl.lab.settings import Settings
from simdfl.simulation import RunResult, build

PAGES = Path(__file__).parents[2] / "docs" / "teach" / "lessons"


@lru_cache(maxsize=2 * len(SEEDS))
def run(settings: Settings) -> RunResult:
    return build(settings.scenario()).run()


def page_of(lesson: int) -> str:
    [page] = PAGES.glob(f"{lesson}-*.md")
    return " ".join(page.read_text(encoding="utf-8").split())


@pytest.mark.parametrize("name", CLAIMS)
def test_the_page_says_what_was_measured(name: str) -> None:
    assert CLAIMS[name].said in page_of(CLAIMS[name].lesson)


@pytest.mark.parametrize("name", ["nobody lies", "one lies"])
def test_what_the_first_lesson_says_is_true(name: str) -> None:
    assert CLAIMS[name].holds([run(CLAIMS[name].settings.model_copy(update={"seed": seed})) for seed in (17, 18)])


@pytest.mark.slow
@pytest.mark.parametrize("name", CLAIMS)
def test_what_pages_say_is_true_for_all_seeds(name: str) -> None:
    claim = CLAIMS[name]
    runs = [run(claim.settings.model_copy(update={"seed": seed})) for seed in SEEDS]
    assert claim.holds(runs), claim.measured(runs)


def test_pages_lead_to_their_question_and_exercise() -> None:
    for number, lesson in LESSONS.items():
        page = page_of(number)
        assert page.startswith(f"# {number}. {lesson.title}") or f"# {number}. {lesson.title}" in page
        assert f"#lesson={number})" in page
        assert f"#exercise={number}&seed=" in page


def test_the_page_of_words_is_up_to_date() -> None:
    assert (PAGES / "words.md").read_text(encoding="utf-8") == words.page(), "run: make docs"
