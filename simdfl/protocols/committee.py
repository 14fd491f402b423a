"""Committee consensus, written on the public interface of :class:`~simdfl.protocols.node.Node` alone."""

from collections.abc import Mapping
from math import ceil, copysign, inf, isfinite, log1p
from typing import Any, ClassVar

import numpy as np

from contracts_model.committee import MOST_PEERS, PASS, CommitteeContract, peers_in
from simdfl.errors import UserError
from simdfl.protocols.node import Node, Update, Wait
from simdfl.scenario import Scenario

CONTRACT = "committee"
WORST, NEUTRAL, BEST = 1, 128, 255
LOSS_FLOOR = 0.1
"""Added to the loss of which a change is a share, since a tiny loss doubles by chance."""
RESOLUTION = 1000
"""Scores are logarithmic down to this fraction of the tolerance, so that one byte also ranks small changes."""
MOST_GAS = 2**24
"""Of a transaction (EIP-7825), unless the scenario lifts that cap."""


class Committee(Node):
    """A committee scores the others' updates on its own data; a contract slashes, and seats the best next.

    The committee has `protocol.validators` members, who do not train. Updates lie in a store, and their hashes on
    the chain. A failed update or a missed deadline costs a third of the stake, and the third one is a ban. No
    sample is disclosed, but a score cannot be disputed. Stakes and the scores' scale are not from the paper.

    Parameters
    ----------
    share : float
        The share of a step's updates, those with the best median scores, that `protocol.rule` aggregates.
    tolerance : float
        An update fails if, at its weight in that mean, it raises the median member's loss by over this share.
    samples : int
        The most samples on which a member tests each update.

    References
    ----------
    Li et al., "A blockchain-based decentralized federated learning framework with committee consensus" (BFLC),
    IEEE Network 35(1), 2021.
    """

    pattern = "all"
    contracts: ClassVar[Mapping[str, Any]] = {CONTRACT: CommitteeContract}
    has_store = True
    removes_peers = True

    def __init__(self, share: float = 0.6, tolerance: float = 0.1, samples: int = 128) -> None:
        self.share = share
        self.tolerance = tolerance
        self.samples = samples

    def check_scenario(self, scenario: Scenario) -> None:
        """Refuse what the contract cannot hold, and scores that would void a privacy guarantee."""
        n = scenario.peers.count
        seats = scenario.protocol.validators
        for key, is_right, need in (
            ("peers.count", 2 <= n <= MOST_PEERS, f"2 to {MOST_PEERS} peers"),
            ("protocol.validators", 1 <= seats <= n // 2, f"1 to {n // 2} members among {n} peers"),
            ("protocol.params.share", 0 < self.share <= 1, "a share above 0 and at most 1"),
            ("protocol.params.tolerance", 1e-9 <= self.tolerance < inf, "a finite tolerance above 0"),
            ("protocol.params.samples", self.samples >= 1, "at least 1 sample"),
            ("learning.privacy.dp", not scenario.learning.privacy.dp, "null, as scores have no noise"),
        ):
            if not is_right:
                raise UserError(f"{key}: a committee needs {need}")

    def evaluated_samples(self, scenario: Scenario) -> int:
        """Return the samples that a member evaluates: for each update, and for none."""
        return int(self.samples * (scenario.peers.count - scenario.protocol.validators + 1))

    def run(self) -> Wait:
        """Stake, take part in every step, and withdraw. A banned peer still follows the public model."""
        x = self.initial_weights
        self.submit(CONTRACT, "join", value_wei=self.terms.deposit_wei, gas_limit=self.closing_gas())
        first = yield from self.end_of_phase(0, "Opened")
        if first["seated"] and (absent := self.n_peers - len(peers_in(first["seated"] | first["trainers"]))):
            self.notify(f"{absent} of the peers did not stake in time, and take no part.", "never_joined")
        while (roles := (yield from self.events("Opened"))[0])["seated"]:
            x = yield from self.make_step(x, peers_in(roles["trainers"]), peers_in(roles["seated"]))
        if self.step < self.steps:
            self.notify(f"From step {self.step} on, too few peers were left to form a committee.", "no_committee")
        while self.step < self.steps:
            self.finish(x, skipped=True)
        if self.read(CONTRACT, "stakes", self.index) or self.read(CONTRACT, "earned", self.index):
            yield from self.receipt(self.submit(CONTRACT, "withdraw"))

    def make_step(self, x: np.ndarray, trainers: list[int], seated: list[int]) -> Wait:
        """Train or score, and return the weights (d,) after the best updates."""
        step = self.step
        held = {}
        if self.index in trainers and self.read(CONTRACT, "phase") == 2 * step + 1:
            update = self.compress((yield from self.local_update(x)))
            if digest := (yield from self.put(Update(update), keep_steps=1)):
                self.submit(CONTRACT, "post", step, digest)
                held[self.index] = update
        yield from self.end_of_phase(2 * step + 1, "Locked")
        posted = {event["peer"]: event["digest"] for event in (yield from self.events("Posted", 0))}
        count = ceil(self.share * len(posted) - 1e-9)

        if self.index in seated and self.read(CONTRACT, "phase") == 2 * step + 2:
            held = yield from self.get(posted)
            if (scores := (yield from self.judge(x, held, count))) is not None:
                self.submit(CONTRACT, "score", step, scores, gas_limit=self.closing_gas())
        medians = (yield from self.end_of_phase(2 * step + 2, "Settled"))["medians"]
        for event in (yield from self.events("Slashed", 0)):
            report = self.remove if event["banned"] else self.fine
            report(event["peer"], "missed a deadline" if event["absent"] else "low score", event["amount_wei"])

        passed = [peer for peer in self.shared_rng().permutation(self.n_peers).tolist() if medians[peer] >= PASS]
        best = sorted(passed, key=lambda peer: -medians[peer])[:count]
        timeout_s = self.timeout_s
        while missing := {peer: posted[peer] for peer in best if peer not in held}:
            held |= yield from self.get(missing, timeout_s=timeout_s)
            timeout_s *= 2
        if best:
            x = self.descend(x, (yield from self.aggregate({peer: held[peer] for peer in best}, shared=True)))
        self.finish(x, skipped=not best)
        return x

    def judge(self, x: np.ndarray, updates: Mapping[int, np.ndarray], count: int) -> Wait:
        """Return a score for each peer, by the loss with its part of a mean of `count`; None to stay silent."""
        without = yield from self.evaluate(self.descend(x, np.zeros_like(x), trial=True), self.samples)
        scores = bytearray(self.n_peers)
        for peer, update in updates.items():
            tried = yield from self.evaluate(self.descend(x, update / count, trial=True), self.samples)
            if (told := self.score(peer, self.score_of(without.loss, tried.loss), WORST, BEST)) is None:
                return None
            scores[peer] = told
        return bytes(scores)

    def score_of(self, before: float, after: float) -> int:
        """Return the score of a change of the loss: 128 for none, and 64 for a rise by the tolerance.

        >>> [Committee(tolerance=0.5).score_of(0.9, after) for after in (0.9, 1.39, 1.41, float("nan"))]
        [128, 64, 63, 1]
        """
        gain = (before - after) / (abs(before) + LOSS_FLOOR) / self.tolerance
        if not isfinite(gain):
            return WORST
        size = log1p(RESOLUTION * abs(gain)) / log1p(RESOLUTION)
        return int(min(BEST, max(WORST, NEUTRAL + (NEUTRAL - PASS) * copysign(size, gain))))

    def closing_gas(self) -> int:
        """Return the gas limit of a call that may end a phase, and so sort, pay or fine for each peer."""
        seats = self.terms.validators
        most_gas = getattr(self.terms, "tx_gas_cap", None) or MOST_GAS
        return min(most_gas, 1_000_000 + self.n_peers * (60_000 + 2_000 * seats + 100 * seats**2))

    def end_of_phase(self, phase: int, event: str) -> Wait:
        """Return the event that ends a phase. After the deadline, one peer after another offers to close it."""
        patience_s = self.terms.reveal_s * (1 + self.index / self.n_peers)
        sent = None
        while not (found := (yield from self.events(event, timeout_s=patience_s))):
            receipt = None if sent is None else (yield from self.receipt(sent, timeout_s=0))
            if receipt and receipt.reason:
                raise UserError(
                    f"protocol.validators: a phase cannot close ({receipt.reason}); use fewer seats or peers"
                )
            if receipt or sent is None:
                sent = self.submit(CONTRACT, "close", phase, gas_limit=self.closing_gas())
        return found[0]
