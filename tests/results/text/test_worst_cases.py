"""A sweep of defences and attacks shows each defence at its worst, in its summary and in its report."""

import io
import random
from itertools import product
from pathlib import Path
from statistics import mean

import pytest
from rich.console import Console

from simdfl.results.report.write import render_sweep
from simdfl.results.sweeps.sweep_setup import SETUP, setup_of
from simdfl.results.text.sweep_findings import answers
from simdfl.results.text.sweep_screen import print_sweep
from simdfl.results.text.worst_cases import worst_sheets
from simdfl.scenario.sweeps.points import load_plan
from tests.results.made_up_sweeps import sweep_of

KEYS = ["protocol.rule", "adversaries"]
ATTACKS = ["none", "alie", "backdoor", "neurotoxin"]


def drawn_points(*axes):
    """Return three seeds of each combination; the last axis has the attacks."""
    rng = random.Random(1)
    return {
        point: {
            "accuracy": [rng.random() for _ in range(3)],
            "attack_success": [rng.random() if point[-1] in ATTACKS[2:] else None for _ in range(3)],
            "byzantine": [0 if point[-1] == "none" else 2] * 3,
        }
        for point in product(*axes)
    }


def test_the_table_agrees_with_a_plain_loop():
    axes = [8, 16], ["mean", "krum", "median"]
    points = drawn_points(*axes, ATTACKS)
    expected = []
    for peers, rule in product(*axes):
        calm = mean(points[peers, rule, "none"]["accuracy"])
        row = [str(peers), rule, f"{100 * calm:.1f} %"]
        for worst, column, attacks in (min, "accuracy", ATTACKS), (max, "attack_success", ATTACKS[2:]):
            value, attack = worst((mean(points[peers, rule, one][column]), one) for one in attacks)
            row += [f"{100 * value:.1f} %", attack]
        expected.append(tuple(row))
    [sheet] = worst_sheets(sweep_of(["peers.count", *KEYS], points))
    assert sheet.rows == expected


def test_an_attack_that_ends_all_runs_is_the_worst_and_lacking_seeds_are_marked():
    points = drawn_points(["mean", "krum"], ATTACKS)
    points["mean", "alie"]["outcome"] = ["aborted"] * 3
    points["krum", "alie"] |= {"outcome": ["aborted", "completed", "completed"], "accuracy": [0.9, 0.01, 0.03]}
    [sheet] = worst_sheets(sweep_of(KEYS, points))
    assert [row[2:4] for row in sheet.rows] == [("failed", "alie"), ("2.0 %*", "alie")]


def test_one_attack_has_no_worst_case():
    assert not worst_sheets(sweep_of(KEYS, drawn_points(["mean", "krum"], ATTACKS[:2])))


@pytest.mark.parametrize("more, tables", [("", 1), (", peers.count: 12", 0)])
def test_variants_are_attacks_if_they_change_only_adversaries(tmp_path, more, tables):
    (tmp_path / "s.yaml").write_text(
        "name: s\nbase: {name: b}\nvariants:\n  ours: {a: {}, b: {protocol.name: all_reduce}}\n"
        f"  theirs: {{none: {{}}, alie: {{adversaries: [{{name: alie, count: 2}}]{more}}}}}\n"
    )
    found = sweep_of(["variants.ours", "variants.theirs"], drawn_points("ab", ATTACKS))
    found.runs.attrs[SETUP] = setup_of(load_plan(tmp_path / "s.yaml"))
    assert len(worst_sheets(found)) == tables


def test_the_summary_of_many_points_has_a_row_for_every_defence():
    tables = sweep_of(KEYS, drawn_points([f"rule{index}" for index in range(9)], ATTACKS))
    screen = io.StringIO()
    print_sweep(Console(file=screen, width=80), tables, Path("sweeps/s"))
    lines = {" ".join(line.split()) for line in screen.getvalue().splitlines()}
    assert {" ".join(row) for row in worst_sheets(tables)[0].rows} <= lines


def test_backdoors_are_compared_within_each_defence():
    points = drawn_points(["mean", "krum"], ATTACKS)
    for point, success in zip(product(["mean", "krum"], ATTACKS[2:]), (0.9, 0.1, 0.2, 0.4)):
        points[point]["attack_success"] = [success] * 3
    [answer] = [one for one in answers(sweep_of(KEYS, points)) if one.column == "attack_success"]
    assert [text for _, text, _ in answer.table[-1][1:]] == ["10 to 90", "20 to 40"]
    assert answer.design.conditions[0].levels == ATTACKS[2:]


def test_the_report_has_the_table():
    tables = sweep_of(KEYS, drawn_points(["mean", "krum"], ATTACKS))
    assert worst_sheets(tables)[0].title in render_sweep(tables, [])
