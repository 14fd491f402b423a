"""A run's report opens with the answer, the picture and one table of costs, and says each of these once."""

import re
from html import unescape

import pytest

from simdfl.results.report.run_pictures import learning_picture
from simdfl.results.report.write import render_run
from simdfl.results.text.opening_costs import opening_costs
from simdfl.support.formatting import format_duration
from simdfl.units import format_bytes
from tests.results.recorded_run import small_tables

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
    sent = peers.filter(regex="^sent_").sum(axis="columns") / tables.figures("main")["steps"]
    for heading, run in (("main", "main"), ("verified_honest", "verified_honest"), ("twin", TWIN)):
        step_s = tables.of(run, "steps")["finished_s"].diff().mean()
        assert cells["time of a step"][heading] == format_duration(step_s)
        assert cells["an honest peer sends in a step"][heading] == format_bytes(sent[run].mean())


def test_no_sentence_repeats_a_cost_and_the_rest_stands_under_headings(tables):
    page = render_run(tables, [])
    opening = page[page.index("<header>") : page.index("<nav")]
    assert opening.count("<table") == 1
    assert "<p>" not in opening.partition('id="findings"')[2]
    prose = words(" ".join(re.findall(r"<(?:p|li)>.*?</(?:p|li)>", page)))
    sheet = opening_costs(tables)
    for cost in (
        sheet.rows[0][-1].removesuffix(" more"),
        sheet.rows[1][-1].removesuffix(" ×"),
        sheet.rows[-1][1],
    ):
        assert cost not in prose
    assert all(str(notice) in words(page) for notice in tables.notices)


@pytest.mark.extended
def test_text_and_legend_say_twin_and_the_first_mention_explains_it(tables):
    [legend] = learning_picture(tables).figure.legends
    names = [text.get_text() for text in legend.texts]
    assert "twin" in names
    assert TWIN not in names
    text = words(render_run(tables, []).partition("<body>")[2])
    assert text.index("twin") == text.index("twin is the same training")
