"""The summary: the main facts, nothing cut off, also in a narrow terminal; the same tables in a notebook."""

from __future__ import annotations

import io
import re
from dataclasses import replace
from typing import Any

import html5lib
import pyarrow as pa
import pytest
from rich.console import Console

from simdfl.results.sheet import Sheet
from simdfl.results.storage.collecting import collect, setting_of
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.guarantee import guarantee_sentence
from simdfl.results.text.run_sentences import overhead_sentence, sentences, setting_sentence
from simdfl.results.text.run_sheets import cost_sheet, outcome_sheet, summary_sheets
from simdfl.results.text.summary import (
    MOST_ROWS,
    print_sheet,
    print_summary,
    shortened,
    summary_html,
    summary_text,
)
from simdfl.scenario import load, loads
from simdfl.simulation import build
from tests.results.recorded_run import TEXT, last_step, small_run, small_tables


def text_of(tables: RunTables, width: int = 110) -> str:
    buffer = io.StringIO()
    print_summary(Console(file=buffer, width=width, no_color=True), tables)
    return buffer.getvalue()


def with_figures(run: str, **figures: Any) -> RunTables:
    """Return the small run's tables with other figures for one of its runs."""
    tables = small_tables()
    about = tables.about(run)
    runs = tables.provenance["runs"] | {run: about | {"figures": about["figures"] | figures}}
    return replace(tables, provenance=tables.provenance | {"runs": runs})


def cells(sheet: Sheet, column: str) -> dict[str, str]:
    """Return a column of a table by its first."""
    place = sheet.headings.index(column)
    return {row[0]: row[place] for row in sheet.rows}


@pytest.mark.parametrize("assumed", [2, 3])
def test_a_run_says_if_it_has_more_liars_than_its_job_withstands(assumed: int) -> None:
    loaded = loads(TEXT, "small", [f"contracts.assumed_byzantine={assumed}", "protocol.steps=1"])
    said = guarantee_sentence(collect(loaded, {"main": build(loaded.scenario).run()}, 1.0))
    assert ("has 3 Byzantine peers" in said) == (assumed < 3)


@pytest.mark.parametrize("start_step", [2, 3])
def test_a_run_says_who_has_left_and_whether_an_attack_comes_too_late(start_step: int) -> None:
    liar = f"adversaries=[{{name: withhold_reveal, count: 1, start_step: {start_step}}}]"
    changes = [liar, "membership=[{leave_step: 1}]", "protocol.steps=3", "contracts.deposit_wei=12.3e24"]
    changes.append("protocol.verification=sampled")  # the stake is told beside the odds of a validator
    loaded = loads(TEXT, "small", changes)
    said = " ".join(sentences(collect(loaded, {"main": build(loaded.scenario).run()}, 1.0)))
    assert "1 peer chose to leave" in said
    assert "stake of 12300000 ETH" in said
    assert ("no effect in a run of 3 steps" in said) == (start_step == 3)


@pytest.mark.parametrize(
    ("changes", "named"),
    [
        ([], []),
        (["protocol.name=all_reduce"], ["mean"]),
        (
            [
                "protocol.name=parameter_server",
                "protocol.rule={name: arc, then: {name: nnm, then: {name: krum}}}",
            ],
            ["arc", "nnm", "krum"],
        ),
    ],
)
def test_a_run_names_its_aggregators_if_its_protocol_uses_them(changes: list[str], named: list[str]) -> None:
    loaded = load("quick", [*changes, "protocol.steps=1"])
    said = setting_sentence(collect(loaded, {"main": build(loaded.scenario).run()}, 1.0))
    assert re.findall(r"\b(mean|arc|nnm|krum)\b", said) == named


def test_main_facts_are_told() -> None:
    text = summary_text(small_tables())
    main = small_run()[1]["main"]
    first = text.strip().splitlines()[0]
    assert first == "small: 6 steps, 10 peers, 3 of them Byzantine (sign_flip from step 0), seed 4; completed"
    assert f"Trace digest {main.trace_digest}" in text
    assert main.blocks[-1].hash.hex() in text


def test_every_run_is_told_with_its_attack_and_accuracy() -> None:
    sheet = outcome_sheet(small_tables())
    results = small_run()[1]
    assert cells(sheet, "final accuracy") == {
        name: f"{100 * result.accuracy:.1f} %" for name, result in results.items()
    }
    assert cells(sheet, "attack") == {
        "main": "sign_flip",
        "verified_honest": "none",
        "unverified_attacked": "sign_flip",
        "unverified_honest_all_reduce": "none",
    }
    banned = {row["peer"] for row in results["main"].removals if row["kind"] == "banned"}
    assert banned, "the attack must be caught for this test to say anything"
    assert cells(sheet, "Byzantine removed")["main"] == f"{len(banned)} of 3"


def test_the_lowest_accuracy_leaves_out_the_start() -> None:
    tables = small_tables()
    rows = tables.tables["steps"].to_pylist()
    steps = [row | {"accuracy": 0.9 - 0.01 * row["step"] if row["step"] else 0.1} for row in rows]
    sheet = outcome_sheet(replace(tables, tables=tables.tables | {"steps": pa.Table.from_pylist(steps)}))
    lowest = cells(sheet, "lowest accuracy")
    assert lowest.pop("main") == f"{90 - last_step():.1f} %"
    assert set(lowest.values()) == {"85.0 %"}


def test_columns_that_say_nothing_are_left_out() -> None:
    headings = outcome_sheet(small_tables()).headings
    assert "attack success" not in headings
    assert "outcome" not in headings
    assert cells(outcome_sheet(with_figures("main", attack_success=0.25)), "attack success")["main"] == "25.0 %"


def test_an_aborted_run_says_so_as_it_is() -> None:
    tables = small_tables()
    about = tables.about("main") | {"outcome": "aborted: lost [/x]"}
    aborted = replace(
        tables, provenance=tables.provenance | {"runs": tables.provenance["runs"] | {"main": about}}
    )
    assert "aborted: lost [/x]" in text_of(aborted)
    assert cells(outcome_sheet(aborted), "outcome")["main"] == "aborted: lost [/x]"
    assert "Warning: lanes [/bold] and [red]" in text_of(
        with_figures("main", notices=["lanes [/bold] and [red]"])
    )


def test_every_removal_is_told_with_its_loss() -> None:
    text = " ".join(summary_text(small_tables()).split())
    for row in small_run()[1]["main"].removals:
        assert row["reason"] in text
    assert "0 honest peers were banned, and 0 ejected." in text
    assert "32 ETH" in text


@pytest.mark.parametrize("width", [80, 120])
def test_words_and_numbers_stay_whole(width: int) -> None:
    text = text_of(small_tables(), width)
    assert "…" not in text
    assert max(map(len, text.splitlines())) <= width
    words = text.split()
    for result in small_run()[1].values():
        assert f"{result.summary['step_s']:.3f}" in words
        assert f"{result.summary['gas']:,.0f}" in words
        assert result.protocol in words


def test_a_table_that_is_too_wide_breaks_its_first_names_and_no_numbers() -> None:
    row = "a_long_name_of_a_run", "168 s", "Byzantine", "wrong gradient"
    sheet = Sheet("removed", "Removed", ("run", "time", "side", "reason"), [row], (False, True, False, False), "")
    console = Console(file=io.StringIO(), width=38)
    print_sheet(console, sheet)
    assert all(whole in console.file.getvalue() for whole in ("168 s", "Byzantine", "gradient"))


def test_the_parts_of_a_step_s_time_add_up_to_it() -> None:
    rows = {name.strip(): values for name, *values in cost_sheet(small_tables()).rows}
    parts = ("computing", "sending and receiving", "waiting for blocks", "other waiting")
    for place in range(4):
        whole, *shares = (float(rows[name][place].removesuffix(" s")) for name in ("time of a step", *parts))
        assert sum(shares) == pytest.approx(whole, abs=0.002)


def test_a_notebook_shows_the_tables_of_the_terminal() -> None:
    tables = small_tables()
    cell = html5lib.parse(summary_html(tables), namespaceHTMLElements=False)
    shown = [
        [[cell.text or "" for cell in row] for row in table.findall("tbody/tr")] for table in cell.iter("table")
    ]
    assert shown == [[list(row) for row in sheet.rows] for sheet in summary_sheets(tables)]
    told = " ".join(summary_text(tables, 10_000).split())
    for paragraph in cell.iter("p"):
        assert " ".join("".join(paragraph.itertext()).split()) in told


def test_what_users_name_is_escaped_in_a_notebook() -> None:
    assert "&lt;script&gt;" in summary_html(with_figures("main", notices=["<script>"]))


def test_long_tables_are_cut_and_say_so() -> None:
    rows = [(str(place),) for place in range(MOST_ROWS + 1)]
    sheet = Sheet("x", "X", ("peer",), rows, (True,), "All of them.")
    assert shortened(replace(sheet, rows=rows[1:])).rows == rows[1:]
    assert len(shortened(sheet).rows) == MOST_ROWS
    assert shortened(sheet).note == f"The first {MOST_ROWS} of {MOST_ROWS + 1} rows. All of them."


def test_overhead_compares_the_main_run_with_its_twin_only() -> None:
    tables = small_tables()
    ours, twin = (tables.figures(run) for run in ("main", "unverified_honest_all_reduce"))
    assert f"{ours['step_s'] - twin['step_s']:.2f} s longer" in overhead_sentence(tables)
    far = loads(TEXT.replace("all_reduce, adversaries", "all_reduce, network.latency_ms: 5000, adversaries"), "x")
    assert overhead_sentence(collect(far, small_run()[1], 1.0)) == ""
    assert overhead_sentence(tables.alone("main")) == ""


def test_forks_and_raised_bids_have_rows_where_there_are_any() -> None:
    assert "reorganisations" not in summary_text(small_tables())
    rows = {name: values for name, *values in cost_sheet(with_figures("main", stale_blocks=1045)).rows}
    assert rows["stale blocks, whole run"] == ["1,045", "0", "0", "0"]
    assert "fee bumps, whole run" not in rows


def test_the_setting_names_every_attack_and_when_it_begins() -> None:
    setting = setting_of(load("byzantine_30pct").scenario)
    assert setting["attacks"] == [{"name": "sign_flip", "peers": 6, "start_step": 20}]
    assert (setting["peers"], setting["steps"], setting["chain"]) == (20, 120, "app_chain")
    own = loads('{name: x, peers: {count: 9}, adversaries: [{name: "mine:Opposite", count: 2}]}').scenario
    assert [attack["name"] for attack in setting_of(own)["attacks"]] == ["Opposite"]


@pytest.mark.parametrize(("steps", "rests"), [(2, 1), (16, 2)])
def test_a_run_says_who_had_to_rest(steps: int, rests: int) -> None:
    late = "adversaries=[{name: delayer, count: 1, params: {delay_s: 50}}]"
    loaded = loads(
        TEXT, "small", [late, "contracts.absence=penalise", "contracts.commit_s=60", f"protocol.steps={steps}"]
    )
    tables = collect(loaded, {"main": build(loaded.scenario).run()}, 1.0)
    said = " ".join(sentences(tables))
    assert [(row["byzantine"], row["rests"]) for row in tables.rows("main", "peers") if row["rests"]] == [
        (True, rests)
    ]
    assert "0 honest and 1 Byzantine peers were suspended" in said
    assert ("2 times" in said) == (rests == 2)
