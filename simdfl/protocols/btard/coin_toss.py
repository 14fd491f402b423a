"""BTARD's commit-reveal coin toss (MPRNG), and the sampling of validators from its result."""

from collections.abc import Collection, Mapping, Sequence

from simdfl.crypto.hashing import digest, sha256
from simdfl.kernel.actor import Life
from simdfl.network import Traffic
from simdfl.peers.behaviour import Turn
from simdfl.protocols.btard.broadcast import Speaker
from simdfl.protocols.btard.participant import Participant, StepRecord
from simdfl.units import HASH_BYTES


class CoinToss:
    """One peer's side of the toss."""

    def __init__(self, peer: Participant) -> None:
        self._peer, self._job = peer, peer.job

    def run(self, record: StepRecord) -> Life:
        """Return a joint random value: all peers commit to secrets, then reveal them.

        A peer that withholds its secret is removed, and the toss restarts. This allows the last-revealer attack:
        the last peer sees the result first, and can force a new toss at the cost of its membership.
        """
        turn = self._peer.turn(record)
        while True:
            secret = self._job.rng.key("coin", self._peer.index, record.step, len(self._peer.active))
            self._peer.behaviour.learns_secrets(self._peer.index, {record.step: int.from_bytes(secret, "little")})
            self._peer.say("TOSS", sha256(secret), Traffic.BEACON)
            promised = yield from self._peer.hear_all("TOSS", self._job.reveal_s)
            if (yield from self._wants_to_reveal(record, turn, promised)):
                self._peer.say("REVEAL", secret, Traffic.BEACON)
            opened = yield from self._peer.hear_all("REVEAL", self._job.reveal_s)
            for peer, value in opened.items():
                if not isinstance(value, bytes) or sha256(value) != promised.get(peer):
                    self._peer.remove(peer, "banned", "opened another secret than promised")
            if all(peer in self._peer.active for peer in promised):
                return toss_result(record.step, opened)

    def _wants_to_reveal(self, record: StepRecord, turn: Turn, promised: Collection[int]) -> Life:
        """Return whether to reveal the own secret; an attacker may first wait for the others' secrets."""
        if not self._peer.behaviour.holds_back(turn):
            return self._peer.behaviour.reveals(turn)
        foresight = Foresight(self._peer, record, promised)
        yield from self._peer.look_until(
            foresight.others_have_opened, self._peer.env.now + self._job.reveal_s / 2
        )
        return self._peer.behaviour.opens(turn, foresight)


class Foresight:
    """What colluding peers can predict of a toss while they withhold their own secrets.

    Parameters
    ----------
    peer : Speaker
        A member of the coalition.
    record : StepRecord
        The step of the toss.
    promised : collection of int
        The peers that have committed to a secret.
    """

    def __init__(self, peer: Speaker, record: StepRecord, promised: Collection[int]) -> None:
        self._peer, self._record, self._promised = peer, record, promised
        self._slot = peer.slot("REVEAL")

    def others_have_opened(self) -> bool:
        """Return whether every peer outside the coalition has revealed its secret."""
        members = self._peer.behaviour.accomplices()
        return all(peer in members or self._peer.received(self._slot, peer) for peer in self._promised)

    def pairs(self, withholding: Sequence[int] = ()) -> list[tuple[int, int]] | None:
        """Return the (validator, target) pairs if all members reveal; None if they cannot be predicted."""
        if withholding or not self.others_have_opened():
            return None
        own = self._peer.behaviour.shared_notes().get(("secrets", self._record.step), {})
        opened = {
            peer: own[peer].to_bytes(HASH_BYTES, "little") if peer in own else self._heard(peer)
            for peer in self._promised
        }
        coin = toss_result(self._record.step, opened)
        return list(
            choose_targets(coin, self._peer.active, self._record.contributors, self._peer.job.validators).items()
        )

    def _heard(self, peer: int) -> bytes:
        return self._peer.received(self._slot, peer)[0].content


def toss_result(step: int, secrets: Mapping[int, bytes]) -> bytes:
    """Return r^t, which depends on every revealed secret."""
    return digest("simdfl/coin", step.to_bytes(8, "little"), *[secrets[peer] for peer in sorted(secrets)])


def choose_targets(coin: bytes, active: Sequence[int], checkable: Collection[int], count: int) -> dict[int, int]:
    """Return whom each of `count` validators checks, all drawn at random.

    The coin puts the peers in a random order. The first validate the next ones that sent a gradient; fewer than
    half of the peers do, so that some are left to contribute.

    >>> pairs = choose_targets(bytes(32), range(8), range(8), 2)
    >>> len({*pairs.keys(), *pairs.values()})
    4
    """
    drawn = sorted(active, key=lambda peer: sha256(coin + peer.to_bytes(4, "little")))
    count = min(count, (len(drawn) - 1) // 2)
    return dict(zip(drawn[:count], [peer for peer in drawn[count:] if peer in checkable]))
