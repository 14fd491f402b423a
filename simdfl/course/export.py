"""The course as a folder that needs no server: ``students/`` to hand out, ``lecturer/`` to keep."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from markdown_it import MarkdownIt
from markupsafe import Markup

from simdfl.course.notes import Shown, fill_notes
from simdfl.course.pages import template, write_folder
from simdfl.course.units import MATERIAL, UNITS
from simdfl.errors import UserError
from simdfl.execution.jobs import run_jobs
from simdfl.lab.export import compute, name_of, pack
from simdfl.lab.page import Page
from simdfl.lab.settings import Settings

if TYPE_CHECKING:
    from rich.console import Console

STUDENTS = {
    "index.html": "Course",
    **{f"unit-{unit.number}.html": f"Unit {unit.number}" for unit in UNITS},
    "contest.html": "Contest",
}
LECTURER = {"index.html": "Lecturer", **{f"notes-{unit.number}.html": f"Notes {unit.number}" for unit in UNITS}}


def export_course(folder: Path, console: Console | None = None) -> int:
    """Compute the runs of all units, and write the course; return its size in bytes.

    Raises
    ------
    UserError
        If the folder cannot be written, or a run fails.
    """
    write_folder(folder, {})  # fail before the runs, not after
    runs = {settings.model_dump_json(): settings for unit in UNITS for settings in unit.runs()}
    computed = run_jobs(compute, {job: job for job in runs}, title="runs", console=console, on_cpu=True)
    files = course_files({settings: computed[job]["lines"] for job, settings in runs.items()})
    write_folder(folder, files)
    return sum(map(len, files.values()))


def course_files(lines: Mapping[Settings, Sequence[str]]) -> dict[str, bytes]:
    """Return all files by their paths, given what the lab has computed for each run."""
    shown = {settings: _shown(settings, told) for settings, told in lines.items()}
    files = {}

    def add_page(path: str, markdown: str) -> None:
        readers, name = path.split("/")
        files[path] = _html(markdown, STUDENTS if readers == "students" else LECTURER, name)

    for path, source in (
        ("students/index.html", "course.md"),
        ("students/contest.html", "contest.md"),
        ("lecturer/index.html", "lecturer.md"),
    ):
        add_page(path, (MATERIAL / source).read_text(encoding="utf-8"))
    for unit in UNITS:
        runs = unit.runs()
        lab = Page(start=name_of(runs[0]), lessons=[], runs=pack((run, lines[run]) for run in runs))
        add_page(f"students/unit-{unit.number}.html", unit.page())
        add_page(f"lecturer/notes-{unit.number}.html", fill_notes(unit, shown))
        files[f"students/lab-{unit.number}.html"] = lab.text.encode()
        files[f"students/notebook-{unit.number}.ipynb"] = unit.notebook()
        files[f"lecturer/solutions-{unit.number}.ipynb"] = unit.notebook(solved=True)
    return files


def _shown(settings: Settings, lines: Sequence[str]) -> Shown:
    told = json.loads(lines[-1])
    if "view" not in told:
        raise UserError(f"the course was not written, as the run {name_of(settings)} failed: {told['sorry']}")
    return Shown(told["view"])


def _html(markdown: str, menu: Mapping[str, str], here: str) -> bytes:
    """Return a page; the lab opens in a tab of its own, so that the path stays in sight."""
    body = MarkdownIt("commonmark", {"html": False}).enable("table").render(markdown)
    for plain, better in {
        "<table>": '<div class="scrolls" tabindex="0"><table>',
        "</table>": "</table></div>",
        '<a href="lab-': '<a target="lab" href="lab-',
        '.ipynb">': '.ipynb" download>',
    }.items():
        body = body.replace(plain, better)
    title = markdown.partition("\n")[0].removeprefix("# ")
    return template("page.html.j2").render(title=title, body=Markup(body), menu=menu, here=here).encode()
