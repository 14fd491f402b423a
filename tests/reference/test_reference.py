"""A run equals the plain loop, which gets only its data, first weights, batch indices, and who took part."""

from functools import cache
from types import SimpleNamespace

import numpy as np
import optax
import pytest
from scipy.stats import hypergeom

from simdfl.execution.compiled import MOST_IN_USERS_PROCESS, bounded_programs
from simdfl.learning.sampling import batch_indices, batch_seed, epoch_indices
from simdfl.protocols.btard.algorithm import BtardPeer
from simdfl.protocols.gossip_sgd import GossipSgdPeer
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build
from tests.reference import models, optimisers, plain_loop

STEPS, BATCH, TESTED, CRASH_STEP = 4, 8, 200, 1
CHECKED = ("verified", "btard")
AGGREGATORS = ["mean", "median", "trimmed_mean", "krum", "multi_krum", "multi_krum", "centered_clip", "nnm"]
ATTACKS = {"sign_flip": {"scale": 3}, "ipm": {"epsilon": 2}, "alie": {"z": 1.5}, "label_flip": {}}
UNEVEN = {"name": "dirichlet", "params": {"alpha": 3}}
"""A smaller alpha leaves clients with one sample, whose variance of zero makes BatchNorm amplify rounding."""
kind_of = cache(models.make_kind)


def draw(seed):
    rng = Rng(seed).stream("reference")

    def one(*choices):
        return choices[rng.integers(len(choices))]

    d = SimpleNamespace(seed=seed)
    d.protocol = one(*["parameter_server"] * 3, "all_reduce", "all_reduce", "gossip_sgd", "gossip_sgd", *CHECKED)
    is_gossip = d.protocol == "gossip_sgd"
    d.model, d.partition = one("mlp", "mlp", "nnx", "linen", "equinox"), one(None, "iid", "dirichlet")
    d.outer, d.is_cosine = one(*optimisers.OPTIMISERS), one(False, False, True)
    d.inner = one(None, one(*optimisers.OPTIMISERS))
    d.moments, d.proximal = one("auto", "reset"), one(0.0, 0.0, 2.0)
    is_sampled = d.protocol == "parameter_server" and one(False, True)
    d.n, d.cohort, b = (80, 16, 8) if is_sampled else (10, 10, 2)
    d.attack = one(None, "sign_flip") if is_gossip else one(None, *ATTACKS)
    order = rng.permutation(d.n).tolist()
    d.attackers = order[:b] if d.attack else []
    d.absent = order[b : b + (one(0, 1) if d.protocol in CHECKED else one(0, 1, 3))]
    d.is_offline = d.protocol == "all_reduce" and bool(d.absent) and one(False, True)
    d.aggregator = one(*AGGREGATORS, "mean" if is_gossip else "weighted_mean")
    d.aggregator = "centered_clip" if d.protocol in CHECKED else d.aggregator
    d.topology = one("ring", "complete") if d.aggregator in ("mean", "median") else "complete"
    if is_gossip and d.topology == "ring":  # two attackers would cut it
        d.attackers = d.attackers[:1]
    d.batches, d.halves = one("drawn", "drawn", "epochs", "full"), one(False, False, True)
    d.batches = "full" if d.batches == "epochs" and not d.inner else d.batches
    if d.batches != "drawn" and (d.partition is None or d.model != "mlp"):
        d.partition = "iid"  # no last batch of one sample for BatchNorm, and few sizes to compile
    d.among = one("all", "honest") if d.attack and d.cohort == d.n else "all"
    return d


def batch_size(d):
    return {"drawn": BATCH, "epochs": BATCH if d.cohort < d.n else 7 * BATCH, "full": "full"}[d.batches]


def batches_of(d, seed, shard):
    steps, size = 3 if d.inner else 1, batch_size(d)
    if d.batches == "drawn":
        return shard[batch_indices(seed, len(shard), steps * size)].reshape(steps, size)
    if d.batches == "full":
        return [shard] * steps
    passes = shard[epoch_indices(seed, len(shard), 2)].reshape(2, -1)
    return [order[at : at + size] for order in passes for at in range(0, len(shard), size)]


def settings_of(d):
    data = {"dim": models.FEATURES, "n_classes": models.CLASSES, "n_train": 960, "n_test": TESTED}
    learning = {
        "dataset": {"name": "synthetic", "params": data},
        "model": kind_of(d.model).setting,
        "partition": d.partition
        and (UNEVEN if d.partition == "dirichlet" else {"name": "iid"}) | {"among": d.among},
        "batch_size": batch_size(d),
        "optimiser": optimisers.setting(d.outer) | {"schedule": "cosine" if d.is_cosine else "constant"},
    }
    if d.inner:
        rounds = {"epochs": 2} if d.batches == "epochs" else {"count": 3}
        rounds |= {"moments": d.moments, "proximal": d.proximal}
        schedule = {"name": "step", "params": {"every": 2, "factor": 0.5}} if d.halves else "constant"
        learning["local_steps"] = rounds | {"optimiser": optimisers.setting(d.inner) | {"schedule": schedule}}
    protocol = {"name": d.protocol, "steps": STEPS, "participation": d.cohort / d.n, "clip_radius": 1}
    protocol["rule"] = {"name": d.aggregator, "then": "median" if d.aggregator == "nnm" else None}
    protocol["verification"] = "sampled"  # the plain loop undoes no step, and replays no state
    protocol["gossip"] = {"order": "adapt_then_combine"}
    settings = {"seed": d.seed, "protocol": protocol, "learning": learning, "peers": {"count": d.n}}
    if d.attack:
        settings["adversaries"] = [{"name": d.attack, "params": ATTACKS[d.attack], "peers": d.attackers}]
    if d.is_offline:
        settings["peers"]["table"] = {"offline": ["0-" * (peer in d.absent) for peer in range(d.n)]}
    elif d.absent:
        settings["faults"] = [{"name": "crash", "peers": d.absent, "start_step": CRASH_STEP}]
    if d.protocol in CHECKED:
        settings["contracts.assumed_byzantine"] = 2
    return settings | {"topology": d.topology, "beacon.group": "ideal"}


def who_took_part(d, world, step, records):
    """Return a step's randomness, who was asked for an update, whose counted, and which partitions came."""
    if d.protocol == "verified":
        history = world.chain.history
        return history.randomness[step], history.expected[step], history.counted[step], [True]
    if d.protocol == "btard":
        record = records[step]
        asked = [peer for peer in record.owners if peer not in record.targets]
        delivered = [part is not None for part in record.aggregates]
        return record.batches.randomness, asked, record.contributors, delivered
    rng, away = Rng(d.seed), d.absent if d.is_offline or step >= CRASH_STEP else []
    asked = world.peers[0].job.contributors(step) if d.cohort < d.n else range(d.n)
    partitions = [True] * (d.n if d.protocol == "all_reduce" else 1)  # substitutes aggregate for the absent
    return rng.key("baseline-batches", step), asked, [peer for peer in asked if peer not in away], partitions


def plain_models(d, world, records):
    data, kind, rounds = world.training.engine.dataset, kind_of(d.model), []
    shards = world.training.partition or [np.arange(data.n_train)] * d.n
    if d.partition:
        sharing = [shard for peer, shard in enumerate(shards) if d.among == "all" or peer not in d.attackers]
        assert sorted(np.concatenate(sharing)) == list(range(data.n_train))
    for step in range(STEPS):
        randomness, asked, present, partitions = who_took_part(d, world, step, records)
        batches = {peer: batches_of(d, batch_seed(randomness, step, peer), shards[peer]) for peer in asked}
        inner = d.inner and optimisers.in_optax(d.inner, factor=0.5 ** (d.halves * step // 2))
        rounds.append(plain_loop.Round(batches, present, partitions, inner))
    job = plain_loop.Job(
        kind.forward,
        data.x_train,
        data.y_train,
        outer=optimisers.in_optax(d.outer, STEPS if d.is_cosine else None),
        keeps_moments=d.moments == "auto" and d.protocol not in CHECKED,
        proximal=d.proximal,
        aggregator=d.aggregator,
        f=int(hypergeom(d.n, len(d.attackers), d.cohort).ppf(0.999)),
        radius=d.n**-0.5 if d.protocol == "btard" else 1.0,
        sizes=np.array([len(shard) for shard in shards]),
        attack=d.attack,
        attackers=set(d.attackers),
    )
    first = plain_loop.like(kind.tree, world.training.genesis.params)
    if d.protocol != "gossip_sgd":
        return job, plain_loop.train_shared(job, first, rounds)
    hops = (1, -1) if d.topology == "ring" else range(1, d.n)
    neighbours = {peer: sorted((peer + hop) % d.n for hop in hops) for peer in range(d.n)}
    late = {  # who waits for a crashed neighbour misses the deadline of the next one
        (step, other, peer)
        for (step, peer), heard in records.items()
        for other in set(neighbours[peer]).intersection(rounds[step].present).difference(heard)
    }
    assert any(sender not in d.attackers for _, sender, _ in late) == any(
        "updates_late" in notice for notice in world.notices
    )
    return job, plain_loop.train_gossip(job, first, rounds, neighbours, late)


def quality(kind, params, data):
    logits = kind.infer(params, data.x_test, data.x_train) if kind.infer else kind.forward(params, data.x_test)
    losses = optax.softmax_cross_entropy_with_integer_labels(logits, data.y_test)
    return np.mean(np.argmax(logits, axis=1) == data.y_test), np.mean(losses)


def watch_participants(monkeypatch):
    """Return a dict that will hold btard's records by step, or whom a gossip peer heard by step and peer."""
    records, update, show_inputs = {}, BtardPeer.update, GossipSgdPeer.show_inputs

    def updated(peer, record):
        records[record.step] = record
        update(peer, record)

    def shown(peer, step, inputs, due):
        records[step, peer.index] = inputs
        show_inputs(peer, step, inputs, due)

    monkeypatch.setattr(BtardPeer, "update", updated)
    monkeypatch.setattr(GossipSgdPeer, "show_inputs", shown)
    return records


def compare(d, monkeypatch, may_repeat=True):
    records = watch_participants(monkeypatch)
    print(d)
    world = build(load_given(settings_of(d), {}, None, ()).scenario)
    result = world.run()
    assert result.completed
    job, trained = plain_models(d, world, records)
    weights = np.mean([plain_loop.flat(params) for params in trained], axis=0)
    moved = np.linalg.norm(weights - world.training.genesis.params)
    assert moved > 1e-3
    error = np.linalg.norm(result.params - weights) / moved
    if error > 1e-3 and job.had_near_tie and may_repeat:  # a fault would show on other data too
        d.seed += 10_000
        compare(d, monkeypatch, may_repeat=False)
        return
    assert error <= 1e-3
    data = world.training.engine.dataset
    accuracy, loss = np.mean([quality(kind_of(d.model), params, data) for params in trained], axis=0)
    assert result.accuracy == pytest.approx(accuracy, abs=1.5 / TESTED)
    assert result.loss == pytest.approx(loss, rel=1e-3)


@pytest.mark.parametrize("seed", range(30))
def test_a_run_equals_the_plain_loop(seed, monkeypatch):
    compare(draw(seed), monkeypatch)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(30, 1030))
def test_a_thousand_more_do(seed, monkeypatch):
    with bounded_programs(MOST_IN_USERS_PROCESS):
        compare(draw(seed), monkeypatch)
