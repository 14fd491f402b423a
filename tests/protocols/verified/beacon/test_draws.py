"""A job's draws follow from its seed, its data and its first weights, and from no other setting."""

import hashlib
from functools import cache

import pytest

from simdfl.scenario import loads
from simdfl.simulation import build
from tests.support.small_runs import SAMPLED

JOB = """
name: draws
protocol: {steps: 3}
peers: {count: 7}
beacon: {group: ideal}
learning: {model: {name: logistic}}
"""
OTHER_SETTINGS = [
    "name=another",
    "protocol.steps=4",
    "protocol.clip_radius=2",
    SAMPLED,
    "protocol.exchange=partitioned",
    "contracts.commit_s=1000",
    "contracts.assumed_byzantine=1",
    "chain.profile=arbitrum",
    "learning.optimiser={name: adam, learning_rate: 0.001}",
    "learning.batch_size=4",
    "learning.nominal_parameters=1000000",
    "network.uplink_mbps=10",
]


def built(*changes):
    return build(loads(JOB, "draws", changes).scenario)


@cache
def first_outputs(*changes):
    world = built(*changes)
    world.run()
    return [world.chain.history.randomness[step] for step in range(3)]


@pytest.mark.parametrize("change", OTHER_SETTINGS)
def test_another_setting_leaves_the_name_of_the_run(change):
    assert built(change).job.terms.run == built().job.terms.run


@pytest.mark.parametrize(
    "change", ["contracts.commit_s=1000", "protocol.clip_radius=2", "chain.profile=arbitrum"]
)
def test_another_setting_leaves_the_beacon_outputs(change):
    assert first_outputs(change) == first_outputs()


@pytest.mark.parametrize("change", ["seed=2", "learning.dataset.name=synthetic", "learning.model.name=mlp"])
def test_seed_data_and_first_weights_change_the_beacon_outputs(change):
    assert set(first_outputs(change)).isdisjoint(first_outputs())


def test_the_draws_are_those_of_the_published_format():
    world = built("seed=12")
    weights = world.training.genesis.params.astype("<f4").tobytes()
    parts = b"simdfl/draws", b"12", bytes.fromhex(world.manifest["dataset_root"]), weights
    framed = b"".join(len(part).to_bytes(8, "little") + part for part in parts)
    assert world.manifest["draws"] == hashlib.sha256(framed).hexdigest()
