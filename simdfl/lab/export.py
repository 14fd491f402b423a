"""A lesson in one page that needs no server and no installation: it carries all runs that can be played on it."""

from __future__ import annotations

import base64
import gzip
import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from simdfl.errors import UserError, unknown_name, writing_to
from simdfl.execution.jobs import run_jobs
from simdfl.lab.lessons import LESSONS
from simdfl.lab.page import Page
from simdfl.lab.settings import Settings, Turn, explain
from simdfl.lab.views import VIEWS, in_view, variations
from simdfl.lab.workers import tell_run
from simdfl.learning.engine import backend
from simdfl.simulation.assembly.roles import roles
from simdfl.support.folders import write_whole

if TYPE_CHECKING:
    from rich.console import Console

LIE_EVERY = 4
"""Peers can begin to lie in every fourth step."""
SEEDS = range(10)
"""Seeds of an exercise: the last digit of a number that each student has."""

Runs = Mapping[Path, tuple[int | None, Sequence[Settings]]]
"""For each page its lesson, if it is about one, and its runs. Without a lesson it begins with the first run."""


def read_rules(lesson: int, changes: Sequence[str]) -> Settings:
    """Return a lesson's settings with changes ``key=value``.

    Raises
    ------
    UserError
        If a setting is unknown or out of bounds.

    >>> read_rules(1, ["defence=check", "liars=2"]).liars
    2
    """
    settings = LESSONS[lesson].settings.model_dump()
    for change in changes:
        key, equals, value = change.partition("=")
        if not equals or key in ("turns", "exercise"):
            raise UserError(f"--set {change}: write a setting and its value, for instance defence=check")
        settings[key] = int(value) if value.isdecimal() else value
    try:
        return Settings.model_validate(settings)
    except ValidationError as error:
        raise UserError(f"--set: {explain(error)}") from None


def export_lesson(file: Path, lesson: int, changes: Sequence[str], console: Console | None = None) -> int:
    """Write a lesson as one page, or a page about its rules with changes ``key=value``; return its size in bytes.

    Raises
    ------
    UserError
        If there is no such lesson or rule, or the file cannot be written.
    """
    if lesson not in LESSONS:
        raise unknown_name("--lesson", str(lesson), map(str, LESSONS))
    if file.suffix != ".html":
        raise UserError(f"--export {file}: is no name of a page; let it end in .html, or name a folder")
    if not file.parent.is_dir():
        raise UserError(f"--export {file}: there is no folder {file.parent}; make it, or choose another name")
    if changes:
        rules = read_rules(lesson, changes)
        if rules.view != "run":
            return export_page(file, list(variations(in_view(rules, rules.view))), console=console)
        return export_page(file, [rules, *with_a_new_liar(rules), *views_of(rules)], console=console)
    return export_page(file, [*runs_of_lesson(lesson), *views_of_lesson(lesson)], lesson, console)


def export_page(
    file: Path, runs: Sequence[Settings], lesson: int | None = None, console: Console | None = None
) -> int:
    """Write one self-contained page; return its size in bytes.

    Parameters
    ----------
    file : Path
        The HTML file.
    runs : sequence of Settings
        The runs and views that it carries; it offers only the tabs and the values of controls that these have.
        One with a turn comes after the same without it.
    lesson : int, optional
        The lesson with which it opens; by default it opens with the first of `runs`.
    console : Console, optional
        Shows the progress.

    Raises
    ------
    UserError
        If a run fails, or the file cannot be written.
    """
    with writing_to(f"--export {file}", cure="choose another name"):
        [size_bytes] = write_pages({file: (lesson, list(dict.fromkeys(runs)))}, console)
    return size_bytes


def write_pages(pages: Runs, console: Console | None = None) -> list[int]:
    """Compute all runs of some pages together, and write the pages; return their sizes in bytes."""
    jobs = {settings.model_dump_json(): settings for _, runs in pages.values() for settings in runs}
    computed = run_jobs(compute, {job: job for job in jobs}, title="runs", console=console, on_cpu=True)
    sizes = []
    for file, (lesson, runs) in pages.items():
        if not lesson:  # the page is about this run
            _require_result(runs[0], computed[runs[0].model_dump_json()]["lines"])
        packed = pack((settings, computed[settings.model_dump_json()]["lines"]) for settings in runs)
        start = f"lesson={lesson}" if lesson else name_of(runs[0])
        lessons = [lesson] if lesson else []
        text = Page(start=start, lessons=lessons, runs=packed).text.encode()
        write_whole(file, text)
        sizes.append(len(text))
    return sizes


def runs_of_lesson(lesson: int) -> Iterator[Settings]:
    """Yield all runs that a lesson speaks of: its question, what it asks to try, and its exercise."""
    about = LESSONS[lesson]
    for values in product(*about.tries.values()):
        settings = about.settings.model_copy(update=dict(zip(about.tries, values)))
        yield settings
        if settings.liars in about.one_more:
            yield from with_a_new_liar(settings)
    for seed in SEEDS:
        yield about.exercise.settings(seed).model_copy(update={"exercise": lesson})


def views_of(settings: Settings) -> Iterator[Settings]:
    """Yield the four views of a run, each with its main controls changed one at a time."""
    for name, view in VIEWS.items():
        yield from variations(in_view(settings, name), view.exported)


def views_of_lesson(lesson: int) -> Iterator[Settings]:
    """Yield the views of a lesson's run, of each other defence that it asks to try, and of its exercises."""
    about = LESSONS[lesson]
    yield from views_of(about.settings)
    for defence, view in product(about.tries.get("defence", ()), VIEWS):
        yield in_view(about.settings.model_copy(update={"defence": defence}), view)
    for seed, view in product(SEEDS, VIEWS):
        yield in_view(about.exercise.settings(seed), view)


def with_a_new_liar(settings: Settings) -> Iterator[Settings]:
    """Yield the run again for every honest peer and every fourth step, with this peer lying from that step on."""
    if settings.liars >= settings.most_liars:
        return
    for peer, role in enumerate(roles(settings.scenario())):
        if role == "honest":
            for step in range(LIE_EVERY, settings.steps, LIE_EVERY):
                yield settings.model_copy(update={"turns": (Turn(peer=peer, step=step, becomes="lies"),)})


def compute(settings: str) -> dict[str, Any]:
    """Return the lines of a run or a view.

    Raises
    ------
    UserError
        If the run fails. A refusal of its settings is part of the page.
    """
    chunks: list[bytes] = []
    rules = Settings.model_validate_json(settings)
    backend.start()
    is_foreseen = tell_run(rules, chunks.append)
    lines = [line for told in chunks for line in told.decode().splitlines()]
    if not is_foreseen:
        _require_result(rules, lines)
    return {"lines": lines}


def _require_result(rules: Settings, lines: Sequence[str]) -> None:
    if sorry := json.loads(lines[-1]).get("sorry"):
        raise UserError(f"no page was written, as the run {name_of(rules) or 'of the lesson'} failed: {sorry}")


def name_of(settings: Settings) -> str:
    """Return the rules as links have them, without what is usual and without turns.

    >>> name_of(Settings(liars=2, defence="check"))
    'liars=2&defence=check'
    """
    return "&".join(
        f"{key}={value}" for key, value in settings.model_dump(exclude={"turns"}, exclude_defaults=True).items()
    )


def pack(runs: Iterable[tuple[Settings, Sequence[str]]]) -> str:
    """Return runs as compressed text: by their rules, each with its futures by their turn.

    Of a future only the first line is kept, how many lines are those of the run without the turn, and the rest.
    """
    packed: dict[str, Any] = {}
    for settings, lines in runs:
        if not settings.turns:
            packed[name_of(settings)] = {"lines": lines, "futures": {}}
            continue
        [turn] = settings.turns
        run = packed[name_of(settings)]
        past = run["lines"]
        same = next((k for k in range(1, len(lines)) if k >= len(past) or lines[k] != past[k]), len(lines))
        run["futures"][f"{turn.peer}.{turn.becomes}.{turn.step}"] = [lines[0], same, *lines[same:]]
    return base64.b64encode(gzip.compress(json.dumps(packed, ensure_ascii=False).encode(), mtime=0)).decode()
