"""The weights that rules report: they reproduce the aggregate, belong to the right peers, and change nothing."""

from __future__ import annotations

import numpy as np
import pytest

from simdfl.aggregation import Krum, Median, PreAggregated, RuleSession, make_rule, report_weights
from simdfl.aggregation.weights import Listener, Weights, listening
from simdfl.errors import UserError
from simdfl.scenario.sections import RuleConfig
from tests.aggregation.all_rules import NAMES, D, N, draw_rows, make, root_like

SILENT = {"mean_of_sent", "sign_sgd", "rlr"}
FROM_A_START = {"centered_clip_momentum", "sequential_clip"}
REPORTING = [name for name in NAMES if name not in SILENT]


def attacked(seed: int) -> np.ndarray:
    """Return rows of which two are equal and far away, and whose first coordinate is the same in all."""
    rows = draw_rows(seed)
    rows[[2, 7]] = -20 * rows[2]
    rows[:, 0] = 0.5
    return rows


def watched(rule, rows: dict[int, np.ndarray], n: int = N, **more) -> tuple[np.ndarray, Weights | None]:
    session, seen = RuleSession(rule, lambda step: b"s" * 32, (4, D - 4)), []
    session.watch = lambda step, weights: seen.append(weights)
    value = session.aggregate(0, rows, n, root_like(D), **more)
    [weights] = seen
    return value, weights


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("name", REPORTING)
def test_the_weighted_sum_of_the_rows_is_the_aggregate(name: str, seed: int) -> None:
    rows, rule = attacked(seed), make(name)
    if name == "lasa":
        rule = type(rule)(rule.rule, type(rule.context)(layers=(4, D - 4)))
    with listening(listener := Listener()):
        value = rule(rows)
    coefficients = np.broadcast_to(listener.heard.reshape(N, -1), (N, D))
    total = np.zeros(D)
    for peer in range(N):
        total += coefficients[peer] * rows[peer]
    if name in FROM_A_START:
        total += (1 - coefficients.sum(axis=0)) * np.median(rows, axis=0)
    np.testing.assert_allclose(value, total, atol=0.02 if name == "flame" else 2e-5)  # FLAME adds noise


def test_centered_clip_reports_on_many_rows_too() -> None:
    rows = draw_rows(1, n=300)
    value, weights = watched(make("centered_clip").rule, dict(enumerate(rows)), 300)
    np.testing.assert_allclose(value, weights.weight @ rows, atol=1e-4)


@pytest.mark.parametrize("name", NAMES)
def test_watching_changes_no_bit_and_absent_rows_shift_nobody(name: str) -> None:
    """Peer 1 is absent and peer 4 sends NaN; all others get what they get without these two."""
    rule, rows = make(name).rule, dict(enumerate(attacked(0)))
    del rows[1], rows[4]
    with_nan = rows | {4: np.full(D, np.nan, np.float32)}
    value, weights = watched(rule, with_nan)
    unwatched = RuleSession(rule, lambda step: b"s" * 32, (4, D - 4)).aggregate(0, with_nan, N, root_like(D))
    assert value.tobytes() == unwatched.tobytes()
    if name in SILENT:
        assert weights is None
        return
    assert weights.peers.tolist() == sorted(with_nan)
    assert (weights.weight[3], weights.dropped[3]) == (0, 1)
    _, alone = watched(rule, dict(enumerate(rows.values())), len(rows))
    np.testing.assert_allclose(np.delete(weights.weight, 3), alone.weight, atol=1e-6)


def test_a_trimmed_mean_drops_the_coordinates_that_it_trims() -> None:
    rows = draw_rows(3)
    _, weights = watched(make_rule("trimmed_mean", {}, N, 2), dict(enumerate(rows)))
    trimmed = np.zeros(N)
    for column in rows.T:
        order = np.argsort(column)
        trimmed[[*order[:2], *order[-2:]]] += 1 / D
    np.testing.assert_allclose(weights.dropped, trimmed)
    np.testing.assert_allclose(weights.weight, (1 - trimmed) / (N - 4))


def test_a_sample_of_coordinates_finds_an_attack_on_every_second_one() -> None:
    rows = draw_rows(4, d=40_000)
    rows[5, ::2] += 100
    _, weights = watched(make_rule("trimmed_mean", {}, N, 1), dict(enumerate(rows)))
    assert weights.dropped[5] == pytest.approx(0.5 + 0.5 * 2 / N, abs=0.05)


def test_a_cohorts_weights_name_its_peers() -> None:
    rows = {3: np.ones(D, np.float32), 8: np.full(D, 9, np.float32), 9: np.zeros(D, np.float32)}
    _, weights = watched(Median(), rows, cohort=[3, 5, 8, 9])
    assert dict(zip(weights.peers, weights.dropped)) == {3: 0, 8: 1, 9: 1}


def shortest(rows):
    best = np.linalg.norm(rows, axis=1).argmin()
    report_weights(np.arange(len(rows)) == best)
    return rows[best]


def halved(rows):
    report_weights(np.full(len(rows), 0.5))
    return rows / 2


def test_own_rules_and_pre_aggregators_report_on_the_rows_that_they_get() -> None:
    rows = {0: np.full(D, np.nan, np.float32), 2: np.ones(D, np.float32), 5: np.full(D, 3, np.float32)}
    for first, then, weight in ((shortest, None, 1.0), (halved, RuleConfig(name="krum"), 0.5)):
        _, weights = watched(make_rule(first, {}, N, 1, then), rows)
        assert dict(zip(weights.peers, weights.weight)) == {0: 0, 2: weight, 5: 0}


def test_a_shipped_rule_within_an_own_one_does_not_speak_for_it() -> None:
    class Opposite(Krum):
        def combine(self, rows):
            return -super().combine(rows)

    silent_first = make_rule(lambda rows: rows[::-1], {}, N, 1, RuleConfig(name="krum"))
    silent_then = PreAggregated(make("nnm+krum").rule.first, Opposite(1))
    for rule in (Opposite(1), make_rule(lambda rows: Median()(rows) + 1, {}, N, 1), silent_first, silent_then):
        assert watched(rule, dict(enumerate(draw_rows(0))))[1] is None


@pytest.mark.parametrize("then", [None, RuleConfig(name="mean")])
@pytest.mark.parametrize("reported", [[1.0, 0.0], [np.nan] * N, "all", 0.5, np.ones((N, 2, 2)), {0: 1.0}, []])
def test_a_wrong_report_is_refused(reported, then) -> None:
    def rule(rows):
        report_weights(reported)
        return rows if then else rows[0]

    with pytest.raises(UserError, match="report_weights"):
        watched(make_rule(rule, {}, N, 1, then), dict(enumerate(draw_rows(0))))
