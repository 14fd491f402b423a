"""The view of aggregation: the updates of a step in a plane, with what four aggregators make of them.

All aggregators work on the full vectors. The plane is centred on CenteredClip's result, and keeps every point's
true distance from it, so that the circle of radius τ separates exactly the updates that are clipped. Only the
direction of a point is a projection.
"""

from collections import defaultdict
from typing import Any

import numpy as np

from simdfl.aggregation.clipping import centered_clip
from simdfl.aggregation.coordinatewise import Median
from simdfl.aggregation.krum import Krum
from simdfl.aggregation.rules import Mean
from simdfl.aggregation.span import clip_factors
from simdfl.lab.settings import Settings
from simdfl.lab.views.observed import about, figure
from simdfl.lab.what_if import scenario_to_run
from simdfl.results.replay.calls import told_blocks
from simdfl.simulation import RunResult, build


def show(settings: Settings) -> dict[str, Any]:
    """Return, for each step of a run, the updates that were aggregated and the four aggregates."""
    world = build(scenario_to_run(settings))
    sent: dict[int, dict[int, np.ndarray]] = defaultdict(dict)
    world.observer.gradients.watch = lambda step, peer, update: sent[step].update({peer: np.array(update)})
    run = world.run()
    told, included, steps = about(run, settings.steps), _included(run), []
    table = {(row["step"], row["peer"]): row for row in run.gradients}
    for row in run.steps:
        step = row["step"]
        peers = [peer for peer in sorted(sent[step]) if included is None or peer in included.get(step, ())]
        honest = [told["byzantine"][peer] is None or step < told["byzantine"][peer] for peer in peers]
        shown: dict[str, Any] = {"updates": [], "aggregates": {}}
        if any(honest):
            shown = compare(np.stack([sent[step][peer] for peer in peers]), np.array(honest), settings.radius)
        for peer, update in zip(peers, shown["updates"]):
            update |= {"peer": peer, "relative_length": table.get((step, peer), {}).get("relative_length")}
        steps.append({"number": step, "accuracy": row["accuracy"], "back_to": row["rolled_back_to"], **shown})
    return told | {
        "steps": steps,
        "radius": settings.radius,
        "dimensions": len(run.params),
        "used": "mean" if included is None else "clip",
    }


def _included(run: RunResult) -> dict[int, list[int]] | None:
    """Return by step whose updates the chain has included; None without a chain, where all are."""
    if run.terms is None:
        return None
    calls = (call for block in told_blocks(run.blocks, run.terms.members) for call in block.calls)
    events = (event for call in calls for event in call.events if event.name == "Counted")
    return {event.fields["step"]: event.fields["counted"] for event in events}


def compare(updates: np.ndarray, is_honest: np.ndarray, radius: float) -> dict[str, Any]:
    """Return the places of updates and aggregates in the plane, and how far each is from the honest mean.

    Parameters
    ----------
    updates : (n, d) float32
    is_honest : (n,) bool
        At least one is. Krum is told how many are not.
    radius : float
        Of CenteredClip.
    """
    krum = Krum(int((~is_honest).sum()))
    [chosen] = krum.score().best(updates)
    aggregates = {
        "honest": Mean()(updates[is_honest]),
        "mean": Mean()(updates),
        "median": Median()(updates),
        "krum": updates[chosen],
        "clip": centered_clip(updates, None, radius).value,
    }
    points = np.vstack([updates, *aggregates.values()]).astype(np.float64)
    n, goal, offsets = len(updates), points[len(updates)], points - points[-1]
    distances, angles = np.linalg.norm(offsets, axis=1), _angles(offsets, np.flatnonzero(is_honest), goal)
    lengths = np.linalg.norm(points, axis=1)
    cosines = points @ goal / np.maximum(lengths * lengths[n], np.finfo(float).tiny)
    told = [
        {
            "distance": figure(distances[k]),
            "angle": round(float(angles[k]), 3),
            "length": figure(lengths[k]),
            "error": figure(float(np.linalg.norm(points[k] - goal))),
            "cosine": round(float(cosines[k]), 2),
        }
        for k in range(len(points))
    ]
    scores = krum.score()(np.array([((points[:n] - point) ** 2).sum(axis=1) for point in points[:n]]))
    for update, honest, factor, score in zip(told, is_honest, clip_factors(distances[:n], radius), scores):
        update |= {"is_honest": bool(honest), "factor": figure(factor), "score": figure(score) if n > 1 else 0}
    return {
        "updates": told[:n],
        "aggregates": dict(zip(aggregates, told[n:], strict=True)),
        "krum": {"f": krum.f, "neighbours": krum.score().places(n), "chosen": chosen},
    }


def _angles(offsets: np.ndarray, honest: np.ndarray, goal: np.ndarray) -> np.ndarray:
    """Return the directions (m,) of offsets (m, d) in the plane; `honest` are the rows of honest updates.

    The first axis is the honest mean `goal`. The second is the direction across it in which honest updates differ
    most. Both are scaled by the spread of the honest updates, which would otherwise lie along the second.
    """
    tiny = np.finfo(float).tiny
    along = goal / max(float(np.linalg.norm(goal)), tiny)
    rest = offsets[honest] - np.outer(offsets[honest] @ along, along)
    weights = np.linalg.eigh(rest @ rest.T)[1][:, -1]
    across = (weights * np.sign(weights[np.argmax(np.abs(weights))])) @ rest
    x, y = offsets @ along, offsets @ across
    spread_x, spread_y = (float(np.linalg.norm(values[honest])) for values in (x, y))
    return np.arctan2(y * spread_x, x * spread_y)
