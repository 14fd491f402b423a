"""A run's report has one table of costs, shows its notices, and has one word for the twin."""

import io
import re
from dataclasses import replace
from html import unescape

import pytest
from rich.console import Console

from simdfl.results.replay.source import Recorded
from simdfl.results.replay.write import find_beside
from simdfl.results.report.run_pictures import learning_picture
from simdfl.results.report.write import render_run
from simdfl.results.text.first_screen import WHY_AUDIT, print_run
from simdfl.results.text.opening_costs import opening_costs
from simdfl.results.text.twin_words import with_labels
from simdfl.support.formatting import format_duration
from simdfl.units import format_bytes
from tests.results.recorded_run import small_tables, write_small

TWIN = "unverified_honest_all_reduce"


def words(html):
    return " ".join(unescape(re.sub(r"<[^>]*>", " ", html)).split())


@pytest.fixture(scope="module")
def tables():
    return small_tables()


def test_the_costs_are_those_of_the_runs(tables):
    sheet = opening_costs(tables)
    cells = {row[0]: dict(zip(sheet.headings, row)) for row in sheet.rows}
    peers = tables.frames["peers"].query("not byzantine").set_index("run")
    sent = peers.filter(regex="^sent_").sum(axis="columns")
    for heading, run in (("main", "main"), ("verified_honest", "verified_honest"), ("twin", TWIN)):
        step_s = tables.of(run, "steps")["finished_s"].diff().mean()
        assert cells["time of a step"][heading] == format_duration(step_s)
        assert cells["an honest peer sends in a step"][heading] == format_bytes(
            sent[run].mean() / len(tables.of(run, "steps"))
        )


def test_notices_are_not_folded_away(tables):
    about = tables.about("main")
    about = about | {"figures": about["figures"] | {"notices": ["a <b>remark"]}}
    page = render_run(
        replace(tables, provenance=tables.provenance | {"runs": {"main": about}, "overhead": {}}), []
    )
    assert "a <b>remark" in words(page.partition("<details")[0])


@pytest.mark.extended
def test_text_and_legend_say_twin_and_the_first_mention_explains_it(tables):
    [legend] = learning_picture(tables).figure.legends
    names = [text.get_text() for text in legend.texts]
    assert "twin" in names
    assert TWIN not in names
    text = words(render_run(tables, []).partition("<body>")[2])
    assert text.index("twin") == text.index("twin is the same training")


def test_the_twins_own_name_stands_only_in_its_definition(tables):
    text = render_run(tables, []).partition("<main>")[2]
    assert TWIN not in text
    assert f"{100 * tables.figures(TWIN)['accuracy']:.1f}" in words(
        re.search("(?s)>twin</th>\\s*<td.*?</tr>", text)[0]
    )
    stored = [row | {"run": "twin"} for row in tables.rows(TWIN, "steps")]
    assert with_labels(tables).rows("twin", "steps") == stored != []


def test_the_summary_and_the_replay_know_the_twin_by_that_name(tables, tmp_path):
    screen = io.StringIO()
    print_run(Console(file=screen, width=120), tables, tmp_path)
    assert TWIN not in screen.getvalue()
    assert any(line.startswith("twin ") for line in screen.getvalue().splitlines())
    folder = write_small(tmp_path / "run")
    assert find_beside(Recorded(tables, "", folder), folder, "twin").run == TWIN


@pytest.mark.parametrize(
    ("kept", "has_record", "is_said"), [(0, True, True), (0, False, False), (1, True, False)]
)
def test_the_summary_says_why_to_audit_a_clean_model(kept, has_record, is_said, tmp_path):
    tables = small_tables().alone("verified_honest")
    about = tables.about(tables.main)
    about = about | {"figures": about["figures"] | {"invalid_gradients_kept": kept}}
    tables = replace(tables, provenance=tables.provenance | {"runs": {tables.main: about}})
    if has_record:
        (tmp_path / "manifest.json").touch()
    screen = io.StringIO()
    print_run(Console(file=screen, width=120), tables, tmp_path)
    assert (WHY_AUDIT in screen.getvalue()) == is_said
