"""The runs of a sweep share their random draws, unless the sweep is about the beacon or says otherwise."""

from pathlib import Path

import pytest

import simdfl
from adversaries import ADVERSARIES
from adversaries.families import FAMILIES
from simdfl.peers.behaviour import Byzantine, attack_decides
from simdfl.protocols.node import Node
from simdfl.scenario.from_python import plan_given
from simdfl.scenario.inert_keys import inert_keys
from simdfl.scenario.load import loads, published
from simdfl.scenario.sweeps.pairing import BEACON_ATTACKS, STEERING

BASE = {"peers": {"count": 7}}
LOSS = {"network.loss": [0, 0.01]}


class Withholds(Byzantine):
    def reveals(self, turn):
        return False


class Doubles(Byzantine):
    def craft(self, turn):
        return 2 * turn.own_gradient()


class NeverDraws(Node):
    pattern = "all"
    has_beacon = True

    def run(self):
        yield from ()


def plan(base=BASE, **keys):
    return plan_given(base, {"name": "x", **keys})


def pairing(base=BASE, **keys):
    return [run.scenario.beacon.paired for run in plan(base, **keys).runs]


def test_the_default_is_the_same_sweep_as_one_that_states_the_key():
    assert plan(grid=LOSS).digest == plan(grid=LOSS, set={"beacon.paired": True}).digest
    assert plan(grid=LOSS).digest != plan(grid=LOSS, set={"beacon.paired": False}).digest


def test_a_stated_value_wins():
    assert pairing(BASE | {"beacon": {"paired": False}}, grid=LOSS) == [False, False]
    assert pairing(grid={"beacon.paired": [False, True]}) == [False, True]
    assert pairing(grid={"beacon.scheme": ["randao", "ideal"]}, set={"beacon.paired": True}) == [True, True]


def test_no_protocol_or_twin_gets_a_key_without_effect():
    made = plan(grid={"protocol.name": ["verified", "btard", "all_reduce", "committee", "gossip_sgd"]})
    assert [run.scenario.beacon.paired for run in made.runs] == [True, True, False, False, False]
    assert not any("beacon.paired" in dict(inert_keys(scenario)) for scenario in made.jobs.values())


def test_a_node_does_not_get_a_key_that_its_run_may_never_use():
    assert pairing(BASE | {"protocol": {"name": NeverDraws}}) == [False]


def test_named_twins_are_paired_by_their_own_protocol():
    twins = {"calm": {"adversaries": []}, "plain": {"protocol.name": "all_reduce"}}
    twins |= {"stated": {"beacon.paired": False}}
    assert pairing(BASE | {"baselines": twins}, twins=list(twins)) == [True, True, False, False]


def test_beacons_that_are_compared_keep_their_outputs():
    assert pairing(grid={"beacon.scheme": ["pvss_ldei", "randao"]}) == [False, False]
    assert pairing(grid={"beacon.epoch_outputs": [8, 16]}) == [True, True]


@pytest.mark.parametrize(
    ("attack", "is_paired"),
    [
        ({"name": "sign_flip"}, True),
        ({"name": "staller"}, True),
        ({"name": Doubles}, True),
        ({"name": "combine", "params": {"attacks": [{"name": "zero"}, {"name": "delayer"}]}}, True),
        ({"name": "bias_beacon"}, False),
        ({"name": Withholds}, False),
        ({"name": "combine"}, False),
        ({"name": "combine", "params": {"attacks": [{"name": "zero"}, {"name": "bad_share"}]}}, False),
    ],
)
def test_a_beacon_that_is_attacked_keeps_its_outputs(attack, is_paired):
    assert pairing(grid={"adversaries": [[], [attack | {"count": 1}]]}) == [True, is_paired]


def test_a_peer_that_turns_against_the_beacon_counts_too():
    assert pairing(BASE | {"turns": [{"peer": 1, "step": 2, "becomes": "withhold_reveal"}]}) == [False]


def test_the_attacks_on_the_beacon_are_those_that_make_its_decisions():
    steering = {name for name, kind in ADVERSARIES.items() if any(attack_decides(kind, one) for one in STEERING)}
    assert steering | set(FAMILIES["Randomness beacon"]) == BEACON_ATTACKS


def test_a_default_that_a_run_has_written_out_is_not_stated(tmp_path):
    file = tmp_path / "scenario.yaml"
    file.write_text(published(loads("name: x", "x").scenario))
    assert pairing(file) == [True]
    assert pairing(file, set={"beacon.paired": False}) == [False]
    assert pairing(Path(__file__).parents[2] / "releases/f224f92b/bare/scenario.yaml") == [True]


@pytest.mark.extended
def test_links_that_drop_no_update_change_nothing_that_unequal_peers_learn():
    base = {"peers": {"count": 6, "speed_spread": 0.1}, "protocol": {"steps": 6}, "beacon": {"group": "ideal"}}
    base |= {"learning": {"nominal_parameters": 25_000_000}, "contracts": {"grace_percent": 0}}
    study = simdfl.vary(base, {"network.uplink_mbps": [10, 40]}, workers=1, unverified_twin=False)
    assert study.runs["loss"].nunique() == 1
