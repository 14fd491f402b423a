"""Transactions that any one peer may send for all: the peers take slots, so that few duplicates are paid for."""

from collections.abc import Callable
from typing import Any

from simpy.events import Event

from simdfl.chain.history import SeenPhase
from simdfl.crypto.hashing import digest
from simdfl.kernel.actor import Life
from simdfl.parameters import TURN_BLOCKS
from simdfl.peers.peer import Peer
from simdfl.peers.ports import Chain
from simdfl.protocols.verified.job import Job


class BackOff(Peer):
    """A peer that waits for its back-off slot before it does a shared duty.

    :class:`~simdfl.protocols.verified.peer.Member` sets the attributes.
    """

    chain: Chain  # type: ignore[assignment]
    job: Job
    newest_step: int
    over: Event

    @property
    def tick_s(self) -> float:
        """Time until the next change of the chain's clock, whose timestamps are whole seconds."""
        return max(1.0, self.chain.block_time_s)

    @property
    def turn_s(self) -> float:
        """Length of one back-off slot, within which a transaction is typically included."""
        return TURN_BLOCKS * self.chain.block_time_s

    def turns_before(self, *task: str | int) -> int:
        """Return how many back-off slots this peer waits before a transaction that only one must submit.

        The first slot has one peer, the second two, the third four, and so on. So Byzantine peers cannot delay
        the transaction for long, and few duplicates are sent. The order is seeded by the beacon, and cannot be
        chosen.
        """
        history = self.chain.history
        seated, randomness = history.seated, history.randomness.get(self.newest_step, b"")
        name = digest("simdfl/turns", randomness, repr(task).encode())
        order = self.job.computed.get(
            ("turns", name, frozenset(seated)),
            lambda: sorted(seated, key=lambda peer: digest("simdfl/turn", name, peer.to_bytes(4, "little"))),
        )
        place = order.index(self.index) if self.index in order else len(order)
        return int(place + 1).bit_length() - 1

    def share_duty(
        self,
        task: tuple[str | int, ...],
        is_needed: Callable[[], object],
        send: Callable[[], object],
        *,
        after_s: float = 0.0,
        slot_s: float | None = None,
        prepare: Life | None = None,
        is_timeout: bool = False,
    ) -> Life:
        """Send a transaction that any peer may send, if it is still needed in the own back-off slot for `task`.

        The slots begin `after_s` from now and last `slot_s`, by default :attr:`turn_s`. `prepare` runs when the
        own one has come. A timeout waits on the chain's clock, and is repeated in case every transaction failed.
        """
        wait_s = after_s + self.turns_before(*task) * (self.turn_s if slot_s is None else slot_s)
        if is_timeout:
            yield from self.chain.sleep(wait_s)
        else:
            yield self.env.sleep(wait_s)
        if prepare is not None:
            yield from prepare
        while is_needed():
            send()
            if not is_timeout:
                return
            yield self.env.sleep(self.job.terms.vote_s)

    def call_for_all(
        self, number: int, is_needed: Callable[[], bool], gas_limit: int, function: str, *args: Any
    ) -> Life:
        """Submit a transaction with a dealing to the beacon contract, unless another peer does first.

        The adversary can force many of these transactions at once, and few fit into a block. They are staggered
        by `number`, so that honest peers do not bid against each other.

        On the sidechain such a bulk transaction is slow to relay and blocks its sender's later ones. There the
        back-off slots are longer, and a peer submits only when its earlier transactions have left.
        """
        chain = self.chain

        def until_earlier_ones_have_left() -> Life:
            while self.env.now < chain.busy_until_s:
                yield self.env.until_time(chain.busy_until_s)

        yield from self.share_duty(
            (function, number),
            lambda: is_needed() and not self.over.triggered,
            lambda: chain.submit("beacon", function, *args, gas_limit=gas_limit, is_needed=is_needed),
            after_s=number // max(1, chain.profile.gas_limit // gas_limit) * chain.block_time_s,
            slot_s=self.turn_s + chain.profile.sending_s(len(chain.calldata("beacon", function, *args))),
            prepare=until_earlier_ones_have_left(),
        )

    def end_when_overdue(self, seen: SeenPhase) -> None:
        """Submit ``advance`` in this peer's back-off slot after the deadline, unless the phase has ended."""

        def wait() -> None:
            if is_present():
                wait_s = self.tick_s + self.turns_before("advance", seen.phase, seen.round) * self.turn_s
                self.env.at(max(self.env.now, self.chain.when_s(seen.deadline_s)) + wait_s, call)

        def call() -> None:
            if self.env.now < self.chain.when_s(seen.deadline_s + 1.0):  # the chain's clock has stalled
                wait()
            elif is_present():
                self.chain.insist("ledger", "advance")
                self.env.at(self.env.now + self.job.terms.vote_s, call)  # retry in case every transaction failed

        def is_present() -> bool:
            return not self.over.triggered and self.chain.storage.phase() == seen

        self.env.at(max(seen.deadline_s, self.env.now), wait)
