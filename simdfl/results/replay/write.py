"""Writing the page: one file with everything in it, the same bytes for the same run."""

from collections.abc import Iterable, Sequence
from pathlib import Path

import jinja2
from markupsafe import Markup

from simdfl import __version__
from simdfl.errors import UserError, WrongPlace, unknown_name, writing_to
from simdfl.results.replay.source import Recorded
from simdfl.results.storage.folder_reader import read_folder, reading
from simdfl.results.storage.tables import RunTables
from simdfl.support.folders import write_whole

PAGE = Path(__file__).parent / "page"
TEMPLATE = "page.html.j2"
STYLE = "page.css"
SCRIPTS = (
    "tools.js",
    "story.js",
    "stage.js",
    "traffic.js",
    "chain.js",
    "panel.js",
    "player.js",
    "curve.js",
    "curve_names.js",
    "controls.js",
)
"""In this order they are one script, which does nothing by itself."""
EXPORTS = (
    *("player", "controls", "addressKeeper", "isForElement", "make", "draw", "keepingFocus"),
    *("stepName", "capital", "percent", "COUNTS", "SETUP"),
)
START = "start.js"
"""Reads the runs that a page carries, and shows them."""


def write_page(folder: Path, page: Path, first: int = 0, last: int | None = None, beside: str = "") -> int:
    """Write the replay of a run folder; return its size in bytes.

    Parameters
    ----------
    folder : Path
        A run folder.
    page : Path
        The HTML file.
    first, last : int
        Steps to show, both included. The setup comes with step 0.
    beside : str
        A second run to show next to it: the name of a baseline, or another run folder.

    Raises
    ------
    UserError
        If there is nothing to replay, or the page cannot be written.
    """
    if page.suffix != ".html":
        raise UserError(f"{page}: is no name of a page; let it end in .html")
    with reading(folder):
        run = Recorded(open_run(folder), "", folder)
        other = find_beside(run, folder, beside) if beside else None
        text = make_page(run, other, first, last).encode()
    with writing_to(page, WrongPlace):
        write_whole(page, text)
    return len(text)


def open_run(folder: Path) -> RunTables:
    """Return the tables of a run folder; a sweep's is refused."""
    tables = read_folder(folder)
    if not isinstance(tables, RunTables):
        raise UserError(f"{folder}: is a sweep, which keeps no single runs; give the folder of a single run")
    return tables


def find_beside(run: Recorded, folder: Path, beside: str) -> Recorded:
    """Return the baseline with this name, the run in this folder, or for ``twin`` the baseline that is one."""
    baselines = run.tables.runs[1:]
    if beside in baselines:
        return Recorded(run.tables, beside, folder)
    if Path(beside).is_dir():
        return Recorded(open_run(Path(beside)), "", Path(beside))
    if beside == "twin" and (twin := run.tables.overhead.get("twin")) in baselines:
        return Recorded(run.tables, str(twin), folder)
    raise unknown_name("--beside", beside, baselines)


def make_page(run: Recorded, beside: Recorded | None, first: int = 0, last: int | None = None) -> str:
    """Return the page as HTML; with a second run both stand side by side."""
    title = run.tables.title
    if beside is None:
        return render(title, [run.lines(first, last)])
    name = beside.run if beside.tables is run.tables else beside.tables.title
    both = [run.lines(first, last, with_others=False), beside.lines(first, last, name, with_others=False)]
    return render(f"{title} and {name}", both)


def render(title: str, runs: Sequence[Iterable[str]]) -> str:
    """Return a page that carries these runs, each as its lines."""
    # Within a script element only "<" could end it, and JSON may write that as an escape.
    packed = [Markup("\n".join(lines).replace("<", "\\u003c")) for lines in runs]
    environment = jinja2.Environment(
        autoescape=True, undefined=jinja2.StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    return environment.from_string(_read(TEMPLATE)).render(
        title=title,
        version=__version__,
        style=style(),
        script=Markup(f"{script()}\n\n{_read(START)}"),
        runs=packed,
    )


def style() -> Markup:
    """Return the style sheet of all pages that show runs."""
    return Markup(_read(STYLE))


def script() -> Markup:
    """Return the script of all pages that show runs: it defines ``simdfl`` and does nothing else."""
    functions = "\n\n".join(_read(name) for name in SCRIPTS)
    return Markup(
        f'"use strict";\n\nconst simdfl = (() => {{\n{functions}\n\nreturn {{ {", ".join(EXPORTS)} }};\n}})();'
    )


def _read(name: str) -> str:
    return (PAGE / name).read_text(encoding="utf-8").strip()
