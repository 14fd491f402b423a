"""The answers of a sweep are true of its tables, and the same in its report, its summary and in Python."""

import html
import io
from itertools import product
from math import nan
from pathlib import Path

import pytest
from rich.console import Console

from simdfl.results.report.write import render_sweep
from simdfl.results.study import Study
from simdfl.results.text.sweep_findings import answers
from simdfl.results.text.sweep_screen import print_sweep
from tests.results.made_up_sweeps import answer_on, picture_of, sweep_of

LATENCY = ["network.latency_ms"]
HIGH, LOW = {"accuracy": [0.9, 0.91, 0.92]}, {"accuracy": [0.5, 0.51, 0.52]}


def said(points, twins=None, keys=LATENCY):
    return " ".join(Study(sweep_of(keys, points, twins)).findings)


def test_a_clear_effect_has_its_values_and_settings():
    text = said({(10,): HIGH, (200,): LOW})
    assert "51 % at 200 ms against 91 % at 10 ms" in text
    assert "unclear" not in text


@pytest.mark.parametrize(("first", "second"), [([0.5, 0.9, 0.7], [0.95, 0.6, 0.8]), ([0.1], [0.9])])
def test_a_failed_test_says_unclear(first, second):
    text = said({(10,): {"accuracy": first}, (200,): {"accuracy": second}})
    assert "unclear" in text
    assert ("one seed" in text) == (len(first) == 1)


def test_the_widest_clear_effect_leads_and_an_idle_axis_has_no_row():
    points = {
        (paint, block_s, ms): {"step_s": [block_s + ms + seed / 10 for seed in range(3)]}
        for paint in ("green", "blue")
        for block_s in (2, 4)
        for ms in (1, 30)
    }
    answer = answers(sweep_of(["variants.paint", "chain.block_time_s", *LATENCY], points))[1]
    assert "with block time 2 s, the time of a step is 32.1 s at 30 ms against 3.1 s at 1 ms" in answer.sentence
    assert [row[0][1] for row in answer.table] == [
        "effect of",
        "latency",
        "block time",
        "range of",
        "time of a step, s",
    ]
    assert answer.remarks[0] == "The time of a step moves less with block time."
    assert "paint" in answer.remarks[-1]


def test_an_axis_is_idle_only_if_it_is_for_every_protocol():
    points = {("P", 10): HIGH, ("P", 200): HIGH, ("Q", 10): HIGH, ("Q", 200): LOW}
    answer = answer_on(sweep_of(["protocol.name", *LATENCY], points), "good")
    assert "for Q, the accuracy is 51 %" in answer.remarks[0]
    assert [text for _, text, _ in answer.table[1]] == ["latency", "under 1 point", "−40 points"]
    assert not any("Changing latency" in remark for remark in answer.remarks)


def test_overhead_is_the_ratio_to_the_twin_and_counts_all_bytes():
    mine = {"step_s": [6.0, 12.0], "gradient_bytes": [900.0] * 2, "assurance_bytes": [50.0] * 2}
    theirs = {"step_s": [2.0, 4.0], "gradient_bytes": [100.0] * 2, "assurance_bytes": [0.0] * 2}
    overhead = answer_on(sweep_of(LATENCY, {(10,): mine}, {(10,): theirs}), "overhead")
    assert "3 times the twin's" in overhead.sentence
    assert [row[1][1] for row in overhead.table[1:]] == ["3", "9.5"]
    assert "times the twin" not in said({(10,): mine})
    assert "times the twin" not in said({(10,): mine}, {(10,): theirs | {"outcome": ["aborted"] * 2}})


def test_a_named_twin_is_compared_and_not_pooled():
    text = said({(10,): HIGH, (200,): LOW}, {(10,): HIGH, (200,): HIGH})
    assert "for main, the accuracy is 51 %" in text
    assert "With latency 200 ms, the accuracy is 51 % for main against 91 % for plain" in text


def test_a_named_twin_is_no_second_seed():
    points = {(10,): {"accuracy": [0.9]}, (200,): {"accuracy": [0.5]}}
    assert "one seed" in said(points, twins=points)


def test_a_target_without_a_twin_has_its_time_in_the_findings_and_the_terminal():
    reached = {"target_reached": [1.0] * 3, "target_accuracy": [0.5] * 3, "target_loss": [float("nan")] * 3}
    points = {(10,): reached | {"target_s": [41.0] * 3}, (200,): reached | {"target_s": [97.0] * 3}}
    assert "97 s at 200 ms against 41 s at 10 ms" in said(points)
    screen = io.StringIO()
    print_sweep(Console(file=screen, width=80), sweep_of(LATENCY, points), Path("s"))
    assert "97 ± 0" in screen.getvalue()
    with_twin = {key: own | {"time_to_target_ratio": [2.0] * 3} for key, own in points.items()}
    assert "97 s" not in said(with_twin)


def test_a_long_condition_keeps_its_value():
    rate = "learning.optimiser.learning_rate"
    points = {("base", "base"): HIGH, (f"{rate} 0.001", rate): LOW}
    assert "0.001" in said(points, keys=["condition", "factor"])


def test_a_line_whose_name_begins_with_an_underscore_is_in_the_legend():
    points = {(name, ms): HIGH for name in ("_mine", "theirs") for ms in (10, 200)}
    [legend] = picture_of(sweep_of(["protocol.name", *LATENCY], points), "accuracy").figure.legends
    assert [text.get_text() for text in legend.texts] == ["_mine", "theirs"]


def test_skipped_updates_stand_beside_the_time_of_a_step():
    steady = {"step_s": [5.0], "skipped_steps": [0], "update_s": [5.0]}
    skipping = {"step_s": [5.0], "skipped_steps": [3], "update_s": [20.0]}
    assert "skipped" not in said({(10,): steady, (200,): steady})
    text = said({(10,): steady, (200,): skipping})
    assert "1 of 2 runs skipped" in text
    assert "20 s" in text


def test_runs_that_did_not_complete_are_named_and_count_nowhere():
    points = {(10,): {"accuracy": [0.9, 0.1], "outcome": ["completed", "aborted"]}, (200,): {"accuracy": [0.9]}}
    completion, quality, _ = answers(sweep_of(LATENCY, points))
    assert completion.sheet.rows == [("aborted", "1 of 3", "latency 10 ms", "diverged")]
    assert "is 90 %" in quality.sentence
    assert len(answers(sweep_of(LATENCY, {(10,): {"accuracy": [0.1], "outcome": ["failed"]}}))) == 1


def test_failures_are_told_by_what_their_settings_share():
    points = {
        (ms, n): {"outcome": ["aborted" if ms > 10 or n == 6 else "completed"]}
        for ms in (10, 200)
        for n in (4, 5, 6)
    }
    [row] = answers(sweep_of([*LATENCY, "peers.count"], points))[0].sheet.rows
    assert row[1:3] == ("4 of 6", "latency 200 ms; peers 6")


def test_removals_are_counted_by_protocol_and_include_honest_peers_of_aborted_runs():
    kept = {"byzantine": [2, 2], "byzantine_removed": [0, 0], "honest_banned": [0, 0], "honest_unseated": [0, 0]}
    harsh = kept | {"byzantine_removed": [2, 1], "honest_unseated": [0, 3], "outcome": ["completed", "aborted"]}
    completion = answer_on(sweep_of(["protocol.name"], {("P",): harsh, ("Q",): kept}), "complete")
    assert "P 2 of 2; Q 0 of 4" in completion.remarks[0]
    assert completion.sheet.rows[-1][:3] == ("P", "removed honest peers", "1 of 2")


def test_page_and_terminal_have_the_findings_in_which_names_are_text():
    points = {("<b>x",): LOW | {"step_s": [9, 9, 9]}, ("c",): HIGH | {"step_s": [1, 1, 1]}}
    tables, screen = sweep_of(["k"], points), io.StringIO()
    page = render_sweep(tables, [])
    assert "<b>x" not in page
    assert "<script" not in page
    print_sweep(Console(file=screen, width=80), tables, Path("s"))
    study = Study(tables)
    for text in (html.unescape(page), screen.getvalue(), repr(study)):
        assert all(sentence in " ".join(text.split()) for sentence in study.findings)


def test_the_first_sentence_compares_the_methods_even_if_a_condition_matters_more():
    middle = {"accuracy": [0.8, 0.81, 0.82]}
    points = {("P", 10): HIGH, ("Q", 10): middle, ("P", 200): LOW, ("Q", 200): LOW}
    findings = Study(sweep_of(["protocol.name", *LATENCY], points)).findings
    assert findings[0] == (
        "With latency 10 ms, the accuracy is 81 % for Q against 91 % for P; this difference is clear. "
        "But with latency 200 ms, it is 51 % for Q against 51 % for P."
    )


def test_methods_that_are_alike_are_said_to_be():
    points = {(name, ms): own for name in "PQ" for ms, own in ((10, HIGH), (200, LOW))}
    assert "P and Q differ by under 1 point" in Study(sweep_of(["protocol.name", *LATENCY], points)).findings[0]


def test_many_methods_are_ranked_and_one_that_beats_the_best_elsewhere_is_named():
    means = {("P", 10): 0.9, ("Q", 10): 0.8, ("R", 10): 0.1, ("P", 200): 0.4, ("Q", 200): 0.7, ("R", 200): 0.3}
    points = {at: {"accuracy": [mean] * 3} for at, mean in means.items()}
    first = Study(sweep_of(["protocol.name", *LATENCY], points)).findings[0]
    assert "With latency 10 ms, the accuracy is 90 % for P, 80 % for Q and 10 % for R;" in first
    assert "with latency 200 ms, the order reverses: 70 % for Q against 40 % for P." in first


def test_settings_that_act_only_together_are_both_named_with_their_own_times():
    points = {
        (up, down): {"step_s": [6 if up == down == 100 else 42] * 3} for up in (5, 100) for down in (5, 100)
    }
    text = said(points, keys=["network.uplink_mbps", "network.downlink_mbps"])
    for other in ("uplink", "downlink"):
        assert f"with {other} 100 Mbit/s, the time of a step is 42 s at 5 Mbit/s against 6 s at 100" in text
        assert f"But with {other} 5 Mbit/s, it is 42 s at 5 Mbit/s against 42 s at 100 Mbit/s." in text


def test_a_factor_is_the_ratio_of_the_two_means():
    """The seeds' own factors have the geometric mean 2.5."""
    points = {(10,): {"step_s": [1.0] * 9 + [31.0]}, (200,): {"step_s": [2.7] * 9 + [45.7]}}
    answer = answer_on(sweep_of(LATENCY, points), "step")
    assert "7 s at 200 ms against 4 s at 10 ms" in answer.sentence
    assert answer.table[1][1][1] == "× 1.75"


@pytest.mark.parametrize(("own_s", "is_the_twin"), [(30.0, True), (90.0, False)])
def test_a_ratio_that_moves_with_the_twin_alone_says_so(own_s, is_the_twin):
    points = {
        (10,): {"step_s": [own_s] * 3, "step_ratio": [3] * 3},
        (200,): {"step_s": [30] * 3, "step_ratio": [1] * 3},
    }
    answer = answer_on(sweep_of(LATENCY, points), "overhead")
    assert ("from the twin: the run's own time of a step is 30 s against 30 s" in answer.sentence) == is_the_twin
    assert ("from the twin" in answer.table[1][1][2]) == is_the_twin


@pytest.mark.parametrize("column", ["applied_updates", "expected_byzantine"])
def test_methods_that_meet_unequal_terms_are_named(column):
    def text(of_q):
        return said(
            {("P",): HIGH | {column: [4] * 3}, ("Q",): LOW | {column: [of_q] * 3}}, keys=["protocol.name"]
        )

    assert ": 4 for P; 2 for Q." in text(2)
    assert "not compared" not in text(4)


def test_differing_guarantees_are_named_with_their_settings_and_a_point_has_its_weakest():
    sure, mixed = ({"guarantee": ["certain", kind, "certain"]} for kind in ("certain", "probabilistic"))
    points = {(10,): HIGH | sure, (200,): HIGH | mixed}
    assert "probabilistic in 1 (latency 200 ms)" in said(points)
    assert list(Study(sweep_of(LATENCY, points)).points["guarantee"]) == ["certain", "probabilistic"]
    twins = dict.fromkeys(points, HIGH | {"guarantee": ["none"] * 3})
    assert "guarantee" not in said(dict.fromkeys(points, HIGH | sure), twins)


def test_a_gap_that_may_be_luck_asks_for_more_seeds():
    seeds = [[0.1, 0.1, 0.1], [0.9, 0.9, 0.9], [0.9, 0.1, 0.9], [0.1, 0.9, 0.9]]
    assert "needs more seeds" in said({(ms,): {"accuracy": own} for ms, own in enumerate(seeds)})


def of_methods(seeds, column="accuracy"):
    return said({(name,): {column: own} for name, own in zip("PQR", seeds)}, keys=["protocol.name"])


@pytest.mark.parametrize(
    ("of_q", "verdict"), [([0.8] * 3, "clear"), ([0.9] * 3, "under 1 point"), ([0.95, 0.7, 0.9], "unclear")]
)
def test_the_best_method_is_judged_against_the_runner_up(of_q, verdict):
    text = of_methods([[0.9] * 3, of_q, [0.3] * 3])
    assert f"the gap between P and Q is {verdict}, and that between P and R is clear." in text
    assert "between R and Q is clear," in of_methods([[9.0] * 3, [2.0] * 3, [1.0] * 3], "step_s")


def test_an_exception_labels_its_values_and_names_its_figure_after_another():
    ratios = {("P", 10): 1, ("Q", 10): 2, ("R", 10): 6, ("P", 200): 1, ("Q", 200): 1.1, ("R", 200): 1.2}
    points = {at: {"step_s": [30] * 3, "step_ratio": [ratio] * 3} for at, ratio in ratios.items()}
    assert answer_on(sweep_of(["protocol.name", *LATENCY], points), "overhead").sentence.endswith(
        "30 s. But with latency 200 ms, the time of a step is 1.2 times the twin's for R against 1 times for P."
    )


def test_means_over_different_seeds_say_so_and_claim_no_gap_that_the_common_ones_lack():
    text = of_methods([[0.9, 0.91, 0.3, 0.3], [0.8, 0.81, nan, nan]])
    assert "is unclear. These means cover different seeds; on their common ones, P does better than Q." in text
    assert "P and Q differ by under 1 point wherever" in of_methods([[0.9, 0.91, 0.3], [0.9, 0.91, nan]])
    assert "different seeds" not in of_methods([[0.9, 0.91, nan], [0.5, 0.51, nan]])


def test_unclear_conditions_are_named_beside_a_clear_one():
    tossed = {
        (0, 0): [0.9, 0.9, 0.9],
        (1, 0): [0.58, 0.13, 0.46],
        (0, 1): [0.9, 0.9, 0.6],
        (1, 1): [0.58, 0.13, 0.46],
    }
    points = {
        (*at, c): {"accuracy": [one - 0.05 * c for one in own]} for at, own in tossed.items() for c in (0, 1)
    }
    text = said(points, keys=["a", "b", "c"])
    assert "comes from c:" in text
    assert "The effect of a is large on every seed, but needs more seeds" in text
    assert "It is unclear whether the accuracy moves with b." in text


@pytest.mark.parametrize(
    ("last", "tied", "moves"), [(2, "a, b, c and d", "also moves"), (1.5, "a, b and c", "moves less")]
)
def test_conditions_that_tie_are_not_ranked(last, tied, moves):
    points = {at: {"step_s": [2 ** sum(at[:3]) * last ** at[3]] * 3} for at in product((0, 1), repeat=4)}
    text = said(points, keys=list("abcd"))
    assert f"The conditions {tied} tie for the largest clear effect." in text
    assert f"The time of a step {moves} with d." in text
