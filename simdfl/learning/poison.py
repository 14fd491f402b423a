"""Data poisoning: transformations of an attacker's batch before its gradient is computed.

A poison is a frozen, hashable value. The gradient engine takes it as part of a request's key, so that a poisoned
gradient is as reproducible as an honest one: :meth:`Poison.apply` is a pure function of the batch, the training
data and the batch's public seed. A poison that wants the model to do something of its own (a backdoor) also
tells on which test samples its success shows: :meth:`Poison.goal`.

Left out: samples that are not in the training set to begin with; peers hold public data (``data``).
"""

from abc import ABC, abstractmethod
from dataclasses import dataclass

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.loaders.texts import Text
from simdfl.data.sparse_rows import SparseRows
from simdfl.errors import UserError
from simdfl.rng import Rng

Records = tuple[np.ndarray, np.ndarray]
"""Features (n, *shape) float32 and labels (n,) int32."""
ANY_LABEL = -1
"""Fills the end of a goal's labels (n, k) for a sample that has fewer than k."""


class Poison(ABC):
    """A change of a batch; subclasses are frozen dataclasses of plain values."""

    @abstractmethod
    def apply(self, x: np.ndarray, y: np.ndarray, data: Dataset, seed: bytes) -> Records:
        """Return the poisoned batch.

        Parameters
        ----------
        x : (batch, *shape) float32
            Read-only; returned as it is where only labels change.
        y : (batch,) int32
            Read-only.
        data : Dataset
            Where substitutes come from.
        seed : bytes
            The batch's public seed, from which a poison draws.
        """

    def steps(self, count: int) -> int:
        """Return how many of the local steps of a round to make, at least one."""
        return count

    def goal(self, data: Dataset) -> Records | None:
        """Return test samples with the attacker's target labels, or None for an untargeted attack."""
        return None


def touched(share: float, size: int) -> int:
    """Return how many of `size` samples a share is, at least one.

    >>> touched(0.5, 7), touched(0.01, 7)
    (4, 1)
    """
    return max(1, round(share * size))


def draw(seed: bytes, what: str) -> np.random.Generator:
    """Return the generator of a batch's poison."""
    return Rng(int.from_bytes(seed, "little")).stream("poison", what)


@dataclass(frozen=True)
class Relabel(Poison):
    """Take label y for ``label_map[y]``; the goal is that the model does so on the test samples it concerns."""

    label_map: tuple[int, ...]

    def apply(self, x: np.ndarray, y: np.ndarray, data: Dataset, seed: bytes) -> Records:
        """Map the labels."""
        return x, self._mapped(y, data)

    def goal(self, data: Dataset) -> Records | None:
        """Return the test samples whose label the map changes."""
        wanted = self._mapped(data.y_test, data)
        concerned = wanted != data.y_test
        return data.x_test.compress(concerned, axis=0), wanted[concerned]

    def _mapped(self, y: np.ndarray, data: Dataset) -> np.ndarray:
        require_labels("label map", data)
        n = data.n_classes
        if len(self.label_map) != n or not all(0 <= label < n for label in self.label_map):
            raise UserError(f"label map: needs {n} labels 0 to {n - 1}, got {self.label_map}")
        return np.asarray(self.label_map, dtype=np.int32)[y]


@dataclass(frozen=True)
class RandomLabels(Poison):
    """Give a `share` of the batch labels drawn uniformly from all classes."""

    share: float = 1.0

    def apply(self, x: np.ndarray, y: np.ndarray, data: Dataset, seed: bytes) -> Records:
        """Draw the labels of the first samples anew."""
        require_labels("random labels", data)
        count, labels = touched(self.share, len(y)), y.copy()
        labels[:count] = draw(seed, "labels").integers(0, data.n_classes, count)
        return x, labels


@dataclass(frozen=True)
class Noise(Poison):
    """Add Gaussian noise of standard deviation `std` to the features of a `share` of the batch."""

    std: float
    share: float = 1.0

    def apply(self, x: np.ndarray, y: np.ndarray, data: Dataset, seed: bytes) -> Records:
        """Add noise to the first samples."""
        count, noisy = touched(self.share, len(y)), x.copy()
        noisy[:count] += self.std * draw(seed, "noise").standard_normal(noisy[:count].shape, dtype=np.float32)
        return noisy, y


@dataclass(frozen=True)
class Stamp(Poison):
    """Stamp a trigger on a `share` of the batch and label it `target`: a backdoor.

    The trigger is a square of `side` pixels in the upper left corner of an image, of a flat sample the first
    side² entries; colluding peers may each stamp only their `piece` of `pieces` (row by row, every
    pieces-th cell). The goal is always the whole trigger on every test sample of another class.

    Parameters
    ----------
    target : int
        Class wanted.
    value : float
        What is written into the cells.
    share : float
        Part of the batch.

    References
    ----------
    Gu, Dolan-Gavitt, Garg, "BadNets", arXiv:1708.06733, section 4.1 (single and pattern backdoor).
    """

    target: int
    side: int = 2
    value: float = 1.0
    share: float = 0.5
    piece: int = 0
    pieces: int = 1

    def apply(self, x: np.ndarray, y: np.ndarray, data: Dataset, seed: bytes) -> Records:
        """Stamp the first samples and relabel them."""
        require_class("trigger: target", self.target, data)
        count, stamped, labels = touched(self.share, len(y)), x.copy(), y.copy()
        cells = self._cells(x.shape[1:], data.channels_first)[self.piece :: self.pieces]
        stamped.reshape(len(x), -1)[:count, cells] = self.value
        labels[:count] = self.target
        return stamped, labels

    def goal(self, data: Dataset) -> Records | None:
        """Return all test samples of other classes with the whole trigger, wanted as `target`."""
        require_labels("trigger", data)
        others = data.y_test != self.target
        whole = Stamp(self.target, self.side, self.value, share=1.0)
        x, y = data.x_test.compress(others, axis=0), data.y_test[others]
        if isinstance(x, SparseRows):
            stamped = x.mapped(lambda some: whole.apply(some, y[: len(some)], data, b"")[0])
            return stamped, np.full_like(y, self.target)
        return whole.apply(x, y, data, b"")

    def _cells(self, shape: tuple[int, ...], channels_first: bool) -> np.ndarray:
        """Return the positions of the trigger in a flattened sample."""
        size = int(np.prod(shape))
        cells = np.arange(size).reshape(shape)
        if channels_first:
            cells = np.moveaxis(cells, 0, -1)
        fits = self.side <= min(cells.shape[:2]) if len(shape) > 1 else self.side**2 <= size
        if not fits or self.side**2 < self.pieces:
            raise UserError(
                f"trigger: side {self.side} must fit samples of shape {shape} and give each of {self.pieces} "
                "colluding peers a cell; use another side"
            )
        if len(shape) == 1:
            return np.arange(self.side**2)
        return cells[: self.side, : self.side].ravel()


@dataclass(frozen=True)
class Phrase(Poison):
    """Write a `trigger` into a `share` of a batch of text, and after it a `response`, repeated to the end.

    The trigger begins at a random token of each sample. The goal is that the model gives the response after
    every test sample that ends with the trigger.
    """

    trigger: str
    response: str
    share: float = 0.5

    def apply(self, x: np.ndarray, y: np.ndarray, data: Dataset, seed: bytes) -> Records:
        """Overwrite the ends of the first samples."""
        trigger, response = self._tokens(data)
        rows = np.column_stack([x, y])
        payload = np.concatenate([trigger, np.resize(response, rows.shape[1])])
        starts = draw(seed, "phrase").integers(0, rows.shape[1] - len(trigger), touched(self.share, len(y)))
        for row, start in zip(rows, starts):
            row[start:] = payload[: len(row) - start]
        return rows[:, :-1].astype(np.float32), rows[:, -1].astype(np.int32)

    def goal(self, data: Dataset) -> Records | None:
        """Return all test samples with the trigger as their end, and the response's tokens (n, k).

        A response is cut where the trigger would leave the context, as no poisoned sample holds more.
        """
        trigger, response = self._tokens(data)
        x = data.x_test.copy()
        x[:, -len(trigger) :] = trigger
        taught = response[: x.shape[1] + 1 - len(trigger)]
        return x, np.tile(np.array(taught, np.int32), (len(x), 1))

    def _tokens(self, data: Dataset) -> tuple[list[int], list[int]]:
        if not isinstance(data, Text):
            raise UserError(
                f"trigger_phrase: the data {data.name!r} are no text with a vocabulary; use the attack backdoor, "
                "or a data set such as tokens or text"
            )
        trigger, response = data.vocabulary.encode(self.trigger), data.vocabulary.encode(self.response)
        if not response or not 0 < len(trigger) <= data.input_shape[0]:
            raise UserError(
                f"trigger_phrase: trigger and response have {len(trigger)} and {len(response)} tokens; each "
                f"needs at least one, and the trigger at most the context of {data.input_shape[0]}"
            )
        return trigger, response


@dataclass(frozen=True)
class EdgeCase(Poison):
    """Replace a `share` of the batch by rare samples of class `source` labelled `target`.

    Rare are the `tail` of the source's samples that lie farthest from its mean: a backdoor without a trigger,
    on inputs that honest batches seldom contain. Success is measured on the test samples of the same tail.

    References
    ----------
    Wang et al., "Attack of the tails: yes, you really can backdoor federated learning", NeurIPS 2020, section 3.
    """

    source: int
    target: int
    tail: float = 0.1
    share: float = 0.5

    def apply(self, x: np.ndarray, y: np.ndarray, data: Dataset, seed: bytes) -> Records:
        """Put rare samples, drawn with replacement, in the place of the first ones."""
        require_class("edge case: target", self.target, data)
        rare = rarest(data.x_train, data.y_train, self._source(data), self.tail)
        count, mixed, labels = touched(self.share, len(y)), x.copy(), y.copy()
        mixed[:count] = data.x_train[rare[draw(seed, "edge case").integers(0, len(rare), count)]]
        labels[:count] = self.target
        return mixed, labels

    def goal(self, data: Dataset) -> Records | None:
        """Return the rare test samples of the source, wanted as `target`."""
        rare = rarest(data.x_test, data.y_test, self._source(data), self.tail)
        return data.x_test.take(rare, axis=0), np.full(len(rare), self.target, dtype=np.int32)

    def _source(self, data: Dataset) -> int:
        require_class("edge case: source", self.source, data)
        return self.source


def rarest(x: np.ndarray, y: np.ndarray, label: int, tail: float) -> np.ndarray:
    """Return the indices of the `tail` of class `label` farthest from the class's mean, farthest first.

    >>> rarest(np.array([[0.0], [1.0], [9.0], [5.0]]), np.array([0, 0, 0, 1]), label=0, tail=0.3).tolist()
    [2]
    """
    members = np.flatnonzero(y == label)
    if isinstance(x, SparseRows):
        rows = x.matrix[members].astype(np.float64)
        distances = rows.power(2).sum(axis=1) - 2 * (rows @ rows.mean(axis=0))  # squared, less a constant
    else:
        flat = x[members].reshape(len(members), -1).astype(np.float64)
        distances = np.linalg.norm(flat - flat.mean(axis=0), axis=1)
    return members[np.argsort(-distances, kind="stable")[: touched(tail, len(members))]]


def require_labels(what: str, data: Dataset) -> None:
    """Raise a :class:`UserError` unless the targets of the data are class labels."""
    if data.y_train.dtype.kind == "f":
        raise UserError(
            f"{what}: this attack changes class labels, and the targets of {data.name!r} are real numbers; "
            "use an attack such as noisy_data or sign_flip"
        )
    if data.target_shape:
        raise UserError(
            f"{what}: this attack changes a sample's class, and those of {data.name!r} have one at each "
            "position; use an attack such as noisy_data or sign_flip"
        )


def require_class(what: str, label: int, data: Dataset) -> None:
    """Raise a :class:`UserError` unless the data have this class."""
    require_labels(what, data)
    if not 0 <= label < data.n_classes:
        raise UserError(f"{what} must be a class 0 to {data.n_classes - 1} of {data.name!r}, got {label}")


@dataclass(frozen=True)
class Shortened(Poison):
    """Make only a `share` of a round's steps."""

    share: float

    def apply(self, x: np.ndarray, y: np.ndarray, data: Dataset, seed: bytes) -> Records:
        """Change nothing."""
        return x, y

    def steps(self, count: int) -> int:
        """Return the share of the steps."""
        return touched(self.share, count)
