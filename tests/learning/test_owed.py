"""One definition says which update a peer owes: what changes it there changes every protocol, and the audit."""

import numpy as np
import pytest

from simdfl.learning.owed import Batches, Learner
from simdfl.plugins.protocols import SHIPPED
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build
from tests.support.audited_run import audit_with_head
from tests.support.nodes import PlainFedAvg

JOB = {
    "protocol": {"steps": 4},
    "peers": {"count": 7},
    "learning": {"dataset": "synthetic", "model": "logistic"},
}
ROUNDS = {"learning.local_steps": {"count": 2, "optimiser": {"name": "sgd", "learning_rate": 0.1}}}
NEEDED = {"scaffold": ROUNDS}
CHEAP = {"beacon.group": "ideal"}
MINUTES = {"learning.nominal_parameters": 10**6, "learning.nominal_flops": 1e13}
VERIFIED = {
    "bare": {},
    "overlap": {"protocol.overlap": True},
    "partitioned": {"protocol.exchange": "partitioned"},
    "replays": {"learning.compression": "top_k", "learning.local_steps": {"count": 2, "optimiser": "adam"}},
    "canaries": {"protocol.canary_permille": 300},
    "slow and unequal": MINUTES | {"peers.speed_spread": 0.3},
}


def world_of(changes):
    return build(load_given(JOB, changes, None, ()).scenario)


@pytest.fixture
def other_batches(monkeypatch):
    """Let each step's batches follow from the first output; return the seeds that are handed out."""
    seeds, seed_of = set(), Batches.seed

    def noted_seed(*arguments):
        seeds.add(seed := seed_of(*arguments))
        return seed

    monkeypatch.setattr(Learner, "batches", lambda self, outputs, step: Batches(step, outputs(0)[::-1]))
    monkeypatch.setattr(Batches, "seed", noted_seed)
    return seeds


@pytest.mark.parametrize("protocol", [*SHIPPED, PlainFedAvg], ids=lambda name: getattr(name, "__name__", name))
def test_every_protocol_trains_only_on_the_batches_of_the_learner(protocol, other_batches, monkeypatch):
    world = world_of({"protocol.name": protocol} | NEEDED.get(protocol, {}) | CHEAP)
    engine, used = world.training.engine, set()
    new_slot = engine._new_slot

    def noted_slot(state, seed, *more):
        used.add(seed)
        return new_slot(state, seed, *more)

    monkeypatch.setattr(engine, "_new_slot", noted_slot)
    assert world.run().completed
    assert used
    assert used <= other_batches


@pytest.mark.extended
@pytest.mark.parametrize("job", VERIFIED)
def test_checkers_and_the_audit_follow_the_learners_batches(job, request, tmp_path):
    usual = world_of(CHEAP | VERIFIED[job]).run()
    request.getfixturevalue("other_batches")
    result = world_of(CHEAP | VERIFIED[job]).run()
    assert result.completed
    assert not result.removals
    assert not np.array_equal(result.params, usual.params)
    assert audit_with_head(tmp_path / "run", result).verdict == "clean"


@pytest.mark.extended
@pytest.mark.parametrize(
    "evidence",
    [{"learning.privacy.data": "private"}, {"protocol.arithmetic.name": "tolerant"}],
    ids=["private", "tolerant"],
)
def test_validators_accept_the_evidence_for_the_learners_batches(evidence, other_batches):
    world = world_of(CHEAP | evidence)
    result = world.run()
    assert world.chain.history.attested
    assert result.completed
    assert not result.removals
    assert not world.chain.history.cases


@pytest.mark.parametrize(("overlap", "seeding_steps"), [(False, [0, 1, 2, 3]), (True, [0, 0, 1, 2])])
def test_with_overlap_a_batch_follows_from_the_output_of_the_step_before(overlap, seeding_steps):
    learner = world_of({"protocol.name": "all_reduce", "protocol.overlap": overlap}).training.learner
    found = [learner.batches(lambda step: bytes([step]), step) for step in range(4)]
    assert found == [Batches(step, bytes([seeding])) for step, seeding in enumerate(seeding_steps)]


@pytest.mark.extended
def test_a_peer_discloses_the_private_samples_on_which_it_has_trained(other_batches, monkeypatch):
    world = world_of(CHEAP | {"learning.privacy.data": "private"})
    open_batch, disclosed = world.training.open_batch, set()

    def noted_opening(peer, seed):
        disclosed.add(seed)
        return open_batch(peer, seed)

    monkeypatch.setattr(world.training, "open_batch", noted_opening)
    world.run()
    assert disclosed
    assert disclosed <= other_batches
