"""The pages of the course and the contest: their templates, and how they are written."""

import tempfile
from collections.abc import Mapping
from pathlib import Path

import jinja2

from simdfl.errors import writing_to
from simdfl.support.folders import write_whole


def template(name: str) -> jinja2.Template:
    """Return a template of ``page/``, which escapes all values."""
    loader = jinja2.FileSystemLoader(Path(__file__).with_name("page"))
    environment = jinja2.Environment(
        loader=loader, autoescape=True, undefined=jinja2.StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    return environment.get_template(name)


def write_folder(folder: Path, files: Mapping[str, bytes]) -> None:
    """Make a folder, and write files by their paths in it; other files stay.

    Raises
    ------
    UserError
        If it cannot be written.
    """
    with writing_to(folder, cure="choose another folder"):
        folder.mkdir(parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=folder).close()
        for name, content in files.items():
            (folder / name).parent.mkdir(exist_ok=True)
            write_whole(folder / name, content)
