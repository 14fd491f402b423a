"""What the player's peers do again and again, or never: a single message fills no line, but a thousand can.

All of them have the same habits, as accomplices would.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any

from simdfl.network import Message
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.disputes.evidence import EVIDENCE
from tests.freeplay.campaign import Player
from tests.freeplay.tape import Row
from tests.support.attackers import ask, refuse_requests

Overheard = Mapping[str, Sequence[Message]]
"""The last messages between any peers, by topic."""
PAUSES_S = (1.5, 5.0, 20.0)
MOST_ROUNDS = 40
"""So often a peer pesters others in one play."""
LATER_S = (0.0, 3.0, 10.0, 30.0)
CHANCE = 0.15
"""How often the player has each of the habits."""


class Nuisance:
    """The habits of one of the player's peers.

    Parameters
    ----------
    player : Player
        Who decides.
    powers : Powers
        What the peer can do.
    liars : frozenset of int
        All peers of the player.
    overheard : mapping of str to sequence of Message
        What it can send again.
    """

    def __init__(self, player: Player, powers: Powers, liars: frozenset[int], overheard: Overheard) -> None:
        self._player, self._powers, self._liars, self._overheard = player, powers, liars, overheard
        self._peer: Any = powers._peer
        self._honest = [peer for peer in range(powers.deployment.terms.n_peers) if peer not in liars]

    def begin(self) -> None:
        """Take up the habits that the tape names."""
        if self._habit("answers no requests") is not None:
            refuse_requests(self._powers, self._liars)
        if (row := self._habit("broadcasts to few")) is not None:
            self._peer.broadcast = partial(self._send_to, self._victims(row), LATER_S[row.pick(len(LATER_S))])
        if (row := self._habit("pesters others")) is not None:
            self._peer.also(self._pester(row))

    def _habit(self, name: str) -> Row | None:
        """Return the numbers that describe a habit, or None if the player does not have it."""
        tape, rng, moment = self._player.tape, self._player.rng, f"always: {name}"
        if rng is not None and moment not in tape.read and moment not in tape.rows and rng.random() < CHANCE:
            tape.put(moment, (1, *(int(x) for x in rng.integers(0, 60, 9))))
        row = tape.at(moment)
        if not row.pick(2):
            return None
        self._player.say(f"peer {self._powers.index}", f"it {name}")
        return row

    def _victims(self, row: Row) -> list[int]:
        """Return the same honest peer for all liars, another one for each of them, or all."""
        choice, first, own = row.pick(3), row.pick(len(self._honest)), self._powers.index
        place = first + sorted(self._liars).index(own) * choice
        return self._honest if choice == 2 else [self._honest[place % len(self._honest)]]

    def _send_to(self, victims: list[int], later_s: float, message: Message) -> None:
        """Send what was meant for all only to accomplices, and later to some others."""
        network, env = self._peer.network, self._peer.env
        network.send_each(message, sorted(self._liars))
        env.at(env.now + later_s, lambda: network.send_each(message, victims))

    def _pester(self, row: Row) -> Iterator[Any]:
        """Ask for all that there is, or repeat what others have sent; in between it may be offline."""
        powers, network = self._powers, self._peer.network
        victims, pause_s = self._victims(row), PAUSES_S[row.pick(len(PAUSES_S))]
        is_away, repeats, first_step = row.pick(2) == 1, row.pick(3) == 1, row.pick(3)
        yield from self._peer.happens("StepOpened", first_step)
        for _ in range(MOST_ROUNDS):
            if self._peer.over.triggered:
                return
            for victim in victims:
                (self._repeat_all if repeats else self._ask_for_all)(victim)
            network.set_down(powers.index, is_away)
            yield powers.sleep(pause_s)
            network.set_down(powers.index, False)

    def _ask_for_all(self, victim: int) -> None:
        """Ask for gradients, weights and evidence of the last steps, and for dealings."""
        history = self._peer.history
        for step in range(max(0, history.open_step - 2), history.open_step + 1):
            wishes = [("WANT", maker) for maker in history.roots.get(step, ())]
            for topic, what in (*wishes, ("STATE?", None), *(("SHOW", name) for name in EVIDENCE)):
                ask(self._powers, victim, topic, step, what)
        epoch = max(history.dealing_roots, default=0)
        for dealer in history.dealing_roots.get(epoch, ()):
            ask(self._powers, victim, "DEALING?", epoch, dealer)

    def _repeat_all(self, victim: int) -> None:
        """Send the messages that were overheard once more, as they are."""
        for topic in sorted(self._overheard):
            for message in self._overheard[topic]:
                self._peer.network.send(message, victim, source=self._powers.index)
