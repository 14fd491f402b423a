"""A notice keeps its code and key wherever it goes, stays a text, and is grouped by them in a sweep's summary."""

from __future__ import annotations

import ast
import json
import pickle
from pathlib import Path

import pytest
import yaml

import simdfl
from simdfl.execution.sweep import failure
from simdfl.notices import CODES, EXPLODED_UNDER_ATTACK, INPUT_NOTE, Notice, pack_codes
from simdfl.results.notices import shown_notices, sweep_notices
from simdfl.results.storage.folder_reader import read_folder
from simdfl.results.sweeps.sweep_tables import collect_sweep, write_sweep
from simdfl.scenario.from_python import plan_given
from simdfl.scenario.inert_keys import inert_notices

WITH_BASELINE = {"beacon": {"group": "ideal"}, "baselines": {"plain": {"protocol": "all_reduce"}}}


def late(count, key="contracts.reveal_s"):
    return Notice(f"{count} were late for {key}.", "late", key)


def kept(notices):
    result = failure("verified", "") | {"notices": notices}
    return json.loads(json.dumps(result | {CODES: pack_codes(notices)}))


def sweep_with(*notices):
    plan = plan_given({}, {"name": "x", "grid": {"protocol.steps": list(range(1, len(notices) + 1))}})
    return collect_sweep(plan, {run.key: kept(said) for run, said in zip(plan.runs, notices)})


def test_a_notice_reaches_another_process_whole():
    copy = pickle.loads(pickle.dumps(late(1)))
    assert (copy, copy.code, copy.key) == (late(1), "late", "contracts.reveal_s")


@pytest.mark.parametrize("write", [json.dumps, yaml.safe_dump, yaml.dump, repr])
def test_a_notice_is_written_as_its_text(write):
    assert write([late(1)]) == write([str(late(1))])


def test_a_stored_sweep_shows_one_example_for_each_code_and_key_and_loses_none(tmp_path):
    write_sweep(
        tmp_path, sweep_with([late(1), late(2)], [late(2), late(4), late(5)], [late(3, "contracts.vote_s")], [])
    )
    runs = read_folder(tmp_path).runs
    grouped, single = shown_notices(runs)
    assert grouped == f"In 2 of 4 runs, in 4 variants (see the column notices) such as: {late(2)}"
    assert single == f"In 1 of 4 runs: {late(3, 'contracts.vote_s')}"
    assert [notice.code for notice in sweep_notices(runs)] == ["late"] * 5
    assert runs["notices"][0].splitlines() == [late(1), late(2)]


@pytest.mark.parametrize("damaged", ["{", "[]", 5, json.dumps({late(1): 5}), json.dumps({late(1): [[], {}]})])
def test_damaged_codes_cost_no_notice(damaged):
    runs = sweep_with([late(1)], [late(2)]).runs
    runs.attrs[CODES] = damaged
    assert len(shown_notices(runs)) == 2


def test_notices_with_a_catch_all_code_are_all_shown():
    runs = sweep_with(["A.", Notice("B.", INPUT_NOTE)], ["C.", Notice("D.", INPUT_NOTE)]).runs
    assert len(shown_notices(runs)) == 4


def test_sentences_are_grouped_only_in_tables_that_have_their_codes():
    said = [[late(count)] for count in (1, 2, 3, 4)]
    runs = sweep_with(*said).runs
    assert len(shown_notices(runs)) == 1
    del runs.attrs[CODES]
    assert len(shown_notices(runs)) == 4


def test_a_baseline_repeats_neither_inherited_keys_nor_an_attacks_damage():
    plan = plan_given(WITH_BASELINE, {"name": "x", "grid": {"protocol.steps": [20]}, "twins": ["plain"]})
    main, baseline = plan.runs
    [inherited] = inert_notices(baseline.scenario)
    said = [notice.reworded(notice.upper()) for notice in (inherited, EXPLODED_UNDER_ATTACK)]
    runs = collect_sweep(plan, {main.key: kept([]), baseline.key: kept([*said, late(1)])}).runs
    assert list(runs["notices"]) == ["", late(1)]


def test_every_notice_in_the_source_is_given_a_code():
    """A notice that is only passed on has one already."""
    bare = []
    for path in Path(simdfl.__file__).parent.rglob("*.py"):
        source = path.read_text(encoding="utf-8")
        is_concerned = any(word in source for word in ("notify(", "Notice(", "notices.append("))
        bare += [
            f"{path.name}:{node.lineno}"
            for node in ast.walk(ast.parse(source if is_concerned else ""))
            if isinstance(node, ast.Call)
            and len(node.args) == 1
            and isinstance(node.args[0], ast.Constant | ast.JoinedStr)
            and "code" not in [keyword.arg for keyword in node.keywords]
            and ast.unparse(node.func).endswith(("notify", "Notice", "notices.append"))
        ]
    assert not bare


def test_a_few_variants_of_a_notice_are_all_shown():
    shown = shown_notices(sweep_with([late(1)], [late(2)], [late(2)], [late(900)]).runs)
    assert [notice.partition(": ")[2] for notice in shown] == [late(1), late(2), late(900)]
