"""The students' pages and notebooks, which need no run: the lab serves them, and an export writes them."""

import re
from collections.abc import Mapping

from markdown_it import MarkdownIt
from markupsafe import Markup

from simdfl.course.pages import template
from simdfl.course.units import MATERIAL, UNITS

STUDENTS = {
    "index.html": "Course",
    **{f"unit-{unit.number}.html": f"Unit {unit.number}" for unit in UNITS},
    "contest.html": "Contest",
}


def students_files(lab: str = "") -> dict[str, bytes]:
    """Return the files by name; their links lead to the address `lab`, or else to the exported lab pages."""
    menu = STUDENTS | ({lab: "Lab"} if lab else {})
    pages = {
        "index.html": (MATERIAL / "course.md").read_text(encoding="utf-8"),
        "contest.html": (MATERIAL / "contest.md").read_text(encoding="utf-8"),
        **{f"unit-{unit.number}.html": unit.page(lab) for unit in UNITS},
    }
    notebooks = {f"notebook-{unit.number}.ipynb": unit.notebook() for unit in UNITS}
    return {name: render(text, menu, name) for name, text in pages.items()} | notebooks


def render(markdown: str, menu: Mapping[str, str], here: str) -> bytes:
    """Return a page; the lab opens in a tab of its own, so that the path stays in sight."""
    body = MarkdownIt("commonmark", {"html": False}).enable("table").render(markdown)
    for plain, better in {
        "<table>": '<div class="scrolls" tabindex="0"><table>',
        "</table>": "</table></div>",
        '.ipynb">': '.ipynb" download>',
    }.items():
        body = body.replace(plain, better)
    body = re.sub(r'<a (?=href="[^"#]+#)', '<a target="lab" ', body)
    title = markdown.partition("\n")[0].removeprefix("# ")
    return template("page.html.j2").render(title=title, body=Markup(body), menu=menu, here=here).encode()
