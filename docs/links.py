"""Links of the built documentation that lead nowhere in it."""

import re
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """Where a page leads to, and the names of its places."""

    def __init__(self, file: Path) -> None:
        super().__init__()
        self.links: list[str] = []
        self.places: set[str | None] = set()
        self.feed(file.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        """Take note of an element."""
        known = dict(attributes)
        self.links += [link for key in ("href", "src") if (link := known.get(key))]
        self.places |= {known.get("id"), known.get("name")}


def dead_links(site: Path) -> Iterator[str]:
    """Yield each link to a page or a place that does not exist, with the page that it is on.

    Places on the pages ``lab-*.html`` are read by their script, so any will do.
    """
    pages = {file.resolve(): Page(file) for file in site.rglob("*.html")}
    for file, page in pages.items():
        for link in page.links:
            if re.match("[a-z]+:|//", link):
                continue
            address = urlsplit(link)
            target = (file.parent / unquote(address.path)).resolve() if address.path else file
            place = "" if target.name.startswith("lab-") else unquote(address.fragment)
            if not target.exists() or (place and (target not in pages or place not in pages[target].places)):
                yield f"{file.relative_to(site.resolve())}: {link}"
