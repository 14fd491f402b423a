"""The lab's page: one file with its style and its script, and a policy that allows nothing else."""

import base64
import gzip
import hashlib
import json
from collections.abc import Iterable
from dataclasses import asdict
from functools import cached_property
from pathlib import Path
from typing import Any

import jinja2
import segno
from markupsafe import Markup

from simdfl import __version__
from simdfl.lab.lessons import LESSONS
from simdfl.lab.settings import Settings
from simdfl.lab.views import CONTROLS, VIEWS
from simdfl.lab.words import WORDS
from simdfl.results.replay import write as replay

FOLDER = Path(__file__).parent / "page"
VIEW_SCRIPTS = ("inside.js", *(f"{name}.js" for name in VIEWS))
"""In this order they are one script, of which the lab uses ``insideOf``."""
LAB_SCRIPTS = (
    "answers.js",
    "state.js",
    "source.js",
    "rules.js",
    "futures.js",
    "question.js",
    "words.js",
    "lab.js",
)
"""In this order they are one script. ``state.js`` says what the page knows, and ``lab.js`` draws it."""


class Page:
    """The page as it is sent.

    Parameters
    ----------
    link : str
        What students open, shown in large letters; empty where nobody else can reach the lab.
    start : str
        What the page begins with if its address asks for nothing, as in an address.
    lessons : iterable of int
        The lessons to choose from.
    runs : str
        What a page without a server can play, see :func:`~simdfl.lab.export.pack`.
    """

    def __init__(
        self, link: str = "", start: str = "lesson=1", lessons: Iterable[int] = tuple(LESSONS), runs: str = ""
    ) -> None:
        self._link, self._start, self._lessons, self._runs = link, start, lessons, runs
        views = "\n\n".join(map(_read, VIEW_SCRIPTS))
        inside = f"const insideOf = (() => {{\n{views}\n\nreturn insideOf;\n}})();"
        own = "\n\n".join(map(_read, LAB_SCRIPTS))
        lab = f"(() => {{\nconst {{ {', '.join(replay.EXPORTS)} }} = simdfl;\n\n{own}\n}})();"
        self._style = "\n".join([replay.style(), _read("lab.css"), _read("inside.css")])
        self._script = "\n".join([replay.script(), inside, _read("digits.js"), lab])

    @cached_property
    def text(self) -> str:
        """The page as HTML."""
        environment = jinja2.Environment(
            autoescape=True, undefined=jinja2.StrictUndefined, trim_blocks=True, lstrip_blocks=True
        )
        return environment.from_string(_read("lab.html.j2")).render(
            version=__version__,
            style=Markup(self._style),
            script=Markup(self._script),
            data=Markup(json.dumps(self._data(), separators=(",", ":")).replace("<", "\\u003c")),
            link=self._link,
            runs=self._runs,
            words=WORDS,
            code=Markup(segno.make(self._link).svg_inline(border=2, omitsize=True) if self._link else ""),
        )

    @cached_property
    def packed(self) -> bytes:
        """The page, compressed once for all."""
        return gzip.compress(self.text.encode(), mtime=0)

    def _data(self) -> dict[str, Any]:
        """Return what the script needs to know."""
        lessons = {
            number: {
                "title": lesson.title,
                "question": lesson.question,
                "introduction": lesson.introduction,
                "example": lesson.example,
                "counts": lesson.counts,
                "lastly": lesson.lastly,
                "next_try": lesson.next_try,
                "answers": [asdict(answer) for answer in lesson.answers],
                "settings": lesson.settings.model_dump(exclude_defaults=True),
                "exercise": [rules.model_dump(exclude_defaults=True) for rules in lesson.exercise.rules],
            }
            for number, lesson in ((number, LESSONS[number]) for number in self._lessons)
        }
        return {
            "link": self._link,
            "start": self._start,
            "lessons": lessons,
            "views": {name: asdict(view) for name, view in VIEWS.items()},
            "controls": {key: asdict(control) for key, control in CONTROLS.items()},
            "settings": Settings().model_dump(exclude={"turns"}),
        }

    @property
    def policy(self) -> str:
        """What the browser allows the page: its own style and script, and to speak to its server."""
        return (
            f"default-src 'none'; img-src data:; connect-src 'self'; script-src '{_digest(self._script)}'; "
            f"style-src '{_digest(self._style)}'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
        )


def _digest(text: str) -> str:
    return "sha256-" + base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()


def _read(name: str) -> str:
    return (FOLDER / name).read_text(encoding="utf-8").strip()
