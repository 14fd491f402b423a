"""Two guards of any data set, whatever has read it: test samples that are trained on, and constant inputs.

Both look at a bounded number of drawn samples, the *probes*, so that large data cost little.
"""

import math
from collections.abc import Iterator
from dataclasses import replace

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.doubts import refuse_guess
from simdfl.data.sparse_rows import SparseRows
from simdfl.data.splitting import TESTED_ON_TRAINING
from simdfl.notices import CONSTANT_INPUTS, Notice, notify
from simdfl.rng import Rng

KEY = "learning.dataset"
MOST_PROBES, FEWEST_PROBES = 2000, 100
PROBED_VALUES = 2**22
"""Between these bounds, the probes of a split hold so many values; so does a chunk that is hashed at once."""
SIEVE_COLUMNS, SIEVE_BITS = 16, 20
"""A training sample is hashed in full only if a short hash of its most varied columns is that of a probe."""
LEAST_EXCESS = 0.05
"""The share of the test samples by which the repeated ones must exceed what chance explains."""
SIGNIFICANCE = 1e-10
"""For Fisher's exact test. It is this low because training samples have their copies in pairs."""
FEWEST_COMPARED = 20
"""Fewer samples can be equal by chance."""
LEAST_SPREAD = 0.01
"""An input varies if its range is at least this, and at least this share of its magnitude."""


def data_notices(data: Dataset) -> Iterator[Notice]:
    """Yield a notice if the inputs are nearly constant."""
    trained, tested = _both_probes(_sketched(data.x_train), _sketched(data.x_test))
    for split, probes in (("training", trained), ("test", tested)):
        if _is_nearly_constant(probes):
            yield Notice(
                f"{KEY}: the {split} samples are nearly all alike, as no input varies by more than "
                f"{np.ptp(probes, axis=0).max():.2g} among them; check how they were read and scaled.",
                CONSTANT_INPUTS,
                KEY,
            )
            return


def without_trained_samples(data: Dataset, is_private: bool = False) -> Dataset:
    """Return a data set without the test samples that occur in training, if far more do than chance explains.

    If all do, the user tests on the training samples, and the data stay as they are.

    Raises
    ------
    UserError
        If too few would remain, or if the data are private: the size of the test set would then count members
        of the training set.
    """
    x_train, x_test = _sketched(data.x_train), _sketched(data.x_test)
    trained, tested = _both_probes(x_train, x_test)
    if len(tested) < 2 or _is_nearly_constant(trained):
        return data
    share, chance = _repeated_share_and_chance(_as_rows(x_train), trained, tested)
    if not _is_far_above(share, chance, len(tested), len(trained)):
        return data
    fresh = np.flatnonzero(~np.isin(_hashes(_as_rows(x_test)), _hashes(_as_rows(x_train))))
    if not len(fresh):
        if not is_private:
            notify(TESTED_ON_TRAINING)
        return data
    if is_private or len(fresh) < min(FEWEST_COMPARED, len(x_test) / 2):
        refuse_guess(f"{KEY}: many test samples also occur in training; give test data that are not trained on")
    if is_private:
        return data
    notify(
        f"{KEY}: the scores are those of the {len(fresh):,} test samples that do not occur in training; the "
        f"other {len(x_test) - len(fresh):,} are left out.",
        "held_out",
        KEY,
    )
    users = data.test_users
    users = users[fresh] if users is not None and len(users) == len(x_test) else None
    return replace(data, x_test=data.x_test.take(fresh, axis=0), y_test=data.y_test[fresh], test_users=users)


def _both_probes(x_train: np.ndarray, x_test: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    rng = Rng(0).stream("data-probes")
    return _probes(x_train, rng), _probes(x_test, rng)


def _sketched(x: np.ndarray) -> np.ndarray:
    """Return sparse samples as a few random projections, which are equal where the samples are."""
    if not isinstance(x, SparseRows):
        return x
    directions = Rng(0).stream("data-sketch").standard_normal((x.shape[1], SIEVE_COLUMNS), np.float32)
    return np.asarray(x.matrix @ directions)


def _as_rows(x: np.ndarray) -> np.ndarray:
    return x.reshape(len(x), math.prod(x.shape[1:]))


def _probes(x: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return some samples (k, d), drawn without replacement."""
    fitting = PROBED_VALUES // max(1, math.prod(x.shape[1:]))
    count = min(len(x), MOST_PROBES, max(FEWEST_PROBES, fitting))
    return _as_rows(x[rng.choice(len(x), count, replace=False)])


def _is_nearly_constant(probes: np.ndarray) -> bool:
    if len(probes) < FEWEST_COMPARED or not probes.size:
        return False
    low, high = probes.min(axis=0).astype(float), probes.max(axis=0).astype(float)
    return bool((high - low < LEAST_SPREAD * np.maximum(1, abs(high))).all())


def _repeated_share_and_chance(rows: np.ndarray, trained: np.ndarray, tested: np.ndarray) -> tuple[float, float]:
    """Return the share of the test probes that occur among the training `rows`, and what chance would give.

    Data with few distinct inputs repeat themselves everywhere. So a fresh sample occurs in training about as
    often as a training sample has a second copy there (Good and Turing's estimate). That is too high if sites
    have copies of the same samples, so the repeats within the test set give a second bound.
    """
    candidates = _candidate_hashes(rows, np.concatenate([trained, tested]))
    of_tested = _hashes(tested)
    share = np.mean(_occurrences(candidates, of_tested) > 0)
    by_training = np.mean(_occurrences(candidates, _hashes(trained)) > 1)
    equal_pairs = np.sum(_occurrences(np.sort(of_tested), of_tested) - 1) / 2
    most_equal_pairs = equal_pairs + 3 * math.sqrt(equal_pairs) + 7  # a Poisson count's upper limit, at 99.8 %
    by_test = len(rows) * most_equal_pairs / math.comb(len(tested), 2)
    return float(share), float(min(by_training, by_test))


def _is_far_above(share: float, chance: float, n_tested: int, n_trained: int) -> bool:
    """Return whether the excess is large, beyond the error of both estimates, and at least doubles the odds."""
    doubles_odds = share * (1 - chance) > 2 * chance * (1 - share)
    if share - chance <= LEAST_EXCESS or not doubles_odds:
        return False
    from scipy.stats import hypergeom  # it takes long to import

    repeated, by_chance = round(share * n_tested), math.ceil(chance * n_trained)
    return bool(hypergeom.sf(repeated - 1, n_tested + n_trained, repeated + by_chance, n_tested) < SIGNIFICANCE)


def _candidate_hashes(rows: np.ndarray, probes: np.ndarray) -> np.ndarray:
    """Return the sorted hashes of all rows that may equal a probe."""
    columns = np.sort(np.argsort(-probes.std(axis=0, dtype=float))[:SIEVE_COLUMNS])

    def short_hashes(some: np.ndarray) -> np.ndarray:
        return _hashes(some.take(columns, axis=1)) >> np.uint64(64 - SIEVE_BITS)

    is_wanted = np.zeros(2**SIEVE_BITS, bool)
    is_wanted[short_hashes(probes)] = True
    step = max(1, PROBED_VALUES // max(1, rows.shape[1]))
    found = []
    for start in range(0, len(rows), step):
        chunk = rows[start : start + step]
        found.append(_hashes(chunk[is_wanted[short_hashes(chunk)]]))
    return np.sort(np.concatenate(found))


def _hashes(rows: np.ndarray) -> np.ndarray:
    """Return a 64-bit hash of each row (k, d)."""
    bits = np.ascontiguousarray(rows, np.float32).view(np.uint32)
    factors = Rng(0).stream("data-hash").integers(2**64, size=rows.shape[1], dtype=np.uint64)
    return np.einsum("kd,d->k", bits, factors)


def _occurrences(ascending: np.ndarray, values: np.ndarray) -> np.ndarray:
    """Return how often each value occurs in a sorted array."""
    return np.searchsorted(ascending, values, "right") - np.searchsorted(ascending, values, "left")
