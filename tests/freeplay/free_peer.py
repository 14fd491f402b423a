"""Peers without a plan, in whole worlds: every decision of a behaviour is a number on the tape.

:class:`FreePeer` finds the decisions in :class:`~simdfl.peers.behaviour.Behaviour` by itself. Number 0
answers as an honest peer does; any other number changes the answer, by its type. Beside the protocol's life
it makes any calls and sends messages that it has seen, changed, in anybody's name.
"""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Any

import numpy as np

from contracts_model import Outcome
from simdfl.chain.block import Block
from simdfl.peers.behaviour import Behaviour, Byzantine, Turn
from simdfl.peers.powers import Powers
from tests.freeplay.campaign import Player
from tests.freeplay.free_calls import FreeCalls, in_words
from tests.freeplay.nuisance import Nuisance, Overheard
from tests.freeplay.tape import Row
from tests.support.attackers import ask
from tests.support.odd_messages import changed as odd

NO_DECISION = {"acts_freely", "goal", "learns_secrets", "learns_key", "shared_notes", "accomplices", "joins_in"}
NO_DECISION.add("floods_requests")  # its nuisances do that, in more ways
NO_DECISION.add("batch_poison")  # only a node asks for it
AMOUNTS = (1, 10, 1000)
WAITS_S = (1.0, 5.0, 30.0, 60.0, 1000.0)
MOST_ODD = 300
"""Of so many odd contents of a message the player takes one."""
MOST_WAITING = 20
"""A peer makes no more calls while so many wait, as they do when it has spent its money."""


def changed(answer: Any, kind: str, row: Row, turn: Turn | None) -> Any:
    """Return another answer of the same kind, as the next numbers say; `kind` is its annotation."""
    if answer is None and "float" in kind:
        return WAITS_S[row.pick(len(WAITS_S))]
    if answer is None and "ndarray" in kind and turn is not None:
        return _other_vector(turn.own_gradient(), row, turn)
    if isinstance(answer, (bool, np.bool_)):
        return not answer
    if isinstance(answer, (int, float)):
        return type(answer)(answer + WAITS_S[row.pick(len(WAITS_S))])
    if isinstance(answer, np.ndarray):
        return _other_vector(answer, row, turn)
    if isinstance(answer, tuple) and answer and isinstance(answer[0], np.ndarray):  # a report
        return _other_vector(answer[0], row, None), *answer[1:]
    if isinstance(answer, bytes):
        return (answer[:-1] + bytes([answer[-1] ^ 1]) if answer else b"\x01", b"", answer[:-1])[row.pick(3)]
    if isinstance(answer, (list, tuple)) and all(isinstance(peer, int) for peer in answer) and turn is not None:
        return [peer for peer in turn.roster if peer != turn.peer and row.pick(2)]
    return answer


def some_of(peers: Sequence[int], liars: frozenset[int], row: Row) -> list[int]:
    """Return whom to send something of the peers' own channel: nobody, accomplices, or all but some others."""
    choice, first, count = row.pick(3), row.pick(10), 1 + row.pick(3)
    left_out = range(first, first + count) if choice == 2 else peers
    return [peer for peer in peers if choice and (peer in liars or peer not in left_out)]


def _other_vector(vector: np.ndarray, row: Row, turn: Turn | None) -> np.ndarray:
    choice = row.pick(5)
    if choice == 1:
        return np.zeros_like(vector)
    if choice == 2:
        return (vector + np.ones_like(vector)).astype(vector.dtype)
    if choice == 3 and turn is not None and turn.contributors:
        other = turn.gradient_of(turn.contributors[row.pick(len(turn.contributors))])
        return other if other.shape == vector.shape else vector[::-1].copy()
    return (-AMOUNTS[row.pick(len(AMOUNTS))] * vector).astype(vector.dtype)


def _free(name: str, honest: Callable[..., Any]) -> Callable[..., Any]:
    """Return a decision that follows the tape."""
    question = (inspect.getdoc(honest) or name).split(".")[0].removeprefix("Return ")
    signature = inspect.signature(honest)
    names, kind = list(signature.parameters)[1:], str(signature.return_annotation)

    def decide(self: FreePeer, *args: Any) -> Any:
        answer = honest(self, *args)
        if self.player is None:
            return answer
        turn = next((arg for arg in args if isinstance(arg, Turn)), None)
        about = ", ".join(f"{n} {a}" for n, a in zip(names, args) if isinstance(a, (int, str)))
        when = f"step {turn.step}, " if turn is not None else ""
        moment = f"{when}peer {self.index}: {name}" + (f" ({about})" if about else "")
        row = self.row(moment, name)
        if not row.pick(2):
            return answer
        is_in_channel = any(isinstance(arg, Block) for arg in args)
        other = some_of(answer, self.accomplices(), row) if is_in_channel else changed(answer, kind, row, turn)
        if name in ("gradient", "leaves_out") and turn is not None and not np.array_equal(other, answer):
            self.lied.add((turn.step, self.index))
        if other is not answer:
            self.player.say(moment, f"asked for {question}, it does not answer as an honest peer does")
        return other

    return decide


class FreePeer(Byzantine):
    """One of the player's peers; it is honest until :meth:`begin`."""

    player: Player | None = None

    def begin(self, player: Player, index: int, overheard: Overheard) -> None:
        """Play from now on; what peers send each other is overheard."""
        self.player, self.index, self.overheard = player, index, overheard
        self.lied: set[tuple[int, int]] = set()
        """Steps and makers of wrong gradients."""
        self.habits = 0.0 if player.rng is None else float(player.rng.choice([0, 0.1]))

    def row(self, moment: str, name: str) -> Row:
        """Return the tape's numbers for a decision, or what is always decided so."""
        assert self.player is not None
        tape, rng = self.player.tape, self.player.rng
        always = f"always: {name}"
        for key, chance in ((always, self.habits), (moment, self.player.rate(name))):
            if rng is not None and key not in tape.read and key not in tape.rows and rng.random() < chance:
                tape.put(key, (1, *(int(x) for x in rng.integers(0, 100, 6))))
        own, usual = tape.at(moment), tape.at(always)
        return own if moment in tape.rows else usual

    def acts_freely(self, powers: Powers) -> Iterator[Any] | None:
        """Call and send what comes to mind, after every block."""
        return None if self.player is None else self._play(self.player, powers)

    def _play(self, player: Player, powers: Powers) -> Iterator[Any]:
        tape, rng = player.tape, player.rng
        job = powers.deployment
        calls = FreeCalls(job, [powers.keypair.address], player)
        moments: Counter[str] = Counter()
        Nuisance(player, powers, self.accomplices(), self.overheard).begin()
        while True:
            block = yield powers.next_block()
            for receipt in block.receipts:
                call = job.decode_call(receipt.sender, receipt.contract, receipt.calldata, receipt.value_wei)
                calls.see(call, Outcome(receipt.gas_used, receipt.reason, receipt.events))
            what = ", ".join(sorted({event.name for event in block.events})) or "nothing"
            moments[what] += 1
            moment = f"peer {self.index}, after block {moments[what]} with {what}"
            if rng is not None and moment not in tape.rows and rng.random() < player.rate("calls and messages"):
                call = calls.invent(int(powers.now_s)) if rng.random() < 0.6 else ()
                tape.put(moment, (1, *call) if call else (2, *(int(x) for x in rng.integers(0, 1 << 16, 8))))
            row = tape.at(moment)
            choice = row.pick(3)
            if choice == 1 and len(powers._client._waiting) < MOST_WAITING:
                call = calls.named(row)
                tips, replaces = (1, 9)[row.pick(2)], row.pick(4) == 1
                player.say(moment, in_words(call, "it") + " in place of its last call" * replaces)
                powers._client._nonce -= replaces and powers._client._nonce > 0
                powers.call(call.contract, call.function, *call.args, value_wei=call.value_wei, tips=tips)
            elif choice == 2:
                self._forge(player, powers, row, moment)

    def _forge(self, player: Player, powers: Powers, row: Row, moment: str) -> None:
        """Send a message like one that has been seen, but in another name, of another step, or with odd content.

        It may also be signed: then it is a request, as honest peers make them.
        """
        n = powers.deployment.terms.n_peers
        seen = [message for topic in sorted(self.overheard) for message in self.overheard[topic]]
        message = seen[row.pick(len(seen))]
        sender = row.pick(n + 1) - 1
        sender = message.sender if sender < 0 else sender
        step = max(0, message.step + (0, 1, -1)[row.pick(3)])
        contents = [message.content]
        choice = row.pick(3)
        if choice == 1:
            contents = [other.content for other in self.overheard[message.topic]]
        elif choice == 2:
            contents = list(islice(odd(message.content), MOST_ODD))
        content = contents[row.pick(len(contents))]
        receivers = [peer for peer in range(n) if peer != powers.index and not row.pick(2)]
        times, size_bytes = (1, 30)[row.pick(4) == 1], (64, 1_000_000)[row.pick(4) == 1]
        is_request = row.pick(3) == 1
        what = "asks for" if is_request else "sends"
        player.say(moment, f"it {what} {message.topic} {step} in the name of peer {sender} to {receivers}")
        for receiver in receivers * times:
            if is_request:
                ask(powers, receiver, message.topic, step, content)
                continue
            powers.send(
                receiver,
                message.topic,
                step,
                content,
                sender=sender,
                digest=message.digest,
                signature=message.signature,
                size_bytes=size_bytes,
                traffic=message.traffic,
            )


for _name, _honest in list(vars(Behaviour).items()):
    if callable(_honest) and not _name.startswith("_") and _name not in NO_DECISION:
        setattr(FreePeer, _name, _free(_name, _honest))


class FreeVoter(FreePeer):
    """One that may also abstain, and challenge without cause.

    In most plays it deviates in nothing else but its gradients, or it would be removed before it has cheated.
    """

    def begin(self, player: Player, index: int, overheard: Overheard) -> None:
        """Play from now on, with the rates of the play's first peer."""
        super().begin(player, index, overheard)
        if player.rng is None:
            return
        self.habits = 0.0
        strike = f"peer {index} waits to cheat"
        if strike not in player.tape.rows:
            steps_left = player.rng.choice([1, 2, int(player.rng.integers(1, 100))])
            player.tape.put(strike, (int(steps_left),))
        if "shields" not in player.rates:
            if player.rng.random() < 0.8:
                player.rates |= dict.fromkeys([*vars(Behaviour), "calls and messages"], 0.0)
            player.rates["gradient"] = float(player.rng.choice([0.05, 0.2, 0.5]))
            player.rates["votes"] = float(player.rng.choice([0.0, 0.5, 1.0, 1.0]))
            player.rates["attests"] = float(player.rng.choice([0.0, 0.0, 0.1]))
            player.rates["shields"] = float(player.rng.choice([0.0, 0.2, 1.0]))

    def _first_step(self) -> int:
        """Return the step in which this peer begins to cheat and to challenge."""
        assert self.player is not None
        steps = self._powers.deployment.terms.steps
        return steps - self.player.tape.at(f"peer {self.index} waits to cheat").pick(steps + 1)

    def gradient(self, turn: Turn) -> np.ndarray:
        """Be honest until the step that the tape names, cheat in it, and then decide anew in each step."""
        assert self.player is not None
        first = self._first_step()
        if turn.step < first:
            return turn.own_gradient()
        if turn.step > first:
            return super().gradient(turn)
        self.lied.add((turn.step, self.index))
        self.player.say(f"step {turn.step}, peer {self.index}", "it cheats for the first time")
        return turn.own_gradient() + 1

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> Sequence[int] | None:
        """Vote as the tape says."""
        row = self.row(f"peer {self.index}: votes (case {case['case']})", "votes")
        if not row.pick(2):
            return guilty
        parties = [party for party in (case["suspect"], case["accuser"]) if party not in guilty]
        return parties[:1] if row.pick(3) == 1 else None

    def acts_freely(self, powers: Powers) -> Iterator[Any] | None:
        """Beside all other calls, challenge recent steps of any peer on any grounds."""
        self._powers = powers
        return super().acts_freely(powers)

    def delay_s(self, turn: Turn) -> float:
        """Send the challenge of this step, if the tape has one, just before the own commitment."""
        assert self.player is not None
        moment = f"step {turn.step}, peer {self.index}: shields"
        row = self.row(moment, "shields")
        if row.pick(2) and turn.step >= max(1, self._first_step()):
            kind, step = 1 + row.pick(2), turn.step - 1 - row.pick(min(turn.step, 8))
            accomplices = sorted(self.accomplices() - {self.index})
            suspects = accomplices if accomplices and row.pick(2) else list(turn.roster)
            suspect = suspects[row.pick(len(suspects))]
            self.player.say(moment, f"it challenges peer {suspect} over step {step}, on the grounds {kind}")
            self._powers.call("court", "accuse", kind, step, suspect, tips=3)
        return super().delay_s(turn)
