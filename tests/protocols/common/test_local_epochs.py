"""Epochs, full batches, FedProx and partitions among the honest peers, in whole runs of every protocol."""

import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.learning.poison import Shortened
from simdfl.learning.sampling import batch_seed
from simdfl.results.export.trained import own_tree
from tests.support.audited_run import audit_with_head, build_run, found, left_open
from tests.support.small_runs import SAMPLED

PROTOCOLS = ["verified", "btard", "all_reduce", "parameter_server", "gossip_sgd", "async_gossip"]
SIZES = [3, 8, 9, 20, 5, 16, 100, 12]
LISTS = [part.tolist() for part in np.split(np.arange(sum(SIZES)), np.cumsum(SIZES)[:-1])]
UNEVEN = (
    f"learning.partition={LISTS}",
    f"learning.dataset.params.n_train={sum(SIZES)}",
    "learning.batch_size=8",
    "learning.optimiser={name: sgd, learning_rate: 1}",
)
EPOCHS = "learning.local_steps={epochs: 2, optimiser: {name: sgd, learning_rate: 0.1}}"
STEPS = "learning.local_steps={count: 4, optimiser: {name: sgd, learning_rate: 0.1}}"
FULL, PROXIMAL = "learning.batch_size=full", "learning.local_steps.proximal=5"
COSINE = "learning.local_steps.optimiser.schedule=cosine"
SERVER, PORTABLE = "protocol.name=parameter_server", "protocol.arithmetic.name=portable"
SLOW = "learning.nominal_parameters=1000", "learning.nominal_flops=5.0e+11", "peers.speed_spread=0"
"""Ten seconds a sample."""
ATTACK = "adversaries=[{name: sign_flip, peers: [1, 4]}]"
HONEST = "learning.partition={name: dirichlet, among: honest}"


def test_a_protocol_can_ask_for_steps_and_rate():
    training = build_run(SERVER, *UNEVEN, EPOCHS, COSINE).training
    assert [training.local_step_count(peer) for peer in range(8)] == [2, 2, 4, 6, 2, 4, 26, 4]
    assert [training.local_rate(step) for step in (0, 2, 3)] == pytest.approx([0.1, 0.075, 0.05])


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_time_grows_with_the_samples_and_nobody_misses_a_deadline(protocol):
    world = build_run(f"protocol.name={protocol}", *UNEVEN, EPOCHS, *SLOW)
    seconds = [peer.gradient_s(world.training.engine) for peer in world.peers]
    assert seconds == pytest.approx([20 * size for size in SIZES])
    assert world.peers[0].recomputing_s(world.training.engine, 3) == pytest.approx(400)
    result = world.run()
    assert result.completed
    assert not result.removals
    assert not [notice for notice in world.notices if notice.code.startswith("late")]
    assert result.accuracy > 0.6


@pytest.mark.parametrize("protocol", ["verified", "btard"])
def test_a_validator_spends_the_time_of_its_targets_samples(protocol):
    world = build_run(SAMPLED, f"protocol.name={protocol}", *UNEVEN, EPOCHS, *SLOW)
    spent = []
    for peer in world.peers:
        peer.watch = lambda index, _, kind, began_s, ended_s: spent.append((kind, index, ended_s - began_s))
    world.run()
    checks = [(index, round(seconds / 20)) for kind, index, seconds in spent if kind == "validation"]
    assert len({samples for _, samples in checks}) > 1
    assert all(samples in set(SIZES) - {SIZES[index]} for index, samples in checks)


def test_an_update_that_is_no_peers_is_about_as_long_as_theirs():
    slowly = "learning.local_steps.optimiser.learning_rate=0.0001"
    training = build_run(SERVER, "learning.partition=iid", EPOCHS, slowly).training
    own, root = (np.linalg.norm(training.gradient(training.genesis, batch_seed(b"", 0, peer))) for peer in (0, 8))
    assert 0.5 < root / own < 2


def falling(initial):
    return lambda step: initial * (1 - step)


def test_a_negative_local_rate_is_refused():
    with pytest.raises(UserError, match="round 2"):
        build_run(SERVER, STEPS, f"learning.local_steps.optimiser.schedule={__name__}:falling").run()


def test_a_full_gradient_is_the_same_in_every_step():
    training = build_run(SERVER, *UNEVEN, FULL).training
    first, second = (training.gradient(training.genesis, batch_seed(b"", step, 3)) for step in (0, 1))
    assert first.tolist() == second.tolist()


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_fedprox_holds_peers_back(protocol):
    def moved(*more):
        world = build_run(f"protocol.name={protocol}", "protocol.steps=1", *UNEVEN, STEPS, *more)
        return np.linalg.norm(world.run().params - world.training.genesis.params)

    assert 0.4 < moved(PROXIMAL) / moved() < 0.7  # along a constant gradient, (1 + 1/2 + 1/4 + 1/8) / 4


def test_fedprox_leaves_sampled_clients_stateless():
    assert not build_run(SERVER, "protocol.participation=0.5", STEPS, PROXIMAL).training.keeps_peer_state


def test_the_anchor_is_renewed_after_a_shortened_round():
    used, fresh = (build_run(SERVER, STEPS, PROXIMAL).training for _ in range(2))
    used.gradient(used.genesis, batch_seed(b"", 0, 0), Shortened(0.5))
    state = used.update(used.genesis, np.ones(used.n_parameters, np.float32), b"")
    first, second = (one.gradient(state, batch_seed(b"", 1, 0), Shortened(0.5)) for one in (used, fresh))
    assert first.tolist() == second.tolist()


@pytest.mark.parametrize(
    "settings",
    [
        (*UNEVEN, EPOCHS, PROXIMAL, COSINE),
        (*UNEVEN, EPOCHS, PROXIMAL, COSINE, PORTABLE),
        (*UNEVEN, EPOCHS, "protocol.canary_permille=300"),
        (STEPS, PROXIMAL, COSINE, HONEST),
        (*UNEVEN, FULL),
        (FULL, PORTABLE),
        ("learning.optimiser.learning_rate=0",),
    ],
    ids=["epochs", "portable epochs", "canaries", "among honest", "full", "portable full", "rate 0"],
)
def test_checkers_and_the_audit_recompute_it(settings, tmp_path):
    attack = "adversaries=[{name: sign_flip, peers: [6]}]"
    result = build_run(*settings, attack, "protocol.steps=12", "contracts.assumed_byzantine=1").run()
    assert [row["peer"] for row in result.removals] == [6]
    outcome = audit_with_head(tmp_path / "run", result)
    assert not found(outcome)
    assert set(left_open(outcome)) <= {"large_effect"}  # of the attacker, until it was banned


def test_honest_peers_hold_what_they_would_without_the_others():
    attacked, alone = (
        [part.tolist() for part in build_run(SERVER, HONEST, more).training.partition]
        for more in (ATTACK, "peers.count=6")
    )
    assert [attacked[peer] for peer in (0, 2, 3, 5, 6, 7)] == alone
    assert alone.index(attacked[1]) != alone.index(attacked[4])


def test_a_run_with_a_user_for_each_honest_peer_gives_its_weights():
    data = "learning.dataset={name: fedprox_synthetic, params: {n_users: 6}}"
    world = build_run(SERVER, ATTACK, data, "learning.partition={name: users, among: honest}")
    assert sum(piece.size for piece in own_tree(world.scenario, world.run().params).values()) == 610


@pytest.mark.parametrize(
    "settings, said",
    [
        ((EPOCHS, "learning.privacy.data=private"), "epochs.*disclose"),
        ((FULL, "learning.privacy.data=private", "protocol.name=btard"), "batch_size.*disclose"),
        ((HONEST, ATTACK, "learning.privacy.data=private"), "among"),
        (
            (SERVER, ATTACK, f"learning.partition={{name: indices, params: {{lists: {LISTS}}}, among: honest}}"),
            "honest peers only",
        ),
        ((EPOCHS, "learning.local_steps.stretches=2"), "stretches"),
        ((EPOCHS, "learning.local_steps.count=2"), "epochs"),
        (("learning.local_steps.proximal=1",), "count"),
        (("learning.batch_size=all",), "full"),
        ((STEPS, "learning.local_steps.optimiser.schedule=step"), "local_steps.optimiser.schedule.*every"),
    ],
)
def test_what_cannot_be_offered_is_refused(settings, said):
    with pytest.raises(UserError, match=said):
        build_run(*settings)
