"""Running statistics come from samples that stand for the data, and are computed once for each set of weights."""

from dataclasses import dataclass, field, replace

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.learning.engine import kernels
from simdfl.learning.engine.calibration import calibration_rows, for_inference
from simdfl.learning.model import Model

RNG = np.random.default_rng(0)
Y = np.arange(2048, dtype=np.int32) % 2
X = (Y[:, None] + RNG.normal(scale=0.1, size=(2048, 1))).astype(np.float32)


@dataclass(frozen=True)
class Centring(Model):
    """Keeps the mean of its scaled samples."""

    mean: object = field(default=None, compare=False)
    shapes, forward_flops, has_statistics = ((1,),), 1.0, True

    @property
    def frozen_arrays(self):
        return self.mean

    def with_frozen(self, arrays):
        return replace(self, mean=arrays)

    def init(self, rng):
        return np.ones(1, np.float32)

    def forward(self, pieces, x):
        return x * pieces[0] - self.mean

    def calibrated(self, pieces, x):
        return self.with_frozen((x * pieces[0]).mean())


MODEL = Centring("centring", (1,), 2, 1, "float32", np.zeros((), np.float32))


def mean_of(x, model=MODEL):
    return float(for_inference(model, np.ones(1, np.float32), Dataset("", x, Y, x, Y, 2)).mean)


def test_statistics_do_not_depend_on_the_order_of_the_rows():
    assert mean_of(X) == mean_of(RNG.permutation(X)) == mean_of(np.sort(X, axis=0))
    assert abs(mean_of(X) - X.mean()) < 0.04


def test_earlier_revisions_took_every_second_of_these_rows():
    assert abs(mean_of(X, replace(MODEL, calibrates_by_content=False)) - X[::2].mean()) < 1e-6


def test_duplicates_keep_their_proportion():
    x = (np.arange(8192) % 4 == 0).astype(np.float32)[:, None]
    assert x[calibration_rows(x, by_content=True)].mean() == 0.25


def test_each_set_of_weights_is_calibrated_once(monkeypatch):
    calibrate, seen, data = kernels.calibrate, [], Dataset("", X, Y, X, Y, 2)
    monkeypatch.setattr(kernels, "calibrate", lambda *given: seen.append(given[1][0]) or calibrate(*given))
    means = [float(for_inference(MODEL, np.float32([scale]), data).mean) for scale in (1, 2, 1, 2)]
    assert seen == [1, 2]
    assert means == [means[0], 2 * means[0]] * 2
