"""The matrix: which attack concerns which protocol, its setting, and that finished cells are kept."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace

import pandas as pd
import pytest
import spying

from adversaries import ADVERSARIES, FAULTS
from simdfl.cli import main
from simdfl.execution import jobs
from simdfl.plugins.protocols import SHIPPED
from simdfl.protocols import PROTOCOLS
from simdfl.scenario import load, loads
from simdfl.simulation import build
from simdfl.simulation.effects import concerns
from simdfl.studies.cells import SETTINGS
from simdfl.studies.matrix import Row, all_cells, compare, describe, make_cell, run_matrix, without_attack
from simdfl.studies.matrix_page import COLUMNS, draw, frame_of, markdown, write_csv
from tests.support import nodes

BASE = Path(__file__).parents[2] / "scenarios" / "matrix.yaml"
SHORT = """
name: short
peers: {count: 8}
protocol: {steps: 6}
topology: {name: complete}
beacon: {group: ideal}
learning: {dataset: {name: synthetic, params: {n_train: 200, n_test: 50, dim: 4, n_classes: 2}},
  model: {name: logistic}, batch_size: 4, evaluate_every: 6}
"""


@pytest.mark.parametrize("name", [*ADVERSARIES, *FAULTS])
def test_every_attack_and_fault_concerns_a_protocol(name: str) -> None:
    assert concerns(name)


def test_settings_name_registered_attacks() -> None:
    assert set(SETTINGS) <= set(ADVERSARIES)


def test_an_attack_on_gradients_concerns_all_and_one_on_the_beacon_only_where_there_is_one() -> None:
    assert concerns("sign_flip") == PROTOCOLS
    assert concerns("withhold_reveal") == ("verified", "btard")
    assert "parameter_server" not in concerns("withhold_part")


@pytest.mark.parametrize(
    ("name", "protocols"),
    [
        ("dissensus", {"gossip_sgd", "async_gossip", "gradient_tracking"}),
        ("equivocate", {"btard"}),
        ("withhold_report", {"btard"}),
        ("aggregation_shift", {"btard", "all_reduce"}),
        ("withhold_part", {"verified", "btard", "all_reduce", "gossip_sgd", "async_gossip", "gradient_tracking"}),
        ("false_elimination", {"verified", "btard"}),
        ("refuse_to_show", {"verified"}),
        ("reentry", {"verified"}),
        ("block_spam", {"verified"}),
        ("crash", set(PROTOCOLS)),
        ("colluding_validator", {"verified", "btard", "committee"}),
        ("bad_share", {"verified"}),
        ("bias_beacon", {"verified", "btard"}),
        ("false_anchor", {"verified"}),
        ("early_decryption", {"verified"}),
    ],
)
def test_an_attack_concerns_who_asks_for_all_its_lies(name: str, protocols: set[str]) -> None:
    assert set(concerns(name)) == protocols


@pytest.mark.parametrize("name", SETTINGS)
def test_every_setting_is_one_that_its_protocols_accept(name: str) -> None:
    for protocol in concerns(name):
        assert build(load(BASE, make_cell(name, protocol).overrides).scenario).peers


TRUST = {"learns_secrets", "learns_key", "shared_notes", "accomplices"}
"""What a coalition knows is no lie."""


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_no_running_protocol_asks_for_a_decision_that_the_table_denies(protocol: str) -> None:
    spying.ASKED.clear()
    spied = SHORT + "contracts: {deal_s: 26}\nadversaries: [{name: 'spying:Spy', count: 1}]\n"
    result = build(loads(spied, "spied", [f"protocol.name={protocol}"]).scenario).run()
    assert result.completed
    assert {"gradient", "slowness"} <= spying.ASKED
    traits = SHIPPED[protocol]
    denied = spying.ASKED - TRUST - traits.decisions
    if traits.is_checked:  # only these may ask for a decision that no protocol lists
        denied &= set().union(*(other.decisions for other in SHIPPED.values()))
    assert denied == set()


def test_twin_has_the_setting_and_no_attack() -> None:
    cell = make_cell("lazy_validator", "verified")
    assert without_attack(cell).overrides == ("protocol.name=verified", "protocol.canary_permille=300")
    assert any(o.startswith("adversaries=") and "lazy_validator" in o for o in cell.overrides)


def test_twins_are_run_once_and_first() -> None:
    cells = all_cells(["sign_flip", "ipm"], ["all_reduce"])
    assert [cell.attack for cell in cells] == ["none", "sign_flip", "ipm"]


def test_loss_is_taken_against_the_twin_with_the_same_setting() -> None:
    def row(attack: str, setting: str, accuracy: float) -> Row:
        return {"attack": attack, "protocol": "p", "setting": setting, "accuracy": accuracy, "step_s": 1.0}

    rows = compare([row("none", "", 0.9), row("none", "x=1", 0.5), row("a", "", 0.6), row("b", "x=1", 0.5)])
    assert [round(r["accuracy_loss"], 9) for r in rows] == [0, 0, 0.3, 0]


def test_finished_cells_are_kept_and_the_same_command_gives_the_same_page(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "base.yaml"
    path.write_text(SHORT, encoding="utf-8")
    cells = all_cells(["sign_flip"], ["all_reduce"])
    first = run_matrix(cells, path, 1, tmp_path, workers=1)
    assert [row["liars"] for row in first] == [0, 3]
    monkeypatch.setattr(jobs, "_bar", None)  # whoever ran something again would find out
    second = run_matrix(cells, path, 1, tmp_path, workers=1)
    assert json.dumps(first) == json.dumps(second)
    page = markdown(frame_of(second), "command")
    assert "| `sign_flip` | 0 of 3 |" in page
    write_csv(frame_of(second).assign(caught_by="=1+1"), tmp_path / "matrix.csv")
    table = pd.read_csv(tmp_path / "matrix.csv")
    assert list(table["accuracy"]) == pytest.approx([row["accuracy"] for row in second], rel=1e-3)
    assert set(table["caught_by"]) == {"'=1+1"}


@pytest.mark.extended
def test_a_cell_whose_attack_never_acted_is_marked_and_shows_no_result(tmp_path, monkeypatch) -> None:
    path = tmp_path / "base.yaml"
    path.write_text(SHORT, encoding="utf-8")
    cells = all_cells(["front_running_proposer", "zero"], ["committee"])  # which has no fraud proofs to copy
    frame = frame_of(run_matrix(cells, path, 1, tmp_path, workers=1))
    assert list(frame["acted"]) == [None, False, True]
    assert "| `front_running_proposer` | never acted | – | – | – | – | – | – | – |" in markdown(frame, "command")
    assert "| never acted |" not in markdown(frame.drop(columns="acted"), "of an earlier release")
    drawn = []
    monkeypatch.setattr(
        "seaborn.heatmap", lambda lost, annot, **more: drawn.extend(zip(annot["committee"], lost["committee"]))
    )
    draw(frame.assign(accuracy_loss=0.5), tmp_path / "matrix.png")
    assert drawn == [("never acted", 0), ("0/3", 50)]


@pytest.mark.slow
def test_an_attack_that_needs_luck_gets_a_seed_with_which_it_acts_and_so_does_its_comparison(tmp_path) -> None:
    rows = run_matrix(all_cells(["colluding_validator"], ["verified", "btard"]), BASE, 1, tmp_path, workers=1)
    attacked = [row for row in rows if row["attack"] != "none"]
    assert [row["acted"] for row in attacked] == [True, True]
    assert any(row["setting"].startswith("seed=") for row in attacked)
    for row in attacked:
        calm = build(load(BASE, [f"protocol.name={row['protocol']}", "seed=1", *row["setting"].split()]).scenario)
        assert row["accuracy_loss"] == calm.run().accuracy - row["accuracy"]


@pytest.mark.parametrize("seeds", [(1, 3), (3, 1), (4,)])
def test_kept_rows_of_other_seeds_are_compared_with_their_own_run_without_attack(seeds, tmp_path, monkeypatch):
    """The attack acts only with the seed 3, and changes nothing; the accuracy tells the seed."""

    def run_cell(job):
        cell, scenario = job
        row = {"attack": cell.attack, "protocol": cell.protocol, "acted": scenario.seed == 3, "step_s": 1.0}
        return row | {"accuracy": scenario.seed / 100}

    monkeypatch.setattr("simdfl.studies.matrix.run_cell", run_cell)
    monkeypatch.setattr(jobs, "is_owned_here", lambda: True)  # so that no worker is started
    for seed in seeds:
        first, *_, row = run_matrix(all_cells(["colluding_validator"], ["verified"]), BASE, seed, tmp_path)
        assert (first["attack"], first["setting"]) == ("none", "")
        expected = {1: (True, "seed=3", 0.03), 3: (True, "", 0.03), 4: (False, "", 0.04)}[seed]
        assert (row["acted"], row["setting"], row["accuracy"], row["accuracy_loss"]) == (*expected, 0)


@pytest.mark.extended
def test_the_attackers_of_the_base_scenario_are_in_no_cell(tmp_path) -> None:
    """They would spoil the run without attack, and their acts would count as those of a fault."""
    plain, attacked = tmp_path / "plain.yaml", tmp_path / "attacked.yaml"
    plain.write_text(SHORT, encoding="utf-8")
    attacked.write_text(SHORT + "adversaries: [{name: sign_flip, count: 2}]", encoding="utf-8")
    cells = all_cells(["zero", "crash"], ["parameter_server"])
    rows = [run_matrix(cells, path, 1, tmp_path / path.stem, workers=1) for path in (plain, attacked)]
    assert json.dumps(rows[0]) == json.dumps(rows[1])


def test_a_cell_is_judged_by_its_own_attack_and_not_by_the_one_beside_it() -> None:
    known = {"peers": [], "removals": [], "outcome": "completed", "accuracy": 0.9, "attack_success": None}
    result = SimpleNamespace(summary={"step_s": 1.0, "acts": [{"steps": 0}, {"steps": 5}]}, **known)
    assert describe(make_cell("withhold_vote", "verified"), result)["acted"] is False


def test_the_manual_s_table_has_the_columns_that_the_command_writes() -> None:
    kept = pd.read_csv(BASE.parents[1] / "docs" / "figures" / "matrix.csv")
    assert list(kept) == list(COLUMNS)
    assert not kept.query("protocol == 'verified'")["honest_banned"].any()
    assert kept.query("attack != 'none'")["acted"].notna().all()
    assert kept.query("attack == 'colluding_validator'")["acted"].all()


def test_unknown_attack_is_one_sentence(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    assert main(["matrix", str(BASE), "--attacks", "sign_flipp", "--out", str(tmp_path / "out")]) == 2
    assert "sign_flip" in capsys.readouterr().err
    assert not (tmp_path / "out").exists()


@pytest.mark.parametrize(("steps", "removed"), [(2, 0), (5, 1)])
def test_a_fined_peer_counts_as_removed_only_once_it_is_banned(steps, removed):
    attack = {"adversaries": [{"name": "nan", "peers": [1]}], "protocol.validators": 3, "protocol.steps": steps}
    result = nodes.run("committee", attack)
    assert result.removals
    assert describe(all_cells(["nan"], ["committee"])[-1], result)["removed"] == removed


def test_a_final_success_of_zero_is_reported_as_zero():
    steps = [{"attack_success": 0.49}, {"attack_success": 0.0}]
    known = {"peers": [], "removals": [], "outcome": "completed", "accuracy": 0.9}
    summary = {"step_s": 1.0, "acts": [{"steps": 1}]}
    result = SimpleNamespace(steps=steps, attack_success=0.0, summary=summary, **known)
    assert describe(make_cell("backdoor", "parameter_server"), result)["attack_success"] == 0.0
