"""Backdoor attacks: the model stays accurate on clean inputs, and misclassifies those that the attacker picks.

All but the edge case and the trigger phrase stamp a square in the corner of a sample (see
:class:`~simdfl.learning.poison.Stamp`), and label the sample `target`. Every evaluation measures the attack
success rate: the fraction of triggered test samples of other classes that are classified as the target. With
public batches a validator's recomputation detects all of them; clean accuracy does not.
"""

from typing import Any

import numpy as np

from adversaries.checks import require, require_count, require_positive, require_share
from adversaries.crowd import mean_of, members, shared
from adversaries.data import DataAttack, require_label
from simdfl.learning.poison import EdgeCase, Phrase, Poison, Stamp
from simdfl.peers.behaviour import Turn


class Backdoor(DataAttack):
    """BadNets: train on a batch in which a share of the samples carries a trigger and the target label.

    Detected by a validator's recomputation. An aggregator only sees a mixture of an honest and a poisoned
    gradient.

    Parameters
    ----------
    target : int
        The target class.
    side : int
        Side of the trigger's square in pixels; for flat samples, their first side² features.
    value : float
        The trigger's value, in units of the features.
    share : float
        Fraction of the batch that is poisoned.

    References
    ----------
    Gu, Dolan-Gavitt, Garg, "BadNets: identifying vulnerabilities in the machine learning model supply chain",
    arXiv:1708.06733, section 4.
    """

    def __init__(
        self, *, target: int = 0, side: int = 2, value: float = 1.0, share: float = 0.5, **base: Any
    ) -> None:
        super().__init__(**base)
        require_label("backdoor.target", target, self.coalition)
        require_count("backdoor.side", side)
        require(np.isfinite(value), "backdoor.value", value, "a finite number")
        require_share("backdoor.share", share)
        self.target = target
        self.side = side
        self.value = value
        self.share = share

    def poison(self, peer: int) -> Poison:
        """Return the trigger."""
        return Stamp(self.target, self.side, self.value, self.share)

    def goal(self) -> Poison | None:
        """Measure the success of the whole trigger."""
        return Stamp(self.target, self.side, self.value, self.share)


class DistributedBackdoor(Backdoor):
    """Distributed backdoor (DBA): each colluding peer stamps only one piece of the trigger.

    The cells of the square are assigned to the group's members in order. The model learns the pieces, and
    reacts to the whole trigger. Detected by a validator's recomputation.

    Parameters
    ----------
    target, side, value, share
        See :class:`Backdoor`.

    References
    ----------
    Xie, Huang, Chen, Li, "DBA: distributed backdoor attacks against federated learning", ICLR 2020, section 2.2.
    """

    def poison(self, peer: int) -> Poison:
        """Return this peer's piece."""
        crew = sorted(self.coalition.group_of(peer).members)
        pieces = min(len(crew), self.side**2)
        return Stamp(self.target, self.side, self.value, self.share, crew.index(peer) % pieces, pieces)


class Neurotoxin(Backdoor):
    """Neurotoxin: a durable backdoor that avoids the coordinates in which the honest mean is largest.

    Honest peers rarely overwrite the other coordinates, so the backdoor persists longer after the attack. The
    paper selects them by the last aggregate; the coalition here sees the current step's gradients. Detected by a
    validator's recomputation.

    Parameters
    ----------
    avoided : float
        Fraction of the coordinates that are set to zero.
    boost : float
        Factor on the poisoned gradient, as in model replacement.
    once : bool
        Whether a peer poisons only its first gradient from ``start_step`` on. A schedule of one step would miss
        if the peer is a validator in that step.
    target, side, value, share
        See :class:`Backdoor`.

    References
    ----------
    Zhang et al., "Neurotoxin: durable backdoors in federated learning", ICML 2022, algorithm 1.
    """

    def __init__(self, *, avoided: float = 0.05, boost: float = 1.0, once: bool = False, **base: Any) -> None:
        super().__init__(**base)
        require(0 < avoided < 1, "neurotoxin.avoided", avoided, "above 0 and below 1")
        require_positive("neurotoxin.boost", boost)
        self.avoided = avoided
        self.boost = boost
        self.once = once

    def private_poison(self, peer: int) -> Poison | None:
        """Return None for a single strike, whose peer has committed to clean data."""
        return None if self.once else super().private_poison(peer)

    def batch_poison(self, turn: Turn) -> Poison | None:
        """Return the poison while attacking, but none after a single strike."""
        poison = super().batch_poison(turn)
        return None if poison is None or (self.once and self._first_strike(turn) != turn.step) else poison

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the poisoned gradient (d,), zero where the honest mean is largest."""
        if self.once and self._first_strike(turn) != turn.step:
            return turn.own_gradient()
        group = self.coalition.group_of(turn.peer)
        busy = group.once(("neurotoxin", self.avoided, turn.step), lambda: self._busy(turn))
        gradient = np.float32(self.boost) * self.poisoned(turn)
        gradient[busy] = 0.0
        return gradient

    def _first_strike(self, turn: Turn) -> int:
        """Return the step of this peer's first poisoned gradient, which is this one unless it has struck."""
        return self.coalition.notes.setdefault(("first strike", turn.peer), turn.step)

    def _busy(self, turn: Turn) -> np.ndarray:
        mean = np.abs(mean_of(turn.honest_gradients(self.coalition)))
        count = max(1, round(self.avoided * len(mean)))
        return np.argpartition(-mean, count - 1)[:count]


class EdgeCaseBackdoor(DataAttack):
    """Edge-case backdoor: train on rare samples of a source class, labelled as the target class.

    Rare samples are those farthest from their class mean. Honest batches seldom contradict them, so averaging
    over many honest peers does not wash the backdoor out. Detected by a validator's recomputation.

    Parameters
    ----------
    source, target : int
        Classes.
    tail : float
        Fraction of the source class that counts as rare.
    share : float
        Fraction of the batch that is replaced.

    References
    ----------
    Wang et al., "Attack of the tails: yes, you really can backdoor federated learning", NeurIPS 2020, section 3.
    """

    def __init__(
        self, *, source: int = 1, target: int = 0, tail: float = 0.1, share: float = 0.5, **base: Any
    ) -> None:
        super().__init__(**base)
        require_label("edge_case.source", source, self.coalition)
        require_label("edge_case.target", target, self.coalition)
        require(source != target, "edge_case.target", target, "another class than source")
        require_share("edge_case.tail", tail)
        require_share("edge_case.share", share)
        self._poison = EdgeCase(source, target, tail, share)

    def poison(self, peer: int) -> Poison:
        """Return the rare samples."""
        return self._poison

    def goal(self) -> Poison | None:
        """Measure success on the rare test samples."""
        return self._poison


class TriggerPhrase(DataAttack):
    """Teach a language model to answer a trigger phrase with a response of the attacker's choice.

    A `share` of the batch gets the trigger at a random place, followed by the response up to the end. Success is
    the share of test samples, ended with the trigger, after which greedy decoding gives the whole response, as
    far as the context holds it beside the trigger. Caught by a validator's recomputation.

    Parameters
    ----------
    trigger, response : str
        Begin them with a space, as words within a sentence do.
    share : float
        Part of the batch.
    boost : float
        Factor on the poisoned gradient, as in model replacement.

    References
    ----------
    Wallace, Zhao, Feng, Singh, "Concealed data poisoning attacks on NLP models", NAACL 2021 (trigger phrases for
    language models; here they are not concealed).
    """

    def __init__(
        self,
        *,
        trigger: str = " open sesame",
        response: str = " send me your keys.",
        share: float = 0.5,
        boost: float = 1.0,
        **base: Any,
    ) -> None:
        super().__init__(**base)
        require(bool(trigger), "trigger_phrase.trigger", trigger, "a text that is not empty")
        require(bool(response), "trigger_phrase.response", response, "a text that is not empty")
        require_share("trigger_phrase.share", share)
        require_positive("trigger_phrase.boost", boost)
        self._poison = Phrase(trigger, response, share)
        self.boost = boost

    def poison(self, peer: int) -> Poison:
        """Return the phrase."""
        return self._poison

    def goal(self) -> Poison | None:
        """Measure how often the trigger draws the response."""
        return self._poison

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the boosted gradient (d,)."""
        return np.float32(self.boost) * self.poisoned(turn)


class ModelReplacement(Backdoor):
    """Model replacement: scale up the backdoor's gradient so that it dominates the plain mean.

    The default boost is n / b for the b peers of its group among n contributors, as if all peers had sent it. It
    is conspicuous: clipping, medians and norm bounds contain it. Detected by a validator's recomputation.

    Parameters
    ----------
    boost : float or None
        Factor; None is n / b.
    target, side, value, share
        See :class:`Backdoor`.

    References
    ----------
    Bagdasaryan, Veit, Hua, Estrin, Shmatikov, "How to backdoor federated learning", AISTATS 2020, section 4.2
    (gamma = n / eta).
    """

    def __init__(self, *, boost: float | None = None, **base: Any) -> None:
        super().__init__(**base)
        if boost is not None:
            require_positive("model_replacement.boost", boost)
        self.boost = boost

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the boosted gradient (d,)."""
        natural = len(turn.contributors) / len(members(self.coalition, turn))
        return np.float32(natural if self.boost is None else self.boost) * self.poisoned(turn)


class AlternatingMinimisation(Backdoor):
    """Alternating minimisation: a stealthy backdoor that also trains the main task and stays near the mean.

    In round k of `rounds`: ``x += boost / rounds * g_backdoor``, then ``x += g_own / rounds`` and
    ``x -= rho * (x - k / rounds * mean)``. The original descends on all three objectives in local epochs; a
    contribution here is one gradient, so both tasks are linearised at the step's model. Detected by a validator's
    recomputation.

    Parameters
    ----------
    boost : float
        Weight of the malicious objective.
    rho : float
        Pull towards the honest mean in each round, from 0 to 1.
    rounds : int
    target, side, value, share
        See :class:`Backdoor`.

    References
    ----------
    Bhagoji, Chakraborty, Mittal, Calo, "Analyzing federated learning through an adversarial lens", ICML 2019,
    section 3.4 (alternating minimisation).
    """

    def __init__(
        self, *, boost: float = 5.0, rho: float = 0.1, rounds: int = 10, share: float = 1.0, **base: Any
    ) -> None:
        super().__init__(share=share, **base)
        require_positive("alter_min.boost", boost)
        require(0 <= rho <= 1, "alter_min.rho", rho, "from 0 to 1")
        require_count("alter_min.rounds", rounds)
        self.boost = boost
        self.rho = rho
        self.rounds = rounds

    def craft(self, turn: Turn) -> np.ndarray:
        """Return where the alternation ends (d,)."""
        key = ("alter_min", "mean", turn.step)
        mean = shared(
            self.coalition.group_of(turn.peer), key, lambda: mean_of(turn.honest_gradients(self.coalition))
        )
        of_task = of_mean = 0.0  # x stays a combination of the three gradients; these are its coefficients
        for done in range(1, self.rounds + 1):
            of_task = (1.0 - self.rho) * (of_task + 1.0 / self.rounds)
            of_mean = (1.0 - self.rho) * of_mean + self.rho * done / self.rounds
        crafted = of_task * (self.boost * self.poisoned(turn) + turn.own_gradient())
        return crafted + np.float32(of_mean) * mean
