"""Federated training as a researcher would write it, in JAX and optax on parameter trees, without simdfl."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import jax
import numpy as np
import optax
from jax.flatten_util import ravel_pytree

from tests.support.hasty import jit


@dataclass
class Round:
    """Who took part in a step, and on which samples."""

    batches: dict  # by peer that was asked for an update: the sample indices of each local step
    present: list  # whose updates were aggregated
    partitions: list  # for each equal slice of the flat update: whether its aggregator was there
    inner: optax.GradientTransformation | None  # the local optimiser, at this round's rate


@dataclass
class Job:
    forward: Callable  # (params, x) -> logits
    x: np.ndarray
    y: np.ndarray
    outer: optax.GradientTransformation
    keeps_moments: bool
    proximal: float
    aggregator: str
    f: int
    radius: float
    sizes: np.ndarray  # training samples by peer
    attack: str | None
    attackers: set
    had_near_tie: bool = False  # whether rounding could have decided a choice among updates


@partial(jit, static_argnums=0)
def gradient(forward, params, x, y, anchor, mu):
    def loss(params):
        distance = ravel_pytree(params)[0] - ravel_pytree(anchor)[0]
        entropy = optax.softmax_cross_entropy_with_integer_labels(forward(params, x), y).mean()
        return entropy + mu / 2 * distance @ distance

    return jax.grad(loss)(params)


@partial(jit, static_argnums=0)
def descend(optimiser, params, state, direction):
    change, state = optimiser.update(direction, state, params)
    return optax.apply_updates(params, change), state


def flat(tree):
    return np.concatenate([np.ravel(leaf) for leaf in jax.tree.leaves(tree)], dtype=float)


def like(tree, vector):
    return ravel_pytree(tree)[1](vector.astype(np.float32))


def update_of(job, params, peer, step, moments):
    """Return a peer's gradient, or how far its local steps go."""
    y = job.y.max() - job.y if job.attack == "label_flip" and peer in job.attackers else job.y
    batches = step.batches[peer]
    if step.inner is None:
        return flat(gradient(job.forward, params, job.x[batches[0]], y[batches[0]], params, 0.0))
    if peer not in moments or not job.keeps_moments:
        moments[peer] = step.inner.init(params)
    local = params
    for batch in batches:
        direction = gradient(job.forward, local, job.x[batch], y[batch], params, job.proximal)
        local, moments[peer] = descend(step.inner, local, moments[peer], direction)
    return flat(params) - flat(local)


def sent_by(job, peer, updates):
    """Return what a peer sends; an attacker knows the update of every honest peer that was asked for one."""
    if peer not in job.attackers or job.attack == "label_flip":
        return updates[peer]
    honest = np.array([update for other, update in updates.items() if other not in job.attackers])
    return {
        "sign_flip": -3 * updates[peer],
        "ipm": -2 * honest.mean(axis=0),
        "alie": honest.mean(axis=0) - 1.5 * honest.std(axis=0),
    }[job.attack]


def lowest(job, scores, count):
    order = scores.argsort(kind="stable")
    if count < len(scores):
        job.had_near_tie |= 0 < scores[order[count]] - scores[order[count - 1]] < 1e-4 * scores[order[count]]
    return order[:count]


def aggregate(job, rows, sizes=None):
    name, f = job.aggregator, job.f
    n, squares = len(rows), ((rows[:, None] - rows) ** 2).sum(axis=2)
    if name in ("mean", "weighted_mean"):
        return np.average(rows, axis=0, weights=sizes if name == "weighted_mean" else None)
    if name == "median":
        return np.median(rows, axis=0)
    if name == "trimmed_mean":
        return np.sort(rows, axis=0)[f : n - f].mean(axis=0)
    if name == "nnm":
        return np.median([rows[lowest(job, each, n - f)].mean(axis=0) for each in squares], axis=0)
    if name in ("krum", "multi_krum"):
        scores = np.sort(squares, axis=1)[:, 1 : n - f - 1].sum(axis=1)
        return rows[lowest(job, scores, 1 if name == "krum" else n - f - 2)].mean(axis=0)
    assert name == "centered_clip"
    centre = rows.mean(axis=0)
    for _ in range(300):
        distances = np.linalg.norm(rows - centre, axis=1)
        centre = np.average(rows, axis=0, weights=1 / np.maximum(job.radius, distances))
    return centre


def train_shared(job, params, rounds):
    """Return the one model of all peers, in a list."""
    state, moments = job.outer.init(params), {}
    for step in rounds:
        updates = {peer: update_of(job, params, peer, step, moments) for peer in step.batches}
        rows = np.array([sent_by(job, peer, updates) for peer in step.present])
        total, width = np.zeros(rows.shape[1]), -(-rows.shape[1] // len(step.partitions))
        for place in np.flatnonzero(step.partitions):
            part = slice(place * width, (place + 1) * width)
            total[part] = aggregate(job, rows[:, part], job.sizes[step.present])
        params, state = descend(job.outer, params, state, like(params, total))
    return [params]


def train_gossip(job, params, rounds, neighbours, late):
    """Return the models of the honest peers that are left; each adapts, then combines, on a regular graph.

    `late` holds the step, sender and receiver of each model that missed its deadline.
    """
    models, moments = dict.fromkeys(neighbours, params), {}
    states, false_states = (dict.fromkeys(neighbours, job.outer.init(params)) for _ in range(2))
    for at, step in enumerate(rounds):
        updates = {peer: update_of(job, models[peer], peer, step, moments) for peer in step.present}
        own, told = {}, {}
        for peer in step.present:  # an attacker keeps an honest model, and sends another
            true, claimed = like(params, updates[peer]), like(params, sent_by(job, peer, updates))
            own[peer], states[peer] = descend(job.outer, models[peer], states[peer], true)
            told[peer], false_states[peer] = descend(job.outer, models[peer], false_states[peer], claimed)
        for peer in step.present:
            heard = [told[other] for other in neighbours[peer] if other in told and (at, other, peer) not in late]
            if job.aggregator == "mean":  # the weight of an absent neighbour stays at home
                heard += [own[peer]] * (len(neighbours[peer]) - len(heard))
            rows = np.array([flat(model) for model in (own[peer], *heard)])
            models[peer] = like(params, aggregate(job, rows))
    return [models[peer] for peer in rounds[-1].present if peer not in job.attackers]
