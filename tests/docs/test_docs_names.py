"""What the manual names exists: paths, scenario keys, scenarios, headings and pages."""

from __future__ import annotations

import re
import shlex
from functools import cache
from pathlib import Path

import pytest

from benchmarks.figures import NAMES
from benchmarks.figures.__main__ import make_parser as figures_parser
from docs import navigation
from simdfl.cli import make_parser
from simdfl.names import keys
from simdfl.scenario.schema import json_schema

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
PAGES = sorted([ROOT / "README.md", ROOT / "CONTRIBUTING.md", *DOCS.rglob("*.md")])
PACKAGES = ("simdfl", "contracts_model", "adversaries", "topologies")
FENCED = re.compile(r"^(`{3,}).*?^\1`*$", flags=re.S | re.M)


def named(pattern: str) -> set[tuple[str, str]]:
    """Return all matches in the manual, each with its page."""
    return {(page.name, found) for page in PAGES for found in re.findall(pattern, page.read_text("utf-8"))}


@cache
def headings(page: Path) -> set[str]:
    titles = re.findall(r"^#{1,4} (.*)", FENCED.sub("", page.read_text("utf-8")), flags=re.M)
    return {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-") for title in titles}


def test_paths_exist() -> None:
    paths = named(rf"[` ]((?:tests|scenarios|benchmarks|{'|'.join(PACKAGES)})/[\w/.]*\w)")
    assert len(paths) > 20
    assert [(page, path) for page, path in sorted(paths) if not (ROOT / path).exists()] == []


def test_scenario_keys_exist() -> None:
    sections = json_schema()["properties"]
    known = {key for section in sections for key, _, _ in keys(section)}
    known |= {key.rsplit(".", depth)[0] for key in known for depth in range(4)}
    found = named(r"(?:`|--set ['\"]?)((?:protocol|learning|network|contracts|chain|peers|output)(?:\.[a-z_]+)+)")
    assert len(found) > 20
    found = {(page, key) for page, key in found if key != "chain.jsonl.gz"}
    assert [(page, key) for page, key in sorted(found) if re.sub(r"\.params\..*", "", key) not in known] == []


@pytest.mark.parametrize(("command", "folder"), [("run", "scenarios"), ("sweep", "scenarios/sweeps")])
def test_commands_name_shipped_scenarios(command: str, folder: str) -> None:
    found = named(rf"simdfl {command} ([a-z]\w*)(?![\w./])")
    assert found
    assert [(page, name) for page, name in sorted(found) if not (ROOT / folder / f"{name}.yaml").exists()] == []


def test_the_commands_in_code_blocks_parse() -> None:
    blocks = [block for _, block in named(r"(?s)```(?:sh|bash)\n(.*?)```")]
    lines = sorted({line for block in blocks for line in re.findall(r"^simdfl ([^>\n]*)", block, flags=re.M)})
    assert len(lines) > 30
    parser = make_parser()
    assert [line for line in lines if parser.parse_known_args(shlex.split(line, comments=True))[1]] == []


def test_the_commands_of_figures_parse() -> None:
    lines = sorted(line for _, line in named(r"python -m benchmarks\.figures ([a-z][^`#.\n]*)"))
    assert len(lines) > 10
    parser = figures_parser()
    assert {parser.parse_args(line.split()).name for line in lines} <= set(NAMES)


def test_links_lead_to_headings() -> None:
    dead = [
        f"{page.name}: {file}#{place}"
        for page in PAGES
        for file, place in re.findall(r"\]\(([\w./-]*)#([\w-]+)\)", page.read_text("utf-8"))
        if place not in headings(page.parent / file if file else page)
    ]
    assert dead == []


def test_the_contents_and_the_sidebar_list_every_page_once() -> None:
    sidebar = navigation.toctrees((DOCS / "index.md").read_text("utf-8"))
    listed = re.findall(r"<([\w/-]+)>$", sidebar, flags=re.M)
    pages = [page.relative_to(DOCS).with_suffix("").as_posix() for page in DOCS.rglob("*.md")]
    assert sorted([*listed, "index"]) == sorted(pages)


def test_old_addresses_lead_to_pages() -> None:
    for old, new in navigation.MOVED.items():
        page, _, place = new.partition("#")
        assert not (DOCS / f"{old}.md").exists()
        assert place in {"", *headings(DOCS / f"{page}.md")}, old


def test_a_redirect_is_relative_to_the_old_address() -> None:
    links = navigation.redirects()
    assert links["beacons"] == "protocol/beacons.html"
    assert links["how-to/store"] == "../extend/own-chain-scheme.html#a-store-for-updates"
    assert links["lessons/lab-6"] == "../teach/lessons/lab-6.html"


def test_every_released_page_still_has_an_address() -> None:
    """``released_pages.txt`` has the addresses of all releases, from those of 0.6.0 (95391dea) on."""
    released = Path(__file__).with_name("released_pages.txt").read_text("utf-8").split()
    assert len(released) > 100
    assert [
        page for page in released if page not in navigation.MOVED and not (DOCS / f"{page}.md").exists()
    ] == []
