"""What has happened on chain, indexed for those who act on it.

Shared by all peers: every peer sees the same chain, only at different times. A peer looks an entry up only
after the block that completes it has reached it, as the events that it waits for tell. What others send it may
come before that block. A real peer must keep it until then; here it can be compared with the chain at once.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import Any

from contracts_model import Event
from contracts_model.court import Kind
from contracts_model.draw import Draw, read_draws
from contracts_model.formats import read_mask
from contracts_model.terms import Finding
from simdfl.chain.transaction import Receipt


class ChainHistory:
    """Index of contract events.

    By step: ``roots`` by maker; those ``posted`` in time by contributors, of whom some are ``counted``; agreed
    ``states``; ``randomness``; who is ``at_work``; the ``draws`` of who checks whom on the step before; and who
    is ``expected`` to contribute. By output: the ``dealers`` that are awaited, the ``makers`` whose gradients it
    lets others check, and ``secrets``. By epoch: ``receivers``, until when they deal, and ``dealing_roots``. By
    case: the accusation and whether its accuser ``was_drawn`` to check the suspect, its ``judges``, the last
    ``votes`` of each, and, once ``closed``, the finding.
    """

    def __init__(self) -> None:
        self.roots: dict[int, dict[int, bytes]] = defaultdict(dict)
        self.posted: dict[int, dict[int, bytes]] = {}
        self.counted: dict[int, list[int]] = {}
        self.states: dict[int, bytes] = {}
        self.randomness: dict[int, bytes] = {}
        self.at_work: dict[int, list[int]] = {}
        self.draws: dict[int, list[Draw]] = {}
        self.expected: dict[int, list[int]] = {}
        self.dealers: dict[int, list[int]] = {}
        self.makers: dict[int, list[int]] = {}
        self.secrets: dict[int, dict[int, int]] = defaultdict(dict)
        """By output and dealer. They also decide who plants an error."""
        self._lacks: dict[int, dict[int, int]] = defaultdict(dict)
        """By step and peer that has opened its secret, the bit mask of the gradients that it named as missing."""
        self.receivers: dict[int, list[int]] = {}
        self.dealing_ends: dict[int, int] = {}
        self.dealing_roots: dict[int, dict[int, bytes]] = defaultdict(dict)
        self.dealt_before_reopening: dict[int, set[int]] = {}
        """By epoch, who had posted a root when the last further chance to deal began."""
        self.unlocked_when_dealt: dict[tuple[int, int], int] = {}
        """By epoch and dealer, the first output that was not locked yet when it dealt."""
        self.proofs: dict[tuple[int, int], bytes] = {}
        """By output and dealer, the call that proved a dealing."""
        self.attested: dict[tuple[int, int], int] = {}
        """By step and validator, what it found in that step."""
        self.cases: dict[int, dict[str, Any]] = {}
        self.open_cases: dict[int, dict[str, Any]] = {}
        """Those of them that have no end yet."""
        self.judges: dict[int, list[int]] = {}
        self.votes: dict[int, dict[int, int]] = defaultdict(dict)
        self.waiting: set[int] = set()
        """Cases that wait for their suspects, or for judges."""
        self.closed: dict[int, int] = {}
        self.shard_roots: dict[int, bytes] = {}
        self.seated: set[int] = set()
        self.candidates: set[int] = set()
        self.on_probation_from: dict[int, int] = {}
        """By peer, the first step that was opened after its last probation had begun."""
        self.unseated: dict[int, str] = {}
        """Who has lost or given up its seat, and why."""
        self.rests: Counter[int] = Counter()
        """How often each peer was sent to rest, unless it lost its seat at the same time."""
        self.left: set[int] = set()
        self.banned: set[int] = set()
        self.anchors: dict[int, bytes] = {}
        self.abort_reason = ""

    # ---- what follows from several events

    @property
    def open_step(self) -> int:
        """The last step that has opened, or 0 before the first one."""
        return max(self.randomness, default=0)

    @property
    def followers(self) -> set[int]:
        """Who follows the job: peers with a seat, and those on probation."""
        return self.seated | self.candidates

    def cases_against(self, suspect: int) -> int:
        """Return of how many open cases a peer is the suspect."""
        return sum(case["suspect"] == suspect for case in self.open_cases.values())

    def is_party(self, peer: int) -> bool:
        """Return whether an open case is about a peer, or binds it as the accuser."""
        parties = {case["suspect"] for case in self.open_cases.values()}
        parties |= {case["accuser"] for number, case in self.open_cases.items() if number not in self.waiting}
        return peer in parties - self.banned

    @property
    def distrusted(self) -> list[int]:
        """Suspects of open cases that most judges find guilty, or that have shown them nothing."""
        return [case["suspect"] for number, case in self.open_cases.items() if self._is_against(number)]

    def _is_against(self, number: int) -> bool:
        votes = self.votes[number]
        against = sum(found in (Finding.GUILTY, Finding.NOT_SHOWN) for found in votes.values())
        return 2 * against > len({*votes, *self.judges.get(number, ())})

    @property
    def is_court_busy(self) -> bool:
        """Whether there are open cases for which everybody waits: not those that are adjourned."""
        return bool(self.open_cases.keys() - self.waiting)

    def posted_before(self, maker: int, step: int) -> int | None:
        """Return the step from which a peer takes over what compression has left out, or None.

        That is the last one in which it has posted a root, unless it was on probation then: nobody owes such
        gradients, so it could choose which examples get into the weights.
        """
        steps = (earlier for earlier in range(step - 1, -1, -1) if maker in self.roots.get(earlier, ()))
        last = next(steps, None)
        return last if last is not None and maker in self.at_work[last] else None

    def was_drawn(self, validator: int, suspect: int, step: int) -> bool:
        """Return whether a validator was drawn to check what a peer did in a step."""
        return Draw(validator, suspect, step) in self.draws.get(step + 1, ())

    def validates(self, validator: int, suspect: int, step: int) -> bool:
        """Return whether a validator was drawn to check what a peer did in a step, and still has time for it."""
        return self.was_drawn(validator, suspect, step) and step + 2 not in self.draws

    def holders(self, step: int, maker: int) -> set[int]:
        """Return who has said with its secret that it has a maker's gradient of a step."""
        return {peer for peer, lacks in self._lacks[step].items() if not lacks >> maker & 1}

    def may_ask(self, asker: int, whom: int, step: int) -> bool:
        """Return whether a peer has to be shown what another did in a step: it validates it, or judges it.

        A validator may ask only in its own step: else liars could save up requests, and make them all at once.
        A judge of a validator must see what that one has vouched for.
        """
        if self.validates(asker, whom, step):
            return True
        return any(asker in self.judges.get(number, ()) for number in self.cases_about(whom, step))

    def cases_about(self, maker: int, step: int) -> list[int]:
        """Return the open cases whose judges must see a gradient: against its maker, or against its validator."""
        return [
            number
            for number, case in self.open_cases.items()
            if (case["kind"], case["suspect"], case["step"]) == (Kind.GRADIENT, maker, step)
            or Draw(case["suspect"], maker, step) in self.draws.get(case["step"], ())
        ]

    # ---- events

    def take(self, receipt: Receipt) -> None:
        """Take what a call did into the index."""
        for event in receipt.events:
            self.record(event)
            if event.name == "Proven":
                self.proofs[event.fields["output"], event.fields["dealer"]] = receipt.calldata

    def record(self, event: Event) -> None:
        """Take one event into the index."""
        handler = getattr(self, f"_on_{event.name.lower()}", None)
        if handler is not None:
            handler(event.fields)

    def _on_committed(self, fields: dict[str, Any]) -> None:
        self.roots[fields["step"]][fields["peer"]] = fields["root"]

    _on_probed = _on_committed

    def _on_attested(self, fields: dict[str, Any]) -> None:
        self.attested[fields["step"], fields["validator"]] = fields["finding"]

    def _on_stateagreed(self, fields: dict[str, Any]) -> None:
        self.states[fields["step"]] = fields["state"]

    def _on_locked(self, fields: dict[str, Any]) -> None:
        self.dealers[fields["output"]] = read_mask(fields["dealers"])
        step = fields["output"] - 1
        self.posted[step] = {maker: self.roots[step][maker] for maker in read_mask(fields["contributors"])}
        self.makers[fields["output"]] = read_mask(fields["makers"])
        self.at_work[fields["output"]] = read_mask(fields["at_work"])

    def _on_counted(self, fields: dict[str, Any]) -> None:
        self.counted[fields["step"]] = read_mask(fields["counted"])

    def _on_stepopened(self, fields: dict[str, Any]) -> None:
        step = fields["step"]
        self.randomness[step] = fields["randomness"]
        self.at_work[step] = read_mask(fields["at_work"])
        self.draws[step] = read_draws(fields["draws"])
        validators = {draw.validator for draw in self.draws[step]}
        self.expected[step] = [peer for peer in self.at_work[step] if peer not in validators]

    def _on_epochopened(self, fields: dict[str, Any]) -> None:
        self.receivers[fields["epoch"]] = read_mask(fields["receivers"])
        self.dealing_ends[fields["epoch"]] = fields["until"]

    def _on_dealingreopened(self, fields: dict[str, Any]) -> None:
        self.dealt_before_reopening[fields["epoch"]] = set(self.dealing_roots[fields["epoch"]])
        self.dealing_ends[fields["epoch"]] = fields["until"]

    def _on_dealt(self, fields: dict[str, Any]) -> None:
        self.dealing_roots[fields["epoch"]][fields["dealer"]] = fields["root"]
        self.unlocked_when_dealt[fields["epoch"], fields["dealer"]] = len(self.dealers)

    def _on_revealed(self, fields: dict[str, Any]) -> None:
        self.secrets[fields["output"]][fields["dealer"]] = fields["secret"]
        self._lacks[fields["output"] - 1][fields["dealer"]] = int.from_bytes(fields["missing"], "little")

    def _on_accused(self, fields: dict[str, Any]) -> None:
        was_drawn = self.was_drawn(fields["accuser"], fields["suspect"], fields["step"])
        self.open_cases[fields["case"]] = self.cases[fields["case"]] = {**fields, "was_drawn": was_drawn}

    def _on_hearing(self, fields: dict[str, Any]) -> None:
        self.judges[fields["case"]] = read_mask(fields["judges"])

    def _on_voted(self, fields: dict[str, Any]) -> None:
        self.votes[fields["case"]][fields["judge"]] = fields["finding"]

    def _on_adjourned(self, fields: dict[str, Any]) -> None:
        self.waiting.add(fields["case"])

    def _on_closed(self, fields: dict[str, Any]) -> None:
        self.closed[fields["case"]] = fields["finding"]
        del self.open_cases[fields["case"]]

    def _on_datacommitted(self, fields: dict[str, Any]) -> None:
        self.shard_roots[fields["peer"]] = fields["root"]

    def _on_anchored(self, fields: dict[str, Any]) -> None:
        self.anchors[fields["epoch"]] = fields["root"]

    def _on_registered(self, fields: dict[str, Any]) -> None:
        self.seated.add(fields["peer"])

    def _on_probationbegun(self, fields: dict[str, Any]) -> None:
        self.seated.discard(fields["peer"])
        self.unseated.pop(fields["peer"], None)
        self.left.discard(fields["peer"])
        self.candidates.add(fields["peer"])
        self.on_probation_from[fields["peer"]] = len(self.randomness)

    def _on_joined(self, fields: dict[str, Any]) -> None:
        self.candidates.discard(fields["peer"])
        self.seated.add(fields["peer"])

    def _on_rests(self, fields: dict[str, Any]) -> None:
        self.rests.update(self.followers.intersection(read_mask(fields["peers"])))

    def _unseat(self, peer: int, reason: str) -> None:
        self.seated.discard(peer)
        self.candidates.discard(peer)
        self.unseated[peer] = reason

    def _on_left(self, fields: dict[str, Any]) -> None:
        self.left.add(fields["peer"])
        self._unseat(fields["peer"], "left")

    def _on_unseated(self, fields: dict[str, Any]) -> None:
        self._unseat(fields["peer"], fields["reason"])

    def _on_banned(self, fields: dict[str, Any]) -> None:
        self.banned.add(fields["peer"])
        self._unseat(fields["peer"], fields["reason"])

    def _on_aborted(self, fields: dict[str, Any]) -> None:
        self.abort_reason = fields["reason"].decode()
