"""The four views: what they hold equals the tables of the same run, made without any observer."""

from __future__ import annotations

import json
import sys
from collections import Counter
from functools import cache
from math import prod
from typing import Any, get_args

import numpy as np
import pytest

from simdfl.lab.export import views_of, views_of_lesson
from simdfl.lab.lessons import BACKDOOR
from simdfl.lab.partition import FIRST_STEP, partitioned
from simdfl.lab.settings import Settings, Turn
from simdfl.lab.views import CONTROLS, VIEWS, compute_view, in_view, variations
from simdfl.lab.views.aggregation import compare
from simdfl.lab.views.shares import miniature
from simdfl.lab.views.small_group import smallest_group
from simdfl.lab.workers import tell_run
from simdfl.protocols.verified.beacon.foresight import Foresight
from simdfl.scenario.twin import unverified_twin
from simdfl.simulation import RunResult, build
from tests.support.draws import search

SMALL = Settings(peers=6, steps=4, defence="check", turns=(Turn(peer=2, step=1, becomes="keeps"),), loss=2)
extended = pytest.mark.extended


@cache
def shown(view: str, settings: Settings = SMALL) -> dict[str, Any]:
    return json.loads(json.dumps(compute_view(in_view(settings, view)), allow_nan=False))


@cache
def run_of(settings: Settings = SMALL) -> RunResult:
    return build(partitioned(settings.scenario(), settings.partition)).run()


def logged(run: RunResult, name: str) -> list[dict[str, Any]]:
    return [event.fields for block in run.blocks for event in block.events if event.name == name]


@extended
@pytest.mark.parametrize("draw", ["skip", "paid"])
def test_a_flag_names_the_withholder_and_the_draw_that_it_foresaw(draw: str, monkeypatch) -> None:
    foreseen, pairs = {}, Foresight.pairs

    def note(self, withholding=()):
        foreseen[self._output] = pairs(self)
        return pairs(self, withholding)

    monkeypatch.setattr(Foresight, "pairs", note)
    view = compute_view(Settings(view="contracts", defence="check", liars=2, send="dice", draw=draw))
    flagged = [
        (step["number"], one)
        for step in view["steps"]
        for one in step["transactions"]
        if "Skipped" in one["unusual"]
    ]
    assert flagged
    for step, one in flagged:
        [(validator, suspect)] = foreseen[step + 1]
        assert one["draws"]["revealed"] == f"{validator} checks {suspect}" != one["draws"]["withheld"]
        assert view["byzantine"][int(one["findings"][0].split()[1])] == 0


# ---- secret sharing


@pytest.mark.parametrize("n, threshold", [(4, 2), (8, 3), (8, 4), (16, 3)])
def test_no_worked_column_discloses_the_secret(n: int, threshold: int) -> None:
    group = smallest_group(n)
    for seed in range(20):
        dealing = miniature(group, n, threshold, range(n, 0, -1), bytes([seed]))
        assert dealing["secret"] not in [helper["share"] for helper in dealing["helping"]]
        for proof, worked in (
            (dealing["honest"], dealing["worked"]),
            (dealing["wrong"], dealing["wrong"]["place"]),
        ):
            assert proof["response"][-1]
            for x in (0, worked):
                assert proof["responses"][x] != proof["challenge"] * dealing["shares"][x] % group.order


@pytest.mark.parametrize("n, threshold", [(3, 2), (8, 3), (9, 2), (10, 2), (10, 4), (11, 2), (16, 4)])
@pytest.mark.parametrize("seed", range(4))
def test_a_dealing_can_be_checked_by_hand(n: int, threshold: int, seed: int) -> None:
    group = smallest_group(n)
    p, q, dealing = group.modulus, group.order, miniature(group, n, threshold, range(n, 0, -1), bytes([seed]))
    honest, wrong, bases = dealing["honest"], dealing["wrong"], dealing["bases"]

    def values(coefficients: list[int]) -> list[int]:
        return [sum(a * x**k for k, a in enumerate(coefficients)) % q for x in range(n + 1)]

    def powers(exponents: list[int]) -> list[int]:
        return [base**exponent % p for base, exponent in zip(bases, exponents, strict=True)]

    shares = values(dealing["polynomial"])
    assert (dealing["shares"], len(dealing["polynomial"])) == (shares, threshold)
    assert bases == [2, *(3**key % p for key in dealing["keys"][1:])]
    assert honest["published"] == powers(shares)
    assert wrong["published"] == powers(
        [wrong["share"] if x == wrong["place"] else s for x, s in enumerate(shares)]
    )
    for proof, failing in ((honest, []), (wrong, [wrong["place"]])):
        e = proof["challenge"]
        assert proof["announced"] == powers(values(proof["nonce"]))
        assert proof["response"] == [(r + e * a) % q for r, a in zip(proof["nonce"], dealing["polynomial"])]
        assert (proof["responses"], proof["left"]) == (values(proof["response"]), powers(proof["responses"]))
        assert proof["right"] == [a * y**e % p for a, y in zip(proof["announced"], proof["published"])]
        assert [x for x in range(n + 1) if proof["left"][x] != proof["right"][x]] == failing
        assert proof["is_valid"] == (not failing)
    for one in dealing["helping"]:
        assert one["share"] == honest["published"][one["x"]] ** one["inverse"] % p == 3 ** shares[one["x"]] % p
        assert one["power"] == one["share"] ** one["weight"] % p
    assert len(dealing["helping"]) == threshold
    product = prod(one["power"] for one in dealing["helping"]) % p
    assert product == dealing["reconstructed"] == dealing["secret"] == 3 ** shares[0] % p


@extended
def test_who_deals_withholds_and_helps_is_the_runs() -> None:
    settings = SMALL.model_copy(update={"turns": (Turn(peer=0, step=1, becomes="keeps"),), "liars": 0})
    run, steps = run_of(settings), shown("shares", settings)["steps"]
    assert [step["output"] for step in steps] == [fields["value"].hex()[:8] for fields in logged(run, "Output")]
    [silent] = [step for step in steps if step["withheld"]]
    [removal] = [row for row in run.removals if row["reason"] == "withheld its secret"]
    assert (silent["number"], silent["dealer"]) == (removal["step"], removal["peer"])
    assert len(silent["helpers"]) == silent["threshold"] == run.terms.threshold(SMALL.peers)
    helping = {silent["receivers"][one["x"] - 1] for one in silent["dealings"]["3"]["helping"]}
    assert helping < set(silent["helpers"])


# ---- contracts


@extended
def test_transactions_are_those_of_the_table_of_calls() -> None:
    run = run_of()
    transactions = [one for step in shown("contracts")["steps"] for one in step["transactions"]]
    for row in run.calls:
        alike = [
            one
            for one in transactions
            if (one["contract"], one["function"]) == (row["contract"], row["function"])
        ]
        totals = len(alike), sum(one["gas"] for one in alike), sum(bool(one["reverted"]) for one in alike)
        assert totals == (row["calls"], row["gas"], row["failed"])
    assert [name for one in transactions for name, _ in one["events"]] == [
        event.name for block in run.blocks for event in block.events
    ]
    for step in shown("contracts")["steps"]:
        commits = [dict(one["arguments"]) for one in step["transactions"] if one["function"] == "commit"]
        assert {arguments["step"] for arguments in commits} <= {str(step["number"])}


@extended
def test_storage_before_a_transaction_is_what_the_last_one_left() -> None:
    view, run = shown("contracts"), run_of()
    held = {(slot, name): value for slot, name, value in view["deployed"]}
    for one in (one for step in view["steps"] for one in step["transactions"]):
        assert not (one["reverted"] and one["changes"])
        for slot, name, before, after in one["changes"]:
            assert before != after
            assert before == held.get((slot, name), before) or slot == "treasury.pot"  # in wei, where it must be
            held[slot, name] = after
        if one["function"] == "register":
            assert held["treasury.deposits", f"deposits[{one['sender']}]"] == "32 ETH"
    assert held["ledger.clock", "clock.phase"] == "DONE"
    for fields in logged(run, "Output"):
        assert held["beacon.outputs", f"outputs[{fields['output']}]"] == f"0x{fields['value'].hex()[:8]}…"
    assert held["beacon.receivers", "receivers[0]"] == "{0–5}"


@extended
def test_the_source_is_that_of_the_function_that_ran() -> None:
    def transactions(view):
        return [one for step in view["steps"] for one in step["transactions"]]

    tracer = sys.gettrace()
    view = search(
        lambda seed: shown("contracts", SMALL.model_copy(update={"seed": seed})),
        lambda view: any(one["reverted"] for one in transactions(view)),
    )
    assert sys.gettrace() is tracer
    for one in transactions(view):
        path = [(view["sources"][number], lines, raised) for number, lines, raised in view["paths"][one["path"]]]
        assert f"def {one['function']}(" in path[0][0]["text"]
        ran = "".join(
            source["text"].splitlines()[line - source["first"]] for source, lines, _ in path for line in lines
        )
        assert all(f'"{name}"' in ran for name, _ in one["events"])
        failed = [source["text"].splitlines()[raised - source["first"]] for source, _, raised in path if raised]
        assert [one["reverted"] in line for line in failed] == [True] * bool(one["reverted"])


# ---- network


def sent_bytes(steps: list[dict[str, Any]]) -> Counter[str]:
    total = Counter[str]()
    for kind in (kind for step in steps for kind in step["kinds"].values()):
        total[kind["traffic"]] += kind["bytes"]
    return total


@extended
@pytest.mark.parametrize("defence", ["check", "gossip"])
def test_time_and_bytes_are_those_of_the_tables(defence: str) -> None:
    settings = SMALL.model_copy(update={"defence": defence, "topology": "ring"})
    view, run = shown("network", settings), run_of(settings)
    twin = build(unverified_twin(settings.scenario())).run()
    assert twin.terms is None
    for steps, result in ((view["steps"], run), (view["twin"]["steps"], twin)):
        assert sent_bytes(steps) == Counter({row["traffic"]: row["sent_bytes"] for row in result.traffic})
        copies = [copy for step in steps for kind in step["kinds"].values() for copy in kind["copies"]]
        assert len(copies) == result.summary["transmissions"]
        assert 0 < sum(is_resent for *_, is_resent in copies) < len(copies) / 2
        finished = [step for step in steps if step["is_finished"]]
        ends_s = [step["start_s"] + step["took_s"] for step in finished]
        assert ends_s == pytest.approx([row["finished_s"] for row in result.steps])
        assert np.mean([step["took_s"] for step in finished[1:]]) == pytest.approx(result.summary["step_s"])
    assert [link[:2] for link in view["links"]] == [[row["peer"], row["neighbour"]] for row in run.topology]
    assert len(view["links"]) == settings.peers


@extended
@pytest.mark.parametrize("change", [{"latency": 1500}, {"bandwidth": 1}, {"loss": 10}])
def test_a_worse_network_slows_both_runs(change: dict[str, int]) -> None:
    def flights_s(settings: Settings) -> list[float]:
        view = shown("network", settings)
        kinds = view["steps"][1]["kinds"]["GRADIENT"], view["twin"]["steps"][0]["kinds"]["PART"]
        return [sum(flight for *_, flight, _ in kind["copies"]) for kind in kinds]

    usual = Settings(peers=6, steps=1, liars=0)
    assert np.all(np.array(flights_s(usual.model_copy(update=change))) > 1.2 * np.array(flights_s(usual)))


@extended
def test_a_partition_holds_up_the_same_step_of_both_runs() -> None:
    view = shown("network", Settings(peers=6, steps=4, liars=0, partition=10, loss=2))
    for steps in (view["steps"], view["twin"]["steps"]):
        [slow] = [step for step in steps if step["is_finished"] and step["took_s"] > 9]
        assert slow["number"] == FIRST_STEP
        assert slow["partition"] == [{"from_s": pytest.approx(0), "for_s": 10, "sides": [[0, 1, 2], [3, 4, 5]]}]


# ---- aggregation


@extended
def test_the_centre_of_the_plane_is_what_the_run_has_applied() -> None:
    settings = SMALL.model_copy(update={"radius": 1})
    run, view = run_of(settings), shown("aggregation", settings)
    table = {(row["step"], row["peer"]): row["relative_length"] for row in run.gradients}
    applied = [np.linalg.norm(np.frombuffer(aggregate, "<f4")) for aggregate in run.publication.aggregates]
    assert [step["aggregates"]["clip"]["length"] for step in view["steps"]] == pytest.approx(applied, rel=1e-3)
    for step, row in zip(view["steps"], run.steps, strict=True):
        assert step["accuracy"] == row["accuracy"]
        usual = np.median([one["length"] for one in step["updates"]])
        for one in step["updates"]:
            assert one["relative_length"] == table[step["number"], one["peer"]]
            assert one["length"] / usual == pytest.approx(one["relative_length"], rel=2e-3)
    liars = [row["peer"] for row in run.peers if not row["role"].startswith("honest")]
    assert [one["peer"] for one in view["steps"][0]["updates"] if not one["is_honest"]] == liars
    assert view["byzantine"][2] == 1  # from its turn on


@extended
@pytest.mark.parametrize("liars", [1, 2, 3])
def test_quiet_liars_are_off_the_honest_mean_and_inside_the_crowd(liars: int) -> None:
    [step] = shown("aggregation", Settings(steps=1, liars=liars, send="hidden"))["steps"]
    honest, quiet = ([one["error"] for one in step["updates"] if one["is_honest"] == it] for it in (True, False))
    assert 0.1 * min(honest) < min(quiet) <= max(quiet) < min(honest)


def test_the_plane_keeps_distances_from_the_centre_and_points_with_the_honest() -> None:
    updates = np.float32([[2, 1, 0], [2, -1, 0], [2, 0, 0.1], [2.5, 0, 1], [-30, 0, 0]])
    told = compare(updates, np.array([True] * 4 + [False]), 2.0)
    goal, (*honest, liar) = updates[:4].mean(axis=0), told["updates"]
    for name, value in (("mean", updates.mean(axis=0)), ("median", [2, 0, 0]), ("krum", updates[2])):
        assert told["aggregates"][name]["error"] == pytest.approx(np.linalg.norm(value - goal), rel=1e-3)
    assert told["krum"] == {"f": 1, "neighbours": 2, "chosen": 2}
    assert honest[2]["score"] == pytest.approx(2.02)
    centre = np.average(updates, axis=0, weights=[one["factor"] for one in told["updates"]])  # the fixed point
    distances = np.linalg.norm(updates - centre, axis=1)
    assert [one["distance"] for one in told["updates"]] == pytest.approx(distances, rel=2e-3)
    assert [one["factor"] for one in honest] == [1] * 4
    assert liar["factor"] == pytest.approx(2 / distances[-1], rel=2e-3)
    assert np.cos(liar["angle"]) < -0.9
    assert np.sin(honest[0]["angle"]) * np.sin(honest[1]["angle"]) < 0


# ---- all of them


def test_every_view_is_a_setting_and_every_option_a_valid_value() -> None:
    assert get_args(Settings.model_fields["view"].annotation) == ("run", *VIEWS)
    for key, control in CONTROLS.items():
        for value in control.options:
            Settings.model_validate({key: value}).scenario()


def test_variations_differ_in_one_control_and_keep_what_the_view_needs() -> None:
    for name, view in VIEWS.items():
        first, *others = variations(in_view(Settings(peers=5), name))
        changed = [[key for key, value in other if value != getattr(first, key)] for other in others]
        assert {key for [key] in changed} == set(view.controls)
        assert all(in_view(other, name) == other for other in others)
    assert {settings.view for settings in views_of(Settings())} == set(VIEWS)


@pytest.mark.parametrize("defence", ["clip", "check", "all", "undo"])
def test_every_view_keeps_a_defence_that_has_a_chain(defence: str) -> None:
    assert {in_view(Settings(defence=defence), view).defence for view in VIEWS} == {defence}


def test_the_export_of_a_lesson_has_every_view_of_every_defence_to_try() -> None:
    wanted = {in_view(BACKDOOR.model_copy(update={"defence": "undo"}), view) for view in VIEWS}
    assert wanted <= set(views_of_lesson(7))


@extended
def test_the_views_show_a_rollback_in_the_step_in_which_the_run_has_it() -> None:
    settings = Settings(peers=5, steps=5, liars=0, defence="undo", turns=(Turn(peer=2, step=1, becomes="lies"),))
    [(step, target)] = [
        (row["step"], row["rolled_back_to"])
        for row in run_of(settings).steps
        if row["rolled_back_to"] is not None
    ]
    flagged = [
        (each["number"], text)
        for each in shown("contracts", settings)["steps"]
        for transaction in each["transactions"]
        for text in transaction["findings"]
        if "roll back" in text
    ]
    assert flagged == [(step, f"Peers roll back to the start of step {target}")]
    assert shown("aggregation", settings)["steps"][step]["back_to"] == target == 1


def test_a_view_of_a_run_that_has_nothing_for_it_is_refused() -> None:
    told: list[bytes] = []
    tell_run(Settings(view="contracts"), told.append)
    assert "defence=check" in json.loads(told[0])["sorry"]
