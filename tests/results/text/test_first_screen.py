"""The short summary: it fits a screen, counts what it cuts, and its figures follow from the stored tables."""

from __future__ import annotations

import io
import re
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from matplotlib.figure import Figure
from rich.console import Console

from simdfl.results.folder import write_run
from simdfl.results.metrics.run_overhead import lead_sentence, until_target_sentence
from simdfl.results.notices import own_notices
from simdfl.results.report.run_pictures import draw_steps
from simdfl.results.storage.collecting import collect
from simdfl.results.storage.folder_reader import read_folder
from simdfl.results.text.attack_cost import attack_free_run
from simdfl.results.text.first_screen import height, print_run
from simdfl.results.text.headline import cost, finding
from simdfl.results.text.next_steps import after_run, anybody_can_recompute
from simdfl.results.text.opening_costs import opening_costs
from simdfl.results.text.run_sentences import leading, setting_sentence
from simdfl.results.text.run_sheets import outcome_sheet
from simdfl.results.text.sweep_screen import print_sweep
from simdfl.scenario import load
from simdfl.scenario.sections import RuleConfig
from simdfl.simulation import build
from simdfl.simulation.setups.registry import SETUPS
from simdfl.simulation.unused_settings import foreseen
from simdfl.support.formatting import format_duration
from tests.results.made_up_sweeps import sweep_of
from tests.results.recorded_run import small_run, small_tables
from tests.support.small_runs import ONE_VALIDATOR

TWIN = "unverified_honest_all_reduce"


def shown(tables, details=False, show=print_run):
    """Return what is printed, on one line, once it has been seen to fit."""
    screen = io.StringIO()
    show(Console(file=screen, width=80), tables, Path("runs/x"), details)
    lines = screen.getvalue().splitlines()
    assert details or (len(lines) <= 30 and max(map(len, lines)) <= 80)
    return " ".join(screen.getvalue().split())


def changed(tables, run="main", outcome="completed", **figures):
    """Return the tables with other figures of a run; a new one is a copy of the main run."""
    about = tables.provenance["runs"].get(run, tables.about("main"))
    runs = tables.provenance["runs"] | {run: about | {"outcome": outcome, "figures": about["figures"] | figures}}
    return replace(tables, provenance=tables.provenance | {"runs": runs})


def numbers(text):
    return [float(found.replace(",", "")) for found in re.findall(r"\d[\d,]*(?:\.\d+)?", text)]


def test_the_printed_costs_follow_from_the_stored_tables(tmp_path):
    loaded, results = small_run()
    results = {"main": results["verified_honest"]} | dict(list(results.items())[1:])  # it reaches the target
    folder = write_run(tmp_path / "run", loaded, results, collect(loaded, results, 1.0))
    steps, calls = (pd.read_parquet(folder / f"{name}.parquet").set_index("run") for name in ("steps", "calls"))
    target = steps.loc[TWIN, "loss"].dropna().iloc[1]

    def until_target(rows):
        curve = rows.dropna(subset="loss")[::-1]
        step, time_s = (np.interp(target, curve["loss"], curve[key]) for key in ("step", "finished_s"))
        return np.array([time_s, *(np.interp(step, rows["step"], rows[key]) for key in ("sent_bytes", "busy_s"))])

    time_s, sent, busy_s = ours = until_target(steps.loc["main"])
    ratios, fees = ours / until_target(steps.loc[TWIN]), sum(map(int, calls.loc["main", "fee_wei"])) / 1e18
    tables = read_folder(folder)
    expected = [target, time_s, ratios[0], sent / 1e3, ratios[1], 1e3 * busy_s, ratios[2], fees]
    assert numbers(cost(changed(tables, gradient_work_s=1.0))) == pytest.approx(expected, rel=5e-3)
    assert numbers(leading(tables)[0])[:3] == pytest.approx([target, *ratios[:2]], rel=5e-3)
    assert "estimated" not in str(
        [leading(tables), until_target_sentence(tables.overhead, tables.figures("main"))]
    )


def test_bytes_and_work_of_a_step_are_those_of_honest_peers():
    tables = small_tables()
    peers = tables.frames["peers"].query("not byzantine").set_index("run").drop(columns="offline_s")
    for name, columns in (("bytes_ratio", "^sent_"), ("work_ratio", "_s$")):
        totals = peers.filter(regex=columns).sum(axis="columns")
        in_a_step = {run: totals[run].mean() / len(tables.of(run, "steps")) for run in ("main", TWIN)}
        assert tables.overhead[name] == pytest.approx(in_a_step["main"] / in_a_step[TWIN])


def test_ratios_to_a_target_say_what_they_leave_out_only_if_the_twin_restarts():
    tables = read_folder(Path(__file__).parents[2] / "releases" / "29b95c51" / "run")
    about = tables.about("main")
    assert tables.overhead["fees_eth"] == int(about["figures"]["fees_wei"]) / 1e18 > 0
    for restarts in ({}, {"twin_restart_steps": 8}):
        overhead = tables.overhead | restarts
        for said in (lead_sentence(overhead, about, None), until_target_sentence(overhead, about["figures"])):
            assert ("restarting residuals and moments every 8 steps" in said) == bool(restarts)


def test_an_older_folder_says_that_it_estimates():
    tables = read_folder(Path(__file__).parents[2] / "releases" / "29b95c51" / "run")
    assert "estimated" in str(leading(tables))
    assert "estimated" in until_target_sentence(tables.overhead, tables.figures("main"))
    assert cost(tables) in shown(tables)


def test_the_finding_compares_with_the_baseline_under_the_same_attack():
    tables = small_tables()
    accuracies = [100 * tables.figures(run)["accuracy"] for run in ("main", "unverified_attacked")]
    assert numbers(finding(tables))[:2] == pytest.approx(accuracies, abs=0.05)
    assert [run for run in tables.runs if run in finding(tables)] == ["unverified_attacked"]
    assert "slashed" in finding(tables)
    assert "unverified_attacked" not in finding(changed(tables, "unverified_attacked", "aborted: diverged"))


def test_rows_and_notices_without_room_are_counted():
    tables = changed(small_tables(), notices=[f"remark {k} is about site:a:b [bold]." for k in range(20)])
    for k in range(30):
        tables = changed(tables, f"b{k}", "aborted: diverged" if k == 29 else "completed")
    text = shown(tables)
    assert all(words in text for words in ("of 34 rows", "b29 aborted: diverged"))
    assert text.count("site:a:b [bold]") + int(re.search(r"(\d+) more notices", text)[1]) == 20
    assert shown(tables, details=True).count("site:a:b [bold]") == 20


def test_privacy_keeps_its_terms():
    terms = {"epsilon": 2.5, "delta": 1e-5, "dp_unit": "sample", "dp_observer": "anybody", "noise_multiplier": 1}
    terms["harm_remains"] = None  # no protocol with differential privacy convicts anybody
    text = shown(changed(small_tables(), **terms, disclosed_share=0.421, disclosed_to_byzantine_share=0.1))
    assert all(words in text for words in ("ε = 2.5", "δ = 1e-05", "one sample", "anybody", "42.1 %"))


def test_a_run_that_aborts_before_its_first_step_says_why():
    tables = changed(small_tables().alone("main"), outcome="aborted: no quorum", steps=0, step_s=None)
    assert "no quorum" in shown(tables)


@pytest.mark.extended
@pytest.mark.parametrize("protocol", SETUPS)
def test_every_protocol_has_a_finding_and_a_cost(protocol):
    loaded = load("quick", ["protocol.steps=2"], protocol=protocol)
    result = build(loaded.scenario).run()
    tables = collect(loaded, {"main": result}, 1.0)
    assert numbers(finding(tables))[0] == pytest.approx(100 * result.accuracy, abs=0.051)
    assert numbers(cost(tables))
    assert all(part(tables) in shown(tables) for part in (finding, cost))


def test_a_large_sweep_fits_and_keeps_its_notice():
    tables = sweep_of(["k"], {(k,): {"accuracy": [k / 50, k / 49]} for k in range(40)})
    text = shown(replace(tables, runs=tables.runs.assign(notices="mind site:a:b")), show=print_sweep)
    assert all(words in text for words in ("of 40 rows", "mind site:a:b"))


def test_a_long_command_counts_as_the_lines_that_it_takes():
    assert height(["", "x" * 80, "x" * 81]) == 4


def tables_of(*changes):
    loaded = load("quick", [*ONE_VALIDATOR, *changes])
    return collect(loaded, {"main": build(loaded.scenario).run()}, 1.0)


@pytest.mark.extended
def test_crashes_are_named_and_not_blamed_on_the_learning_rate():
    text = shown(tables_of("protocol.steps=14", "faults=[{name: crash, count: 4, start_step: 2}]"))
    assert all(words in text for words in ("4 faulty (crash)", "4 were suspended", "12 of 14"))
    assert "learning rate" not in text


@pytest.mark.extended
def test_an_aborted_run_tells_its_whole_time_and_who_was_offline():
    tables = tables_of(f"peers.table={{peer: [0, 1, 2, 3], offline: {['77-9000'] * 4}}}")
    assert tables.about("main")["outcome"].startswith("aborted")
    assert numbers(cost(tables))[0] == pytest.approx(tables.figures("main")["simulated_s"] / 60, rel=5e-3)
    assert "4 were offline" in finding(tables)


def test_a_fine_is_no_removal_and_an_attacker_no_absent_honest_peer(monkeypatch):
    tables = small_tables()
    said, peers, removals = finding(tables), tables.rows("main", "peers"), tables.rows("main", "removals")
    honest = next(row["peer"] for row in peers if not row["byzantine"])
    rows = {
        "peers": [row | {"rests": 2} if row["byzantine"] else row for row in peers],
        "removals": [*removals, removals[0] | {"peer": honest, "kind": "fined"}],
    }
    rows["assurance"] = tables.rows("main", "assurance")
    monkeypatch.setattr(type(tables), "rows", lambda _, run, name: rows[name])
    assert finding(tables) == said


def with_settings(tables, run, settings, **setting):
    about = tables.about(run)
    about = about | {"in_effect": about["in_effect"] | settings, "setting": about["setting"] | setting}
    return replace(tables, provenance=tables.provenance | {"runs": tables.provenance["runs"] | {run: about}})


def test_a_small_job_gives_its_cost_as_seconds_added_to_a_step():
    tables = small_tables()
    step_s, twin_s = (tables.figures(run)["step_s"] for run in ("main", TWIN))
    assert numbers(cost(tables))[:2] == pytest.approx([step_s, step_s - twin_s], rel=5e-3)
    assert opening_costs(tables).rows[0][-1] == f"{step_s - twin_s:.3g} s more"
    assert "open_training" in cost(tables)


@pytest.mark.extended
def test_the_cost_of_an_attack_stands_apart_from_that_of_verification():
    job = [
        "peers.count=7",
        "contracts.assumed_byzantine=2",
        "protocol.steps=4",
        "learning.model={name: logistic}",
        "learning.nominal_parameters=2_500_000",  # so that all times are given in seconds
        "learning.nominal_flops=6.25e+10",
    ]
    loaded = load("open_training", [*job, "adversaries=[{name: withhold_part, count: 1}]"])
    scenarios = {"main": loaded.scenario} | {run: loaded.baselines[run] for run in ("unverified", "attack_free")}
    loaded = replace(loaded, baselines=dict(list(scenarios.items())[1:]))
    tables = collect(loaded, {run: build(scenario).run() for run, scenario in scenarios.items()}, 1.0)
    calm_s, twin_s = (tables.figures(run)["step_s"] for run in ("attack_free", "unverified"))
    expected = [calm_s, calm_s / twin_s, tables.figures("main")["step_s"]]
    assert numbers(cost(tables))[:3] == pytest.approx(expected, rel=5e-3)
    at_once = tables.overhead | {"target_accuracy": 0.01}
    said = cost(replace(tables, provenance=tables.provenance | {"overhead": at_once}))
    first_s = tables.frames["steps"].groupby("run")["finished_s"].first().map(format_duration)
    assert f"{first_s['main']} under attack, and {first_s['attack_free']} without" in said
    assert attack_free_run(with_settings(tables, "attack_free", {"protocol.validators": 1})) is None
    assert attack_free_run(changed(tables, "attack_free", "aborted: no quorum")) is None


def test_aggregator_and_routing_are_shown_where_they_are_not_the_default():
    tables = small_tables()
    assert not {"aggregator", "routing"} & set(outcome_sheet(tables).headings)
    assert "network.routing" in setting_sentence(tables)
    other = with_settings(tables, TWIN, {"network.routing": "overlay"}, rule="nnm", then=["krum"])
    assert "nnm + krum overlay" in shown(other)


@pytest.mark.parametrize("name", ["byzantine_30pct", "backdoor", "classroom_attack"])
def test_an_unprotected_baseline_takes_the_mean_whatever_its_scenario_does(name):
    rule = "protocol.rule={name: nnm, params: {f: 2}, then: {name: krum}}"
    assert load(name, [rule], protocol="parameter_server").baselines["unprotected"].protocol.rule == RuleConfig()


def test_only_a_baseline_that_asks_for_portable_arithmetic_hears_of_its_limit():
    demo = load("byzantine_30pct")
    twin = demo.baselines["unverified"]
    exact = load("byzantine_30pct", ["protocol.arithmetic.name=exact"]).scenario
    assert own_notices(twin, foreseen(twin), demo.scenario, []) == []
    assert [one.code for one in own_notices(twin, foreseen(twin), exact, [])] == ["unportable_rule"]


@pytest.mark.parametrize(
    "obstacle",
    [
        {},
        {"protocol.arithmetic.name": "exact"},
        {"protocol.arithmetic.name": "tolerant"},
        {"learning.model.name": "mine:net"},
        {"learning.privacy.data": "private"},
    ],
)
def test_level_0_is_suggested_only_where_the_folder_cannot_be_recomputed(tmp_path, obstacle):
    (tmp_path / "manifest.json").touch()
    tables = with_settings(small_tables(), "main", {"protocol.arithmetic.name": "portable"} | obstacle)
    level = re.search(r"--level (\d)", after_run(tmp_path, tables)[-1])
    assert (level and level[1]) == (None if set(obstacle.values()) <= {"exact"} else "0")
    assert anybody_can_recompute(tables) == (not obstacle)


def test_a_curve_is_level_from_its_last_evaluation_until_the_attack():
    tables = with_settings(small_tables(), "main", {}, attacks=[{"name": "ipm", "peers": 3, "start_step": 4}])
    axes = Figure().subplots()
    draw_steps(axes, tables, "loss")
    calm = axes.lines[tables.runs.index("verified_honest")]  # a rollback adds an evaluation
    before, just_before = np.interp([2.01, 3.99], *calm.get_path().vertices.T)
    assert before == just_before
