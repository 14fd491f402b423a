"""Turns of a small least-squares problem, to try a behaviour on."""

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache, cached_property

import numpy as np

from simdfl.data.dataset import Dataset, make_synthetic
from simdfl.learning.poison import Poison
from simdfl.peers.behaviour import Coalition, GradientSource, Turn
from simdfl.rng import Rng
from simdfl.testing.tools import read_only


@dataclass(frozen=True)
class LeastSquares:
    """A small learning problem with exact gradients.

    Peer i holds in step t a batch of features F (batch, features) and labels y, and owes the gradient of
    ``||F W - onehot(y)||^2 / (2 batch)`` at fixed random weights W (features, classes), flattened.

    Parameters
    ----------
    n_features, n_classes, batch : int
    seed : int
        Determines weights and batches.
    """

    n_features: int = 7
    n_classes: int = 3
    batch: int = 16
    seed: int = 0

    @property
    def size(self) -> int:
        """Entries d of a gradient."""
        return self.n_features * self.n_classes

    @cached_property
    def data(self) -> Dataset:
        """Samples from which a poison takes its substitutes."""
        return make_synthetic(Rng(self.seed).stream("data"), dim=self.n_features, n_classes=self.n_classes)

    @cached_property
    def weights(self) -> np.ndarray:
        """The weights W (features, classes)."""
        return Rng(self.seed).stream("weights").standard_normal((self.n_features, self.n_classes))

    def gradient(self, step: int, peer: int, poison: Poison | None = None) -> np.ndarray:
        """Return the gradient (d,) float32 that `peer` owes in `step`, its batch poisoned first if asked."""
        records = Rng(self.seed).stream("batch", step, peer)
        features = records.standard_normal((self.batch, self.n_features))
        labels = records.integers(self.n_classes, size=self.batch)
        if poison is not None:
            x, y = read_only(features.astype(np.float32)), read_only(labels.astype(np.int32))
            poisoned, labels = poison.apply(x, y, self.data, Rng(self.seed).key("batch", step, peer))
            features = features if poisoned is x else poisoned.astype(np.float64)
        error = features @ self.weights - np.eye(self.n_classes)[labels]
        return (features.T @ error / self.batch).reshape(-1).astype(np.float32)

    def source(self, step: int) -> GradientSource:
        """Return all peers' gradients of a step, each computed once and read-only, as a run hands them out."""

        @cache
        def gradient_of(peer: int, poison: Poison | None = None) -> np.ndarray:
            return read_only(self.gradient(step, peer, poison))

        return gradient_of


def make_coalition(
    members: Iterable[int] = (1, 2, 5), n_peers: int = 9, n_classes: int = 3, seed: int = 0
) -> Coalition:
    """Return a coalition of `members` among `n_peers`, with a generator of its own."""
    return Coalition(frozenset(members), n_peers, n_classes, Rng(seed))


def make_turn(
    step: int = 0,
    peer: int = 0,
    n_peers: int = 9,
    validators: Iterable[int] = (),
    problem: LeastSquares | None = None,
) -> Turn:
    """Return one peer's view of a step of a small learning problem.

    Parameters
    ----------
    step, peer : int
        Which step, and who decides.
    n_peers : int
        The roster is 0 … n_peers - 1.
    validators : iterable of int
        Peers that owe no gradient in this step.
    problem : LeastSquares, optional
        Where gradients come from.

    Examples
    --------
    >>> turn = make_turn(step=3, peer=1, n_peers=4, validators=[2])
    >>> turn.contributors, turn.own_gradient().shape
    ([0, 1, 3], (21,))
    """
    roster, excused = list(range(n_peers)), set(validators)
    contributors = [other for other in roster if other not in excused]
    problem = problem or LeastSquares()
    weights, shapes = read_only(problem.weights.astype(np.float32).ravel()), (problem.weights.shape,)
    return Turn(step, peer, roster, contributors, problem.source(step), weights=weights, shapes=shapes)
