"""Epochs, full batches and the terms of a round, against softmax regression in NumPy."""

from contextlib import closing
from dataclasses import replace

import numpy as np
import pytest
from scipy.special import softmax

from simdfl.crypto.hashing import xof
from simdfl.data.dataset import make_synthetic
from simdfl.learning.engine import local_epochs
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.engine.local_steps import make_local_steps
from simdfl.learning.losses import Loss, cross_entropy
from simdfl.learning.models import make_model
from simdfl.learning.poison import Noise, Shortened
from simdfl.learning.sampling import batch_indices, batch_seed, epoch_indices
from simdfl.rng import Rng
from simdfl.scenario.sections import LocalStepsConfig
from simdfl.support.store import NOTHING, Store

DATA = make_synthetic(Rng(1).stream("data"), n_train=700, n_test=10, dim=5, n_classes=3)
MODEL = make_model("logistic", {}, (5,), 3)
START = MODEL.init(Rng(1).stream("start"))
SEED = batch_seed(b"", 2, 0)
SGD = {"name": "sgd", "learning_rate": 0.05}


def engine_of(size, model=MODEL, cohorts=False, **rounds):
    section = LocalStepsConfig(**{"optimiser": SGD} | rounds) if rounds else None
    steps = make_local_steps(section, is_interpreted=model.is_portable, rounds=4)
    return GradientEngine(model, DATA, size, local_steps=steps, cohorts=cohorts)


def update(engine, samples, poison=None, correction=None):
    return engine.request(engine.put(START), SEED, poison, np.arange(samples), None, correction).value()


def gradient(weights, batch):
    x = np.column_stack([DATA.x_train[batch], np.ones(len(batch))])
    errors = softmax(x @ weights.reshape(6, 3), axis=1) - np.eye(3)[DATA.y_train[batch]]
    return (x.T @ errors).ravel() / len(batch)


def descend(batches, rate=0.05, mu=0.0, correction=0.0):
    weights = START.astype(float)
    for batch in batches:
        weights -= rate * (gradient(weights, batch) + mu * (weights - START) + correction)
    return pytest.approx(START - weights, abs=1e-5)


def two_epochs(samples, size):
    orders = epoch_indices(SEED, samples, 2).reshape(2, -1)
    return [order[at : at + size] for order in orders for at in range(0, samples, size)]


def test_each_pass_has_the_specified_order():
    stream = xof("simdfl.epochs", SEED, size=8 * 18)
    words = [int.from_bytes(stream[at : at + 8], "little") for at in range(0, len(stream), 8)]
    orders = [sorted(range(9), key=some.__getitem__) for some in (words[:9], words[9:])]
    assert epoch_indices(SEED, 9, 2).reshape(2, 9).tolist() == orders
    assert orders[0] != orders[1]


@pytest.mark.parametrize("shuffled", [True, False])
def test_a_canary_replaces_a_few_samples(shuffled):
    right, planted = (epoch_indices(batch_seed(b"", 0, 0, lot), 64, 2, shuffled=shuffled) for lot in (None, 7))
    assert 1 <= np.count_nonzero(right != planted) <= 4


def test_one_program_serves_peers_of_all_sizes():
    compiled = set()
    for samples in (1, 3, 4, 5, 23, 512, 699):
        assert update(engine_of(4, epochs=2), samples) == descend(two_epochs(samples, 4))
        compiled.add(local_epochs.loop_steps._cache_size())
    assert len(compiled) == 1


@pytest.mark.parametrize("samples", [1, 20, 128, 129, 700])
def test_a_full_batch_takes_each_sample_once(samples):
    assert update(engine_of("full"), samples) == pytest.approx(gradient(START, range(samples)), abs=1e-5)
    assert update(engine_of("full", count=3), samples) == descend([range(samples)] * 3)


def test_a_checkpoint_tells_rates_and_corrections_apart(tmp_path):
    def updates(store):
        engine = engine_of("full", count=1, optimiser=SGD | {"schedule": {"name": "cosine"}})
        engine.store = store
        return [
            engine.request(engine.put(START), batch_seed(b"", step, 0), correction=correction).value().tolist()
            for step, correction in [(0, None), (2, None), (2, START)]
        ]

    for resume in (False, True):
        with closing(Store(tmp_path / "run.store", bytes(32), 2**20, resume)) as store:
            assert updates(store) == updates(NOTHING)


def test_a_wide_batch_is_one_step():
    assert update(engine_of(300, epochs=2), 700) == descend(two_epochs(700, 300))


def test_an_own_loss_sees_no_padding():
    summed = replace(MODEL, objective=Loss(lambda logits, y: len(y) * cross_entropy(logits, y)))
    assert update(engine_of("full", summed), 7) == pytest.approx(7 * gradient(START, range(7)), abs=1e-5)


def test_poisons_act_on_the_same_batches():
    engine, batches = engine_of(4, epochs=2), two_epochs(10, 4)
    assert update(engine, 10, Noise(0.0)) == descend(batches)
    assert update(engine, 10, Noise(1.0)) != descend(batches)
    assert update(engine, 10, Shortened(2 / 3)) == descend(batches[:4])


@pytest.mark.extended
@pytest.mark.parametrize("way", ["lanes", "fused", "epochs", "portable lanes", "portable epochs"])
def test_proximal_term_correction_and_schedule_enter_each_step(way):
    model = MODEL.as_portable() if "portable" in way else MODEL
    length = {"epochs": 2} if "epochs" in way else {"count": 3}
    engine = engine_of(
        4, model, way == "fused", proximal=2.0, optimiser=SGD | {"schedule": {"name": "cosine"}}, **length
    )
    batches = two_epochs(10, 4) if "epochs" in way else batch_indices(SEED, 10, 12).reshape(3, 4)
    corrections = [None, np.linspace(-1, 1, 18), np.ones(18)]
    asked = [engine.request(engine.put(START), SEED, None, np.arange(10), None, one) for one in corrections]
    for handle, correction in zip(asked, [0.0, *corrections[1:]]):
        assert handle.value() == descend(batches, 0.025, 2.0, correction)


@pytest.mark.extended
def test_rescaled_adamw_ends_with_the_last_batch():
    rounds = {"optimiser": {"name": "adamw"}, "moments": "rescaled"}
    copies = np.zeros(12, int)  # so all batches are alike
    by_epochs, by_count = (
        engine.request(engine.put(START), SEED, None, copies).value()
        for engine in (engine_of(4, epochs=2, **rounds), engine_of(4, count=6, **rounds))
    )
    assert by_epochs == pytest.approx(by_count, abs=1e-6)
