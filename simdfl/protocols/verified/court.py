"""How peers accuse and judge each other, for a wrong gradient or for a check that nobody made.

All peers that had a seat in the step judge. :mod:`contracts_model.court` has the rules.
"""

from __future__ import annotations

from typing import Any

from contracts_model.court import Kind
from contracts_model.draw import LOT_DELAY, lot_output
from contracts_model.formats import read_mask
from contracts_model.terms import Finding
from simdfl.chain.bidding import dear_blocks
from simdfl.chain.profiles import ChainProfile
from simdfl.kernel.actor import Life
from simdfl.protocols.verified.arithmetic import VISIBLE
from simdfl.protocols.verified.checks import ACCUSATION_MARGIN, JUDGES_PATIENCE, Checks
from simdfl.protocols.verified.evidence import EVIDENCE, Evidence, showing_all_s
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.peer import Member

MOST_VOTE_GAS = 80_000
"""Of a judge's vote."""
VOTES_SHARE = 0.25
"""The part of a block that all votes together may take. After a full block judges tip four times as much, so
anybody who fills blocks pays more than they do."""
VOTES_A_CASE = 2
"""A judge may first say that it was shown nothing."""


def between_votes_s(chain: ChainProfile, n_peers: int) -> float:
    """Return how long each judge waits between two votes."""
    return chain.block_time_s * n_peers * MOST_VOTE_GAS / (VOTES_SHARE * chain.gas_limit)


class Court:
    """One peer's side of all trials.

    Parameters
    ----------
    peer : Member
        Accuses, judges, and keeps cases moving.
    checks : Checks
        What it finds.
    evidence : Evidence
        What it shows its own judges.
    """

    def __init__(self, peer: Member, checks: Checks, evidence: Evidence) -> None:
        self._peer, self._checks, self._evidence = peer, checks, evidence
        self._votes: dict[int, Finding] = {}
        """By case, a vote that waits for its turn."""
        self._next_vote_s = 0.0
        peer.inbox.listen("chain:Hearing", lambda hearing, case, event: self._hear(event.fields))
        peer.inbox.listen("chain:Adjourned", lambda case, source, event: self._show(case))
        peer.inbox.listen(
            "chain:Unchecked", lambda step, source, event: peer.also(self._ask_for_checks(event.fields))
        )

    def _hear(self, fields: dict[str, Any]) -> None:
        """Take part in a hearing that can change anything: judge, if one is called to, and end it in time."""
        case = self._peer.history.open_cases.get(fields["case"])
        if case is None:
            return
        if fields["hearing"] == 1 and self._peer.index in read_mask(fields["judges"]):
            self._peer.also(self._judge(case))
        self._peer.also(self._close(case, fields))

    def _show(self, number: int) -> None:
        """Show all judges of a case what they need, if the case waits and this peer is its suspect.

        It may have been offline. Or liars have accused it of several steps at once, and its line was too narrow
        to show all in time.
        """
        case = self._peer.history.open_cases.get(number)
        if case is not None and case["suspect"] == self._peer.index:
            for judge in self._peer.history.judges[number]:
                for what in EVIDENCE:
                    self._evidence.show(case["step"], judge, what)

    def let_judges_catch_up(self) -> Life:
        """Make a step longer while this peer is the suspect of several cases, if it has much to show.

        Each step can bring a new case, and it can take many steps to show all judges what they need for one. So
        cases would pile up, until an honest suspect loses its seat.
        """
        peer, block_s = self._peer, self._peer.chain.block_time_s
        if peer.history.cases_against(peer.index) < 2:
            return
        spare_s = dear_blocks(peer.chain.blockchain.profile) * block_s
        until_s = min(peer.env.now + showing_all_s(peer), peer.latest_s() - spare_s)
        while peer.env.now + block_s <= until_s and peer.history.cases_against(peer.index) > 1:
            yield peer.env.sleep(block_s)

    def _judge(self, case: dict[str, Any]) -> Life:
        """Judge as soon as one can.

        A judge that is shown nothing says so, and goes on to ask for it. Each pause is longer than the last by
        the time for which the clock of the blocks has run in that one: the hearings go on only with that clock.
        """
        peer, number, has_told = self._peer, case["case"], False
        judge = self._checks.judge_gradient if case["kind"] == Kind.GRADIENT else self._judge_validator
        wait_s, blockchain = JUDGES_PATIENCE * peer.job.terms.vote_s, peer.chain.blockchain
        while number in peer.history.open_cases:
            again_s, stopped_s = peer.env.now + wait_s, blockchain.stopped_s
            peer.judging.append(case["step"])
            found = yield from judge(case, wait_s)
            peer.judging.remove(case["step"])
            if found is not None and found != Finding.NOT_SHOWN:
                self._submit(number, self._vote(case, found))
                return
            # A peer that has planted an error may be offline, or have a narrow line: nobody is guilty of that.
            if found == Finding.NOT_SHOWN and case["kind"] == Kind.GRADIENT and not has_told:
                self._submit(number, found)
                has_told = True
            yield peer.env.sleep(max(0.0, again_s - peer.env.now))
            wait_s += max(0.0, wait_s - (blockchain.stopped_s - stopped_s))

    def _submit(self, number: int, vote: Finding | None) -> None:
        """Vote, but not too soon after the last vote: else judges would fill blocks and bid against each other.

        Each of the b liars can open a case at no cost, so a vote waits at most as long as the votes on b cases
        take. "Guilty" never waits, as the suspect could go on lying in the meantime.
        """
        peer, terms = self._peer, self._peer.job.terms
        if vote is None or number in peer.history.closed:
            return
        is_queued = number in self._votes
        self._votes[number] = vote
        now_s, gap_s = peer.env.now, between_votes_s(peer.chain.blockchain.profile, terms.n_peers)
        if vote == Finding.GUILTY:
            self._send(number)
        elif not is_queued:
            wait_s = min(max(0.0, self._next_vote_s - now_s), VOTES_A_CASE * terms.byzantine * gap_s)
            self._next_vote_s = now_s + wait_s + gap_s
            peer.env.at(now_s + wait_s, lambda: self._send(number))

    def _send(self, number: int) -> None:
        vote = self._votes.pop(number, None)
        if vote is not None and number not in self._peer.history.closed:
            self._peer.chain.submit("court", "vote", number, int(vote))

    def _vote(self, case: dict[str, Any], found: Finding) -> Finding | None:
        """Return what a behaviour votes in a case, given the right finding; None if it abstains."""
        suspect, accuser = case["suspect"], case["accuser"]
        convicts = {Finding.GUILTY: [suspect], Finding.NOT_GUILTY: [accuser]}.get(found, [])
        guilty = self._peer.behaviour.votes(dict(case), convicts)
        if guilty is None:
            return None
        if suspect in guilty:
            return Finding.GUILTY
        return Finding.NOT_GUILTY if accuser in guilty else Finding.NEITHER

    def _judge_validator(self, case: dict[str, Any], wait_s: float) -> Life:
        """Return a judge's finding about a validator that may have called a planted error right.

        Only an error whose lot is open on chain convicts: its owner could show the lot to some judges alone.
        """
        history, validator, step = self._peer.history, case["suspect"], case["step"]
        draw = next((draw for draw in history.draws[step] if draw.validator == validator), None)
        has_approved = history.attested.get((step, validator)) == Finding.NOT_GUILTY
        if draw is None or not has_approved or draw.suspect not in history.secrets[lot_output(step - 1)]:
            return Finding.NOT_GUILTY
        checked = yield from self._checks.record_of(step - 1)
        if checked is None:
            return None
        found = yield from self._checks.judge_error(checked, draw.suspect, self._peer.env.now + wait_s)
        if found == Finding.NOT_SHOWN:
            return found
        yield from self._checks.compute_again()
        has_missed_it = found == Finding.NEITHER and self._checks.is_visible(checked, draw.suspect)
        return Finding.GUILTY if has_missed_it else Finding.NOT_GUILTY

    def _close(self, case: dict[str, Any], hearing: dict[str, Any]) -> Life:
        """End a hearing whose time is over; peers take turns, as one call is enough.

        It does not end before everybody can know whether the error was planted.
        """
        peer, number = self._peer, case["case"]
        yield from peer.chain.sleep(peer.chain.when_s(hearing["deadline"]) - peer.env.now)
        lots_open = lot_output(case["step"])
        if peer.newest_step < lots_open:
            yield from peer.happens("StepOpened", lots_open)
        yield from peer.chain.sleep(peer.tick_s + peer.turns_before("close", number) * peer.turn_s)
        cases = peer.contracts["court"].cases
        while (held := cases[number]) is not None and held.deadline_s == hearing["deadline"]:
            peer.chain.insist("court", "close", number)
            yield peer.env.sleep(peer.job.terms.vote_s)  # if all calls have failed

    # ---- accusing

    def _ask_for_checks(self, unchecked: dict[str, Any]) -> Life:
        """Ask the court to check gradients whose validators have said nothing; peers take turns."""
        peer, step = self._peer, unchecked["step"]
        yield peer.env.sleep(peer.turns_before("check", step) * peer.turn_s)
        for suspect in read_mask(unchecked["suspects"]):
            is_heard = peer.contracts["court"].about[int(Kind.GRADIENT), step, suspect]
            if not is_heard and not peer.history.banned & {suspect, peer.index}:
                peer.chain.submit("court", "check", step, suspect)

    def accuse_falsely(self, record: StepRecord) -> None:
        """Accuse whom a behaviour wants accused without any reason."""
        if record.step == 0:
            return  # nobody has made a gradient yet
        for suspect in self._peer.behaviour.accuses(self._peer.turn(record), ()):
            self._peer.chain.submit("court", "accuse", int(Kind.GRADIENT), record.step - 1, suspect)

    def after_step_opened(self, step: int) -> None:
        """Accuse validators that found a planted error right, if it can be seen."""
        planted_step = step - LOT_DELAY
        checked_step = planted_step + 1
        me, history, record = self._peer.index, self._peer.history, self._peer.records.get(planted_step)
        margin = VISIBLE + ACCUSATION_MARGIN  # so all judges see it, too
        if planted_step in self._peer.planted and me in history.secrets[step] and record is not None:
            for draw in history.draws[checked_step]:
                found = history.attested.get((checked_step, draw.validator))
                missed_it = (draw.suspect, found) == (me, Finding.NOT_GUILTY)
                if missed_it and self._checks.is_visible(record, me, margin):
                    self._peer.also(self._accuse_validator(checked_step, draw.validator))

    def _accuse_validator(self, step: int, validator: int) -> Life:
        """Accuse one as soon as the own last case is over: the contract allows one at a time."""
        peer = self._peer

        def is_busy() -> bool:
            return peer.contracts["court"].accuses[peer.index] or peer.chain.has_waiting_calls("accuse")

        while is_busy() and peer.newest_step < step + peer.job.terms.window:
            yield peer.env.sleep(peer.turn_s)  # a case can also end after the last step
        peer.chain.submit("court", "accuse", int(Kind.CANARY), step, validator)
