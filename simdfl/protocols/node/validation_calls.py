"""The part of :class:`~simdfl.protocols.node.Node` that judges other peers: scores, verdicts and penalties."""

from typing import Any, ClassVar

import numpy as np

from simdfl.protocols.node.attached import Attached, Wait, one_of, whole


class ValidationCalls(Attached):
    """Evaluation, verdicts that attacks can change, and the report of penalties."""

    removes_peers: ClassVar[bool] = False
    """If True, all penalties are told by :meth:`remove` and :meth:`fine`, so a run without any counts 0."""

    def evaluate(self, weights: np.ndarray, samples: int | None = None, *, of: int | None = None) -> Wait:
        """Compute ``accuracy`` and ``loss`` of `weights` (d,) on the own data, and return an object with these.

        It takes a forward pass over each sample, or over at most `samples` of them, which are the same within a
        step. Where data are public, they can be those `of` another peer.
        """
        peer, owner = self._data_of(of)
        most = None if samples is None else whole("samples", samples, 1)
        return peer.expect("evaluate", peer.computer.evaluate(peer.as_vector("weights", weights), owner, most))

    def attest(self, peer: int, is_valid: bool) -> bool | None:
        """Return the verdict on a peer's update that this validator publishes, given the true one.

        From the first attack's `start_step` on, Byzantine peers approve each other. Attacks on validators
        change other verdicts too; None is silence.
        """
        return self.__verdict(peer, bool(is_valid))

    def score(self, peer: int, value: float, low: float, high: float) -> Any:
        """Return the score of a peer's update that this validator publishes, given the true `value`.

        An attacker that would approve it in :meth:`attest` gives the best score, `high`, and one that would
        reject it the worst, `low`; None is silence.
        """
        if_valid = self.__verdict(peer, True)
        if_invalid = self.__verdict(peer, False)
        if if_valid is None or if_invalid is None:
            return None
        if if_valid == if_invalid:
            return high if if_valid else low
        return value if if_valid else low + high - value

    def __verdict(self, target: int, is_valid: bool) -> bool | None:
        peer = self._acting("attest")
        target = one_of(target, range(len(peer.job.peers)), "peer")
        if peer is not peer.job.server:
            peer.job.used.add("attests")
        if peer.step < peer.job.first_attack_step and target in peer.behaviour.accomplices():
            return is_valid
        return peer.behaviour.attests(peer.turn(peer.step), target, is_valid)

    def remove(self, peer: int, reason: str, slashed_wei: int = 0) -> None:
        """Tell the run that the protocol has banned a peer, for the tables ``removals`` and ``accounts``.

        It neither stops that peer nor moves money. Every node calls it when it learns of the ban, and the first
        honest one is believed.
        """
        self.__report("banned", peer, reason, slashed_wei)

    def fine(self, peer: int, reason: str, slashed_wei: int) -> None:
        """Tell the run, as :meth:`remove` does, that a peer has lost a part of its stake and stays."""
        self.__report("fined", peer, reason, slashed_wei)

    def __report(self, kind: str, target: int, reason: str, slashed_wei: int) -> None:
        peer = self._acting("fine" if kind == "fined" else "remove")
        if not isinstance(reason, str):
            raise ValueError(f"a reason is a text, got {reason!r:.40}")
        target = one_of(target, range(len(peer.job.peers)), "peer")
        peer.report_penalty(kind, target, reason, whole("slashed_wei", slashed_wei))
