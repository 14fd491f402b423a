"""A name that has moved still imports from its former module, and simdfl itself takes it from the new one."""

import ast
import dataclasses
from importlib import import_module

import pytest

from contracts_model.draw import lot_output
from contracts_model.terms import most_liars
from simdfl.auditing.inspection import Outcome, Request
from simdfl.chain.history import ChainHistory
from simdfl.learning.sampling import batch_seed
from simdfl.releases import old_names
from simdfl.releases.old_modules import home_of
from simdfl.releases.old_names import ATTRIBUTES
from simdfl.scenario import load
from simdfl.simulation import build
from tests.releases.offered import PACKAGES, ROOT


@pytest.mark.filterwarnings("ignore::simdfl.releases.old_names.OldNameWarning")
@pytest.mark.parametrize("module", ATTRIBUTES)
def test_a_moved_name_is_the_same_object_in_its_former_module(module):
    for name in ATTRIBUTES[module]:
        home, new_name = home_of(module, name)
        assert getattr(import_module(module), name) is getattr(import_module(home), new_name)


@pytest.mark.extended
def test_no_source_imports_a_name_from_its_former_module():
    """Users would get the warning, and mypy accepts any name from a module with ``__getattr__``."""
    stale = [
        f"{path.relative_to(ROOT)}: {alias.name}"
        for package in PACKAGES
        for path in (ROOT / package).rglob("*.py")
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8")))
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
        if alias.name in ATTRIBUTES.get(node.module, ())
    ]
    assert stale == []


@pytest.mark.filterwarnings("ignore::simdfl.releases.old_names.OldNameWarning")
def test_a_star_import_gives_moved_names_too():
    names = {}
    exec("from simdfl.results.tables import *", names)
    assert {"read_folder", "RunTables"} <= set(names)


def test_a_renamed_attribute_is_read_and_written_under_its_old_name():
    outcome = Outcome(Request(ROOT), byzantine_bound=3)
    with pytest.warns(old_names.OldNameWarning, match="byzantine_bound"):
        assert outcome.liars == 3
    outcome.liars = 4
    assert outcome.byzantine_bound == 4


@pytest.mark.filterwarnings("ignore::simdfl.releases.old_names.OldNameWarning")
def test_the_old_words_still_answer_after_a_run():
    world = build(load("quick", ["protocol.steps=3", "protocol.canary_permille=500"]).scenario)
    result, peer = world.run(), world.peers[0]
    assert peer.liars == world.job.terms.byzantine == most_liars(len(world.peers), world.job.terms.validators)
    assert peer.has_lot(0, 1)
    assert peer.beacon.lot(1) == peer.beacon.secrets[lot_output(1)]
    assert peer.choice.drawn_lot == peer.choice.drawn_canary_seed
    assert result.publication.lots is result.publication.canary_seeds
    assert batch_seed(b"", 5, 7).maker == 7


@pytest.mark.filterwarnings("ignore::simdfl.releases.old_names.OldNameWarning")
def test_the_former_names_of_counters_read_and_write_the_record():
    peer = build(load("quick").scenario).peers[0]
    counters = peer.counters
    peer.gradients_computed += 1
    peer.validations += 2
    peer.checker.unfinished += 3
    assert (counters.gradients_computed, counters.validations, counters.unfinished_checks) == (1, 2, 3)
    for name in ("spent_s", "recomputed", "disclosed", "records_opened"):
        assert getattr(peer, name) is getattr(counters, name)
    assert peer.checker.fitting is counters.fitting_checks


@pytest.mark.filterwarnings("ignore::simdfl.releases.old_names.OldNameWarning")
def test_what_was_called_checks_still_answers():
    world = build(load("quick").scenario)
    assert world.job.checks is world.job.validation_results
    assert world.network.transport.checks is world.network.transport.broadcast_filters


@pytest.mark.filterwarnings("ignore::simdfl.releases.old_names.OldNameWarning")
def test_a_job_is_built_with_its_former_keywords():
    job = dataclasses.replace(build(load("quick").scenario).job, checks=[(1, 2, 3, True)], unchallenged={(4, 5)})
    assert (job.validation_results, job.unchallenged) == ([(1, 2, 3, True)], {(4, 5)})


def test_posted_before_warns_of_the_order_of_its_arguments():
    history = ChainHistory()
    history.roots[2][1], history.at_work[2] = b"root", [1]
    with pytest.warns(old_names.OldNameWarning, match="residual_step"):
        assert history.posted_before(3, 1) == 2
    assert history.posted_before(step=3, maker=1) == 2
