"""The exported course is whole and small, its links open the runs that they name, and its notes are true."""

from __future__ import annotations

import asyncio
import json
import re
import tomllib
from itertools import pairwise
from pathlib import Path

import axe_core_python
import pytest

from simdfl.cli import main
from simdfl.course import export
from simdfl.course.notes import Shown
from simdfl.course.units import LAB_LINK, MATERIAL, UNITS, read_link
from tests.lab.chromium import Browser, needs_chromium

ROOT = Path(__file__).parents[2]
each_unit = pytest.mark.parametrize("unit", UNITS, ids=lambda unit: unit.name)


@pytest.fixture(scope="module")
def computed():
    return {}


@pytest.fixture(scope="module")
def course(tmp_path_factory, computed):
    def run_jobs(work, jobs, **_):
        computed.update({key: work(job) for key, job in jobs.items()})
        return computed

    folder = tmp_path_factory.mktemp("export") / "course"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(export, "run_jobs", run_jobs)
        assert main(["lab", "--export", str(folder)]) == 0
    return folder


@pytest.fixture
def lab(course, computed):
    return lambda link: Shown(json.loads(computed[read_link(link).model_dump_json()]["lines"][-1])["view"])


@each_unit
def test_a_path_fills_ninety_minutes_and_its_page_carries_its_links(unit):
    text = unit.read("unit")
    spans = [(int(start), int(end)) for start, end in re.findall(r"^### (\d+)–(\d+) min", text, flags=re.M)]
    assert [start for start, _ in spans] + [90] == [0] + [end for _, end in spans]
    assert {read_link(link) for link in LAB_LINK.findall(text)} <= set(unit.runs())


def test_all_files_of_the_course_are_installed():
    patterns = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["setuptools"]["package-data"]
    shipped = {file for pattern in patterns["simdfl"] for file in (ROOT / "simdfl").glob(pattern)}
    files = {file for file in MATERIAL.parent.rglob("*.*") if file.suffix not in (".py", ".pyc")}
    assert files <= shipped


@pytest.mark.parametrize("words", [["course", "--lesson", "1"], ["course", "--set", "liars=2"], ["taken"]])
def test_mistakes_are_one_sentence(words, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("taken").write_text("mine")
    assert main(["lab", "--export", *words]) == 2
    [sentence] = capsys.readouterr().err.splitlines()
    assert words[0] in sentence
    assert [file.read_text() for file in tmp_path.iterdir()] == ["mine"]


@pytest.mark.slow
def test_units_are_small_and_the_students_folder_stands_alone(course):
    for unit in UNITS:
        files = list(course.glob(f"*/*-{unit.number}.*"))
        assert len(files) == 5
        assert sum(file.stat().st_size for file in files) < 2e6
    for page in course.glob("*/*.html"):
        for link in re.findall(r'<a [^>]*href="([^"#]+)', page.read_text("utf-8")):
            assert (page.parent / link).is_file(), (page, link)
            assert page.parent.name == "lecturer" or "/" not in link
    notebooks = sorted(course.glob("students/*.ipynb"))
    assert [file.read_text("utf-8").count("NotImplementedError") for file in notebooks] == [4, 3, 3, 4]
    assert not any("NotImplementedError" in file.read_text("utf-8") for file in course.glob("lecturer/*"))


@pytest.mark.slow
def test_what_unit_1_says_of_its_runs(lab):
    clipped = "view=aggregation&defence=clip&liars="
    assert lab("view=aggregation&liars=1").accuracy < 0.3 < 0.8 < lab(f"{clipped}0").accuracy
    errors = {key: one["error"] for key, one in lab(f"{clipped}0").step(0)["aggregates"].items()}
    assert errors["clip"] < 1e-4 < errors["median"] < errors["krum"]
    narrow, wide = (lab(f"{clipped}3&times=3&radius={radius}") for radius in (1, 10))
    assert wide.step(0)["aggregates"]["clip"]["cosine"] < 0 < narrow.step(0)["aggregates"]["clip"]["cosine"]
    assert lab(f"{clipped}3&send=shifted").krum_fooled > 12
    assert lab(f"{clipped}3&send=shifted").accuracy < lab(f"{clipped}0").accuracy - 0.1
    assert all(update["factor"] == 1 for update in lab(f"{clipped}3&send=shifted").step(0)["updates"])
    assert lab(f"{clipped}3&send=hidden").accuracy > 0.8
    checked = lab("view=aggregation&defence=check&liars=3")
    assert checked.accuracy > lab(f"{clipped}3").accuracy + 0.2
    assert sum(not update["is_honest"] for update in checked.step(15)["updates"]) < 3


@pytest.mark.slow
def test_what_unit_2_says_of_its_runs(lab):
    verified = "view=network&liars=0&steps=6"
    gossip, names = f"{verified}&defence=gossip&topology=", ("complete", "exponential", "ring", "star")
    assert all(0 < a < b for a, b in pairwise(lab(gossip + name).step(4)["consensus_distance"] for name in names))
    for name in names:
        run = lab(f"{verified}&topology={name}")
        assert len(run.step(-1)["kinds"]["DEALING"]["copies"]) == 8 * (2 * len(run.view["links"]) - 7)
    usual, far, split = (lab(f"{gossip}ring{more}").step(2) for more in ("", "&latency=300", "&partition=10"))
    assert usual["took_s"] < far["took_s"] < 10 < split["took_s"]
    assert usual["consensus_distance"] == far["consensus_distance"] == split["consensus_distance"]
    ring, twin = (lab(f"{gossip}ring").step(4, of_twin)["kinds"].values() for of_twin in (False, True))
    assert sum(kind["bytes"] for kind in ring) > sum(kind["bytes"] for kind in twin)
    assert lab(f"{verified}&bandwidth=1").step(3)["took_s"] == pytest.approx(lab(verified).step(3)["took_s"], 0.1)


@pytest.mark.slow
def test_what_units_3_and_4_say_of_their_runs(lab):
    randao, paid, pvss = (
        lab(f"view=contracts&liars=2&send=dice&draw={draw}") for draw in ("skip", "paid", "shared")
    )
    assert all(
        (randao.events("Skipped"), paid.events("Skipped"), paid.events("Banned"), pvss.events("Recovered"))
    )
    assert len(randao.events("Banned")) < len(pvss.events("Banned"))
    assert not pvss.events("Skipped")
    step = lab("view=contracts&liars=0&steps=6").step(2)["transactions"]
    first, second, *_ = (one["gas"] for one in step if one["function"] == "commit")
    assert first > second
    assert not lab("view=contracts&liars=2&send=lazy").events("Accused")
    for link in ("view=contracts&liars=2", "view=contracts&liars=2&send=lazy&mistakes=50"):
        banned = [int(ban["peer"]) for ban in lab(link).events("Banned")]
        assert banned
        assert all(lab(link).view["byzantine"][peer] == 0 for peer in banned)


@pytest.mark.slow
@needs_chromium
def test_every_link_opens_its_run_and_pages_are_accessible_on_a_phone(course, tmp_path):
    axe = Path(axe_core_python.__file__).with_name("axe.min.js").read_text(encoding="utf-8")
    complain = "axe.run().then((told) => told.violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`))"

    async def visit(browser):
        tab = await browser.tab()
        try:
            for unit in UNITS:
                await tab.open((course / "students" / f"unit-{unit.number}.html").as_uri())
                links = await tab.run("[...document.querySelectorAll('a[target]')].map((link) => link.href)")
                assert len(links) == len(LAB_LINK.findall(unit.read("unit")))
                for link in links:  # one after the other in one tab, as a student has them
                    await tab.open(link)
                    await tab.until("location.hash.startsWith('#v=') && document.querySelector('#inside .card')")
                    asked, shown = link.partition("#")[2], (await tab.run("location.hash"))[len("#v=1&") :]
                    assert read_link(shown) == read_link(asked)
                    assert set(re.findall(r"\b(?:step|at)=\w+", asked)) - {"at=0"} <= set(shown.split("&"))
                    assert await tab.text("#notice") == ""
            for page in ("students/unit-1", "students/contest", "lecturer/notes-2", "lecturer/notes-3"):
                await tab.open((course / f"{page}.html").as_uri(), 390, 844)
                await tab.run(f"{axe}; 0")
                assert await tab.run(complain) == []
                assert await tab.run("document.documentElement.scrollWidth") <= 390
        finally:
            await tab.close()
        assert tab.complaints == []

    browser = Browser(tmp_path)
    try:
        asyncio.run(visit(browser))
    finally:
        browser.close()
