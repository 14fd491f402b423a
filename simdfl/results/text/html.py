"""Pages and notebook cells from the templates beside this module; whatever they show is escaped."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any

from simdfl import __version__
from simdfl.results.text.plain_text import with_units

if TYPE_CHECKING:
    import jinja2


@cache
def _environment() -> jinja2.Environment:
    import jinja2  # no run needs it

    environment = jinja2.Environment(
        loader=jinja2.PackageLoader("simdfl.results", "templates"),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters["with_units"] = with_units
    return environment


def render(template: str, **values: Any) -> str:
    """Return a template filled with `values`."""
    return _environment().get_template(template).render(version=__version__, **values)
