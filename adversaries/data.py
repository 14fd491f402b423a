"""Data poisoning: attacks on the labels and features that a gradient is computed from.

The gradient is computed correctly, on a poisoned batch. With public data a validator's recomputation detects all
of these attacks; without recomputation their updates look natural.

With private data, an attacker that is active in every step poisons its samples before committing to them. That is
undetectable.
"""

from abc import ABC, abstractmethod
from typing import Any

import numpy as np

from adversaries.checks import require, require_positive, require_share
from adversaries.crowd import mean_of, settings, shared
from simdfl.learning.poison import Noise, Poison, RandomLabels, Relabel
from simdfl.peers.behaviour import Byzantine, Coalition, Turn


class DataAttack(Byzantine, ABC):
    """Base of the attacks that poison their batch; subclasses say how.

    Colluding peers with the same attack announce their gradients ahead, so that they are computed in one batch.
    """

    @abstractmethod
    def poison(self, peer: int) -> Poison:
        """Return the poison that this peer applies to its batch."""

    def private_poison(self, peer: int) -> Poison | None:
        """Return the poison that this peer applies to its private data before committing to it, or None.

        A peer that attacks only in some steps has committed to clean data.
        """
        attacks_always = (self.start_step, self.stop_step, self.period) == (0, None, 1)
        return self.poison(peer) if attacks_always else None

    def batch_poison(self, turn: Turn) -> Poison | None:
        """Return the poison while attacking."""
        return self.poison(turn.peer) if self.is_attacking(turn.step) else None

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the gradient (d,) of the poisoned batch."""
        return self.poisoned(turn)

    def poisoned(self, turn: Turn) -> np.ndarray:
        """Return the own gradient (d,) on the poisoned batch, read-only."""
        crew: set[int] = self.coalition.notes.setdefault((*settings(self), "crew"), set())
        crew.add(turn.peer)
        self.coalition.once((*settings(self), "asked", turn.step), lambda: self._ask(turn, crew))
        return turn.own_gradient(self.poison(turn.peer))

    def _ask(self, turn: Turn, crew: set[int]) -> None:
        if turn.ask is not None:
            for peer in sorted(crew.intersection(turn.contributors)):
                turn.ask(peer, self.poison(peer))


def require_label(name: str, label: int, coalition: Coalition) -> None:
    """Refuse a class that the data do not have."""
    require(0 <= label < coalition.n_classes, name, label, f"a class 0 to {coalition.n_classes - 1}")


class LabelFlip(DataAttack):
    """Label flipping: train with the labels reversed, or with one source class relabelled as a target class.

    Reversed labels are ``n_classes - 1 - y``. The update has a normal norm, so clipping hardly limits it.
    Detected by a validator's recomputation.

    Parameters
    ----------
    source, target : int or None
        If both are given, only samples of class `source` are relabelled, as `target`. The attack success rate is
        then the fraction of the source's test samples that are classified as the target.
    of : str
        Whose batches: the ``own``, or as in ByzFL all honest peers', of whose gradients the ``mean`` is sent.

    References
    ----------
    Gorbunov et al., ICML 2022, section 4.1; Tolpegin et al., "Data poisoning attacks against federated
    learning systems", ESORICS 2020, section 3 (source and target class).
    """

    def __init__(
        self, *, source: int | None = None, target: int | None = None, of: str = "own", **base: Any
    ) -> None:
        super().__init__(**base)
        together = (source is None) == (target is None)
        require(together, "label_flip.target", target, "given if and only if source is")
        labels = list(range(self.coalition.n_classes))
        if source is None or target is None:
            labels.reverse()
        else:
            require_label("label_flip.source", source, self.coalition)
            require_label("label_flip.target", target, self.coalition)
            require(source != target, "label_flip.target", target, "another class than source")
            labels[source] = target
        self.is_targeted = source is not None
        self.label_map = tuple(labels)
        require(of in ("own", "mean"), "label_flip.of", of, "own or mean")
        self.of = of

    def private_poison(self, peer: int) -> Poison | None:
        """Return the label map if the peer trains on its own data."""
        return super().private_poison(peer) if self.of == "own" else None

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the gradient (d,) with flipped labels: the own one, or the honest peers' mean."""
        if self.of == "own":
            return self.poisoned(turn)
        honest = turn.outsiders(self.coalition) or [turn.peer]
        flipped = (turn.gradient_of(peer, self.poison(peer)) for peer in honest)
        return shared(
            self.coalition.group_of(turn.peer),
            (*settings(self), turn.step),
            lambda: mean_of(np.stack(list(flipped))),
        )

    def poison(self, peer: int) -> Poison:
        """Return the label map."""
        return Relabel(self.label_map)

    def goal(self) -> Poison | None:
        """Measure the success of a targeted flip."""
        return Relabel(self.label_map) if self.is_targeted else None


class RandomLabelFlip(DataAttack):
    """Train with random labels for a share of the batch, drawn per sample.

    This is untargeted label noise. Detected by a validator's recomputation.

    Parameters
    ----------
    share : float
        Fraction of the batch.

    References
    ----------
    Tolpegin et al., ESORICS 2020, section 2 (label noise).
    """

    def __init__(self, *, share: float = 1.0, **base: Any) -> None:
        super().__init__(**base)
        require_share("random_labels.share", share)
        self.share = share

    def poison(self, peer: int) -> Poison:
        """Return the random labels."""
        return RandomLabels(self.share)


class NoisyData(DataAttack):
    """Train on correctly labelled samples with Gaussian noise added to their features.

    The updates look natural, but the model learns from corrupted features. Detected by a validator's
    recomputation.

    Parameters
    ----------
    std : float
        Standard deviation of the noise, in units of the features.
    share : float
        Fraction of the batch.

    References
    ----------
    Biggio, Nelson, Laskov, "Poisoning attacks against support vector machines", ICML 2012 (poisoned samples).
    """

    def __init__(self, *, std: float = 1.0, share: float = 1.0, **base: Any) -> None:
        super().__init__(**base)
        require_positive("noisy_data.std", std)
        require_share("noisy_data.share", share)
        self.std = std
        self.share = share

    def poison(self, peer: int) -> Poison:
        """Return the noise."""
        return Noise(self.std, self.share)
