"""The final accuracy broken down by peer and by class."""

import math
from collections.abc import Sequence

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.learning.metrics.by_class import class_metrics, ratio
from simdfl.learning.metrics.by_peer import peer_tests
from simdfl.simulation.recording.observer import FinalModel
from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World


def add_peer_accuracy(world: World, final: FinalModel, rows: list[Row]) -> Row:
    """Add to the peers' rows the accuracy on their own distributions, and return that of the honest ones."""
    engine, partition = world.training.engine, world.training.partition
    is_personal = bool(world.observer.personal_models)
    shared = {"shared_accuracy": engine.evaluate(final.params).accuracy} if is_personal else {}
    can_differ = engine.model.objective.has_classes and (partition is not None or final.by_peer)
    tests = peer_tests(engine.dataset, partition, len(rows)) if can_differ else None
    if tests is None:
        for row in rows:
            row.update(accuracy=None, test_samples=None)
        return shared
    accuracies = np.full(len(rows), np.nan) if final.by_peer else tests.accuracies(engine.test_hits(final.params))
    for peer, params in final.by_peer.items():
        accuracies[peer] = tests.accuracies(engine.test_hits(params))[peer]
    for row, accuracy, size in zip(rows, accuracies.tolist(), tests.sizes().tolist(), strict=True):
        row.update(accuracy=_defined(accuracy), test_samples=size)
    honest = accuracies[list(world.observer.honest)]
    ranked = np.sort(honest[~np.isnan(honest)])
    if not len(ranked):
        return shared
    return shared | {
        "peers_tested_on": tests.kind,
        "peer_accuracy_mean": float(ranked.mean()),
        "peer_accuracy_std": float(ranked.std()),
        "peer_accuracy_worst_tenth": float(ranked[: math.ceil(len(ranked) / 10)].mean()),
    }


def class_breakdown(world: World, final: FinalModel) -> tuple[list[Row], Row]:
    """Return the table ``classes`` and its figures, as means over the models whose accuracy is reported."""
    engine, dataset = world.training.engine, world.training.engine.dataset
    if not (engine.model.objective.has_classes and dataset.has_classes):
        return [], {}
    models = [
        class_metrics(engine.test_outputs(one), dataset.y_test) for one in final.evaluated or [final.params]
    ]
    metrics = {name: np.stack([model[name] for model in models]) for name in models[0]}
    macro = {name: _defined(_mean(_mean(values.T))) for name, values in metrics.items()}
    by_class = {name: _mean(values) for name, values in metrics.items()}
    return _class_rows(dataset, by_class), {
        "macro_recall": macro["recall"],
        "worst_recall": float(np.nanmin(by_class["recall"])),
        "macro_f1": macro["f1"],
        "auc": macro["auc"],
    }


def _class_rows(dataset: Dataset, metrics: dict[str, np.ndarray]) -> list[Row]:
    names: Sequence[object] = dataset.class_names or range(dataset.n_classes)
    sizes = np.bincount(dataset.y_test, minlength=len(names)).tolist()
    return [
        {"label": label, "name": str(name), "test_samples": sizes[label]}
        | {metric: _defined(values[label]) for metric, values in metrics.items()}
        for label, name in enumerate(names)
    ]


def _mean(values: np.ndarray) -> np.ndarray:
    """Return the mean along the first axis of what is not NaN; ``nanmean`` would warn where all is."""
    return ratio(np.nansum(values, axis=0), np.sum(~np.isnan(values), axis=0))


def _defined(value: float | np.ndarray) -> float | None:
    return None if math.isnan(value) else float(value)
