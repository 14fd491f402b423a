"""A run's report says whether the model is clean, how good it is, what it cost, and what the attackers lost."""

import re
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest
from matplotlib.colors import rgb_to_hsv, to_rgb

import simdfl
from simdfl.notices import CODES, EXPLODED_UNDER_ATTACK, pack_codes
from simdfl.results.report import answer_pictures
from simdfl.results.report.graph_pictures import links_picture, topology_picture
from simdfl.results.report.step_curves import run_look
from simdfl.results.storage.collecting import collect
from simdfl.results.storage.folder_reader import read_folder
from simdfl.results.text.answers import CLEAN, HARMED, answers
from simdfl.results.text.cleanness import clean_sentence
from simdfl.results.text.headline import finding
from simdfl.results.text.run_sentences import dropped_sentence
from tests.results.recorded_run import run_all, small_tables

TWIN = "unverified_honest_all_reduce"
STRIKE = 24


@cache
def defended():
    """Return a run in which one of five peers attacks late, and checkers and a rollback undo that."""
    job = {
        "name": "defended",
        "protocol": {"steps": 44, "checks": "all", "rollback_steps": "auto"},
        "peers": {"count": 5},
        "beacon": {"group": "ideal"},
        "learning": {"model": {"name": "logistic"}, "evaluate_every": 11},
        "adversaries": [{"name": "sign_flip", "count": 1, "start_step": STRIKE}],
    }
    return simdfl.simulate(job)._tables


def changed(tables, outcome="completed", settings=None, **figures):
    about = tables.about("main")
    about = about | {"outcome": outcome, "figures": about["figures"] | figures}
    about["in_effect"] = about["in_effect"] | (settings or {})
    runs = tables.provenance["runs"] | {"main": about}
    return replace(tables, provenance=tables.provenance | {"runs": runs})


def without_harm(tolerated=3):
    """Return the small run, which has three attackers, as if none of their gradients had remained."""
    tables = changed(small_tables(), invalid_gradients_kept=0, harm_remains=None, guarantee=None)
    assurance = tables.tables["assurance"]
    place = assurance.column_names.index("assumed_byzantine")
    assurance = assurance.set_column(place, "assumed_byzantine", [[tolerated] * len(assurance)])
    return replace(tables, tables=tables.tables | {"assurance": assurance})


def answer(tables, name, can_be_audited=True):
    [found] = [one for one in answers(tables, can_be_audited) if one.name == name]
    return found


def numbers(text):
    return [float(found.replace(",", "")) for found in re.findall(r"\d[\d,]*(?:\.\d+)?", text)]


def test_a_model_with_invalid_gradients_is_marked_and_they_are_counted():
    tables = collect(*run_all("protocol.rollback_steps=0", "baselines={}"), 1.0)
    kept = tables.figures("main")["invalid_gradients_kept"]
    assert kept > 0
    assert answer(tables, "clean").tone == HARMED
    assert numbers(answer(tables, "clean").sentence) == [kept]


@pytest.mark.parametrize(
    ("flaw", "tone"),
    [
        ({}, CLEAN),
        ({"outcome": "aborted: no quorum"}, HARMED),
        ({"settings": {"learning.privacy.data": "private"}}, ""),
        ({"invalid_gradients_kept": None}, ""),
        ({"invalid_gradients_kept": None, "harm_remains": "final"}, HARMED),
    ],
)
def test_only_a_sound_run_without_invalid_gradients_is_green(flaw, tone):
    clean = without_harm()
    flawed = changed(clean, **flaw)
    assert answer(flawed, "clean").tone == tone
    assert (answer(flawed, "clean").sentence == clean_sentence(clean)) == (tone == CLEAN)
    assert (clean_sentence(clean) in finding(flawed)) == (tone == CLEAN)


def test_an_exploded_run_is_not_green_but_an_exploded_baseline_does_not_matter():
    clean = without_harm()
    codes = {CODES: pack_codes([EXPLODED_UNDER_ATTACK])}
    clean = replace(clean, provenance=clean.provenance | codes)
    exploded = changed(clean, notices=[str(EXPLODED_UNDER_ATTACK)])
    assert [answer(exploded, name).tone for name in ("clean", "quality")] == [HARMED, HARMED]
    runs = dict(clean.provenance["runs"])
    runs["unverified_attacked"] = runs["unverified_attacked"] | {"own_notices": [str(EXPLODED_UNDER_ATTACK)]}
    assert answer(replace(clean, provenance=clean.provenance | {"runs": runs}), "clean").tone == CLEAN


def test_more_attackers_than_the_job_tolerates_are_not_green():
    assert answer(without_harm(tolerated=2), "clean").tone == ""


def test_no_audit_is_offered_without_a_record():
    assert answer(small_tables(), "clean").command
    assert not answer(small_tables(), "clean", can_be_audited=False).command


def test_no_run_is_drawn_in_green_and_each_has_its_own_colour():
    tables = small_tables()
    colours = [run_look(tables, run)["color"] for run in tables.runs]
    assert len(set(colours)) == len(tables.runs)
    for colour in colours:
        hue, saturation, _ = rgb_to_hsv(to_rgb(colour))
        assert saturation < 0.1 or not 0.2 < hue < 0.52


def test_the_costs_are_those_of_the_tables():
    tables = small_tables()
    step_s = tables.frames["steps"].groupby("run")["finished_s"].agg(lambda ends_s: ends_s.diff().mean())
    peers = tables.frames["peers"].query("not byzantine").set_index("run")
    steps = tables.frames["steps"].groupby("run").size()
    sent = peers.filter(regex="^sent_").sum(axis="columns").groupby("run").mean() / steps
    fees = sum(map(int, tables.of("main", "calls")["fee_wei"])) / 1e18
    expected = [step_s["main"], 1e3 * step_s[TWIN], sent["main"] / 1e3, sent[TWIN] / 1e3, fees]
    assert numbers(answer(tables, "cost").sentence) == pytest.approx(expected, rel=5e-3)
    drawn = answer_pictures.costs_picture(tables).data.set_index("run")
    assert list(drawn.loc["twin"]) == pytest.approx([step_s[TWIN], sent[TWIN]])


def test_the_attackers_lose_what_their_accounts_say():
    tables = small_tables()
    accounts = tables.of("main", "accounts").query("byzantine")
    lost_eth = -sum(map(int, accounts["net_wei"])) / 1e18
    assert lost_eth > 0
    assert numbers(answer(tables, "losses").sentence) == pytest.approx([3, lost_eth], rel=5e-3)
    assert "gained" not in answer(tables, "losses").sentence
    _, byzantine = answer_pictures.earnings_picture(tables).figure.axes[0].containers
    assert sum(bar.get_height() for bar in byzantine) == pytest.approx(-lost_eth)


@pytest.mark.parametrize("run", ["verified_honest", "unverified_attacked", TWIN])
def test_a_run_without_attackers_or_stakes_has_all_answers_and_no_picture_of_money(run):
    tables = small_tables().alone(run)
    assert all(one.sentence for one in answers(tables, False))
    assert (answer(tables, "clean").tone == CLEAN) == (run == "verified_honest")
    assert not numbers(answer(tables, "losses").sentence)
    assert "earnings" not in [picture.name for picture in answer_pictures.answer_pictures(tables)]


@pytest.mark.extended
def test_the_close_up_shows_the_strike_and_its_undoing():
    tables = defended()
    whole, near = answer_pictures.clean_picture(tables).figure.axes
    first, last = near.get_xlim()
    steps, counts = near.lines[0].get_data()
    assert first < STRIKE <= steps[counts > 0].min() <= steps[counts > 0].max() < last < whole.get_xlim()[1]
    assert counts[-1] == 0
    assert answer_pictures.quality_picture(tables).figure.axes[-1].get_xlim() == (first, last)
    assert answer(tables, "clean").tone == CLEAN
    assert "twin" in set(answer_pictures.costs_picture(tables).data["run"])


def test_a_short_run_needs_no_close_up():
    assert len(answer_pictures.clean_picture(small_tables()).figure.axes) == 1


@pytest.mark.parametrize("draw", [topology_picture, links_picture])
def test_a_graph_is_large_only_if_it_carries_gradients(draw):
    overlay = changed(small_tables(), settings={"network.routing": "overlay"})
    assert draw(small_tables()).figure.get_figheight() < 0.6 * draw(overlay).figure.get_figheight()


@pytest.mark.parametrize(("shares", "said"), [((0.75, 0.125), [75, 12.5]), ((None, 0.5), [50]), ((0.0, 0.0), [])])
def test_the_shares_of_dropped_updates_are_said_if_there_are_any(shares, said):
    tables = changed(small_tables(), byzantine_dropped_share=shares[0], honest_dropped_share=shares[1])
    assert numbers(dropped_sentence(tables)) == said
    assert dropped_sentence(tables) in answer(tables, "losses").remark


def test_poisoned_updates_that_a_mean_has_taken_make_the_model_unclean():
    """Three attackers send one in each of six steps."""
    found = answer(small_tables().alone("unverified_attacked"), "clean")
    assert (found.tone, numbers(found.sentence)) == (HARMED, [18])


def test_the_scores_without_attackers_stand_beside_that_under_attack():
    tables = small_tables()
    expected = [100 * tables.figures(run)["accuracy"] for run in ("verified_honest", TWIN)]
    assert numbers(answer(tables, "quality").remark) == pytest.approx(expected, abs=0.05)


def with_column(tables, table, column, values):
    rows = tables.tables[table]
    rows = rows.set_column(rows.column_names.index(column), column, [values])
    return replace(tables, tables=tables.tables | {table: rows})


def test_attackers_that_have_earned_money_are_not_said_to_have_lost_it():
    tables = small_tables()
    tables = with_column(tables, "accounts", "net_wei", [str(10**18)] * len(tables.tables["accounts"]))
    assert "gained 3 ETH" in answer(tables, "losses").sentence


def test_poisoned_updates_that_were_all_dropped_do_not_make_the_model_unclean():
    tables = small_tables().alone("unverified_attacked")
    tables = with_column(tables, "aggregation", "dropped", [1.0] * len(tables.tables["aggregation"]))
    assert answer(tables, "clean").tone == ""


def test_private_data_are_no_reservation_without_an_attack():
    calm = changed(without_harm(), settings={"learning.privacy.data": "private"}, byzantine=0)
    assert answer(calm, "clean").tone == CLEAN


@pytest.mark.extended
def test_the_close_up_is_where_the_harm_begins_even_if_it_stays():
    tables = defended()
    kept = [int(step >= 30) for step in tables.tables["steps"]["step"].to_pylist()]
    assert answer_pictures.close_up(with_column(tables, "steps", "invalid_gradients_kept", kept)) == (25, 45)


def test_no_audit_is_offered_for_the_first_format_whose_audit_was_withdrawn():
    tables = read_folder(Path(__file__).parents[2] / "releases" / "42a25db" / "attacked")
    assert not answer(tables, "clean").command


def test_slashed_peers_are_named_with_what_they_have_lost():
    tables = defended()
    [attacker] = [row["peer"] for row in tables.rows("main", "peers") if row["byzantine"]]
    assert f"Peer {attacker} was slashed by 32 ETH." in answer(tables, "losses").remark
    honest = with_column(tables, "removals", "peer", [(attacker + 1) % 5])
    assert f"Honest peer {(attacker + 1) % 5} was slashed by 32 ETH." in answer(honest, "losses").remark


def test_removals_explain_why_an_attacked_run_is_cheaper_and_nothing_else_does():
    tables = small_tables()
    calm = tables.figures("verified_honest")
    cheaper = {"honest_bytes": 0.7 * calm["honest_bytes"], "fees_wei": str(int(calm["fees_wei"]) // 2)}
    late = changed(tables, byzantine_removed=3, gradients_per_step=calm["gradients_per_step"], **cheaper)
    assert "needs less" not in answer(late, "cost").remark
    tables = changed(tables, gradients_per_step=0.7 * calm["gradients_per_step"])
    remark = answer(changed(tables, byzantine_removed=3, step_s=calm["step_s"], **cheaper), "cost").remark
    assert "less traffic and money than the same job without attackers (verified_honest)" in remark
    assert "without the 3 removed peers" in remark
    assert "needs less" not in answer(changed(tables, byzantine_removed=0, **cheaper), "cost").remark
    equal = {figure: calm[figure] for figure in ("step_s", *cheaper)}
    assert "needs less" not in answer(changed(tables, byzantine_removed=3, **equal), "cost").remark
