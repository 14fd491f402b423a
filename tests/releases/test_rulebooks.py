"""Each behaviour that differs between revisions has a name, and each revision has one record of them."""

import re
from dataclasses import asdict
from pathlib import Path

import simdfl
from simdfl.auditing import published
from simdfl.releases.revisions import (
    AS_LIBRARIES_DO,
    NAMED_SPLITS,
    RULEBOOKS,
    RULES,
    following,
    follows,
    in_force,
)
from simdfl.scenario.sweeps.points import load_plan

ROOT = Path(simdfl.__file__).parents[1]


def test_a_rebuilt_run_gets_the_record_of_its_revision_and_later_runs_get_the_newest():
    for revision, record in RULEBOOKS.items():
        with following(revision):
            assert in_force() is record
            assert follows(RULES) == (revision == RULES)
    assert in_force() is RULEBOOKS[RULES]


def test_a_new_behaviour_is_off_in_released_revisions():
    released = {"0.2.0.dev0": 0, "0.5.0.dev1": 16, "0.6.0.dev0": 20, "0.6.0.dev1": 21}
    assert {name: sum(asdict(RULEBOOKS[name]).values()) for name in released} == released


def test_the_contracts_of_a_stored_run_get_their_terms_under_its_revision(monkeypatch):
    seen = []
    make_terms = published.make_terms
    monkeypatch.setattr(published, "make_terms", lambda *given: seen.append(in_force()) or make_terms(*given))
    published.open_published(Path(__file__).parent / "74aa99a7/run")
    assert seen == [RULEBOOKS[AS_LIBRARIES_DO]]


def test_the_source_asks_for_every_behaviour_by_name_and_never_for_a_revision():
    files = [*ROOT.glob("simdfl/**/*.py"), *ROOT.glob("contracts_model/**/*.py")]
    source = "".join(file.read_text() for file in files if file.parent.name != "releases")
    assert [name for name in asdict(in_force()) if f".{name}" not in source] == []
    assert not re.search(r" follows\([A-Z]", source)


def test_a_stored_sweep_with_half_a_server_section_is_still_recognised(tmp_path):
    """The digest is the one that commit 7ddbd133 has stored."""
    (tmp_path / "b.yaml").write_text(
        "name: b\nprotocol: {name: parameter_server, steps: 3}\npeers: {count: 6}\n"
        "learning: {model: logistic}\nnetwork: {server: {uplink_mbps: 50}}\n"
    )
    (tmp_path / "s.yaml").write_text(
        "name: s\nbase: b.yaml\nseeds: 1\nvariants:\n  k:\n    a: {}\n    b: {peers.count: 8}\n"
    )
    stored = "9296f3b1781d5ce9eb52f6f2926e43bcc8ef3dd2ad25a2cbdf2d77fd6df8bb52"
    assert load_plan(tmp_path / "s.yaml").digest_under(NAMED_SPLITS) == stored
