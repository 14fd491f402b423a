"""No name that a release offered has vanished: it is offered today, or has its row among the old names."""

import json
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

import pytest

import simdfl
from simdfl.notice_codes import MEANINGS
from simdfl.releases import old_names
from simdfl.scenario import loads
from simdfl.scenario.manifest_settings import declare
from simdfl.scenario.schema import scenario_digest
from tests.releases.offered import offered

HERE = Path(__file__).parent
OF_RESULTS = ("figure-of-run", "sweep-columns")
"""Kinds of names that only a run shows: ``program.py`` of the release checks them."""
KINDS = {
    "chain.source.name": "block_sources",
    "network.bandwidth": "bandwidths",
    "network.gossip.name": "gossip",
    "network.latency": "latencies",
}


def translated():
    yield from (f"attacks {name}" for name in old_names.ATTACKS)
    yield from (f"flag {command} {flag}" for command, flags in old_names.FLAGS.items() for flag in flags)
    yield from (f"scenario-key {key}" for key in [*old_names.REMOVED_KEYS, *old_names.MOVED_KEYS])
    yield from (f"default {key} {json.dumps(value)}" for key, value in old_names.DEFAULTS.items())
    for key, values in old_names.VALUES.items():
        yield from (f"{KINDS.get(key, f'scenario-value {key}')} {value}" for value in values)


def is_kept(line):
    kind, name, *_ = line.split()
    if kind in ("scenario-key", "scenario-value"):
        return any(f"{name}.".startswith(f"{key}.") for key in old_names.REMOVED_KEYS)
    return kind in OF_RESULTS or (kind == "module" and find_spec(name) is not None)


@pytest.mark.filterwarnings("ignore::simdfl.releases.old_names.OldNameWarning")
@pytest.mark.parametrize("release", sorted(path.parent.name for path in HERE.glob("*/names.txt")))
def test_every_name_of_a_release_is_still_there(release):
    then = set((HERE / release / "names.txt").read_text().splitlines())
    assert len(then) > 400
    assert sorted(line for line in then - offered() - set(translated()) if not is_kept(line)) == []


def test_every_notice_code_of_release_0_7_0_is_still_there():
    """Later releases have their codes in ``names.txt``."""
    then = set((HERE / "10f87f89/notice-codes.txt").read_text().split())
    assert len(then) > 140
    assert sorted(then - MEANINGS.keys()) == []


@pytest.mark.parametrize(("key", "former"), old_names.DEFAULTS.items())
def test_a_former_default_has_the_digest_and_the_manifest_of_todays(key, former):
    today, then = (loads("name: x", "x", changes).scenario for changes in ([], [f"{key}={former}"]))
    assert today != then
    assert (scenario_digest(today), declare(today)) == (scenario_digest(then), declare(then))


@pytest.mark.filterwarnings("ignore::simdfl.releases.old_names.OldNameWarning")
@pytest.mark.parametrize(
    ("old", "name"),
    [("simdfl.protocols.verified.beacon", "Beacon"), ("simdfl.protocols.btard", "BtardPeer")],
)
def test_a_module_that_became_a_package_keeps_its_names(old, name):
    assert getattr(import_module(old), name) is getattr(import_module(old_names.SPLIT_MODULES[old]), name)
    assert not hasattr(import_module(old), "Nothing")


@pytest.mark.filterwarnings("ignore::simdfl.releases.old_names.OldNameWarning")
def test_a_moved_module_is_still_an_attribute_of_the_package():
    assert simdfl.__getattr__("registry") is import_module("simdfl.plugins.registry")
    for old, new in old_names.MODULES.items():
        package, _, name = old.rpartition(".")
        if package.removeprefix("simdfl.") in ("learning", "results", "scenario", "simulation", "execution"):
            assert import_module(package).__getattr__(name) is import_module(new)
