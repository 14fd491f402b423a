"""A peer's part in disputes: challenges and votes on invalid gradients and on lazy or silent validators.

The active set of the disputed step votes. :mod:`contracts_model.court` enforces the rules.
"""

from collections import deque
from typing import Any

from simpy.events import Event

from contracts_model.court import Kind
from contracts_model.draw import CANARY_SEED_DELAY, canary_output
from contracts_model.formats import read_mask
from contracts_model.terms import Finding
from simdfl.chain.bidding import dear_blocks
from simdfl.chain.profiles import ChainProfile
from simdfl.kernel.actor import Life
from simdfl.parameters import ACCUSATION_MARGIN, JUDGES_PATIENCE, MOST_VOTE_GAS, VOTES_A_CASE, VOTES_SHARE
from simdfl.protocols.verified.arithmetic import VISIBLE
from simdfl.protocols.verified.disputes.checks import Checks
from simdfl.protocols.verified.disputes.evidence import EVIDENCE, Evidence, showing_all_s
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.peer import Member


def between_votes_s(chain: ChainProfile, n_peers: int) -> float:
    """Return the minimum interval between two votes of one peer."""
    return chain.block_time_s * n_peers * MOST_VOTE_GAS / (VOTES_SHARE * chain.gas_limit)


def disputes_at_once(validators: int, b: int, has_checkers: bool) -> int:
    """Return for how many recomputations by a voter the deadlines of a step leave time.

    Each validator and each Byzantine peer can open a dispute. Checkers can open one more against each Byzantine
    peer, and go on checking between their votes.
    """
    return validators + b + (b + 1) * has_checkers


class Court:
    """One peer's side of all disputes.

    Parameters
    ----------
    peer : Member
        The local peer, which challenges, votes, and closes voting periods.
    evidence : Evidence
        Discloses this peer's evidence to its voters.
    """

    def __init__(self, peer: Member, checks: Checks, evidence: Evidence) -> None:
        self._peer, self._checks, self._evidence = peer, checks, evidence
        self._votes: dict[int, Finding] = {}
        """Rate-limited votes that have not been sent yet, by dispute."""
        self._next_vote_s = 0.0
        self._turns: deque[Event] = deque()
        """One for each dispute that waits until this peer has judged another."""
        peer.inbox.listen("chain:Hearing", lambda hearing, case, event: self._hear(event.fields))
        peer.inbox.listen("chain:Adjourned", lambda case, source, event: self._show(case))
        peer.inbox.listen(
            "chain:Unchecked", lambda step, source, event: peer.also(self._ask_for_checks(event.fields))
        )

    def _hear(self, fields: dict[str, Any]) -> None:
        """Handle a voting period of an open dispute: vote if eligible, and close it at its deadline."""
        case = self._peer.history.open_cases.get(fields["case"])
        if case is None:
            return
        if fields["hearing"] == 1 and self._peer.index in read_mask(fields["judges"]):
            self._peer.also(self._judge(case))
        self._peer.also(self._close(case, fields))

    def _show(self, number: int) -> None:
        """Disclose evidence to all voters of an adjourned dispute against this peer.

        The peer may have been offline. Or the adversary challenged several of its steps at once, and its uplink
        could not serve all evidence in time.
        """
        case = self._peer.history.open_cases.get(number)
        if case is not None and case["suspect"] == self._peer.index:
            for judge in self._peer.history.judges[number]:
                for what in EVIDENCE:
                    self._evidence.show(case["step"], judge, what)

    def let_judges_catch_up(self) -> Life:
        """Delay the own commitment while two or more disputes against this peer await bulky evidence.

        Each step can open a new dispute, while serving all voters of one can take many steps. Without this
        back-pressure, disputes would accumulate until an honest peer is ejected.
        """
        peer, block_s = self._peer, self._peer.chain.block_time_s
        if peer.history.cases_against(peer.index) < 2:
            return
        spare_s = dear_blocks(peer.chain.profile) * block_s
        until_s = min(peer.env.now + showing_all_s(peer), peer.latest_s() - spare_s)
        while peer.env.now + block_s <= until_s and peer.history.cases_against(peer.index) > 1:
            yield peer.env.sleep(block_s)

    def _judge(self, case: dict[str, Any]) -> Life:
        """Vote on a dispute as soon as the evidence allows.

        Without evidence the peer votes ``NOT_SHOWN`` and keeps requesting it. Each wait grows by the chain time
        that passed during the previous one, since voting periods run on the chain's clock, which can stall.
        """
        peer, number, has_told = self._peer, case["case"], False
        judge = self._checks.judge_gradient if case["kind"] == Kind.GRADIENT else self._judge_validator
        wait_s = JUDGES_PATIENCE * peer.job.terms.vote_s
        while (yield from self._await_turn(number)):
            again_s, stopped_s = peer.env.now + wait_s, peer.chain.stopped_s
            peer.judging.append(case["step"])
            found = yield from judge(case, wait_s)
            peer.judging.remove(case["step"])
            self._pass_turn()
            if found is not None and found != Finding.NOT_SHOWN:
                self._submit(number, self._vote(case, found))
                return
            # A canary's owner may be offline or short of bandwidth: that convicts no validator.
            if found == Finding.NOT_SHOWN and case["kind"] == Kind.GRADIENT and not has_told:
                self._submit(number, found)
                has_told = True
            yield peer.env.sleep(max(0.0, again_s - peer.env.now))
            wait_s += max(0.0, wait_s - (peer.chain.stopped_s - stopped_s))

    def _await_turn(self, number: int) -> Life:
        """Wait until this peer has time for a dispute; return whether it is still open.

        With exact rollbacks, one stake opens a dispute for each step of the window. If a voter queued them all on
        its device at once, its own gradient would miss the deadline behind them. Replays are so long that it
        takes one at a time, which leaves half of the device to its checks.
        """
        peer, terms = self._peer, self._peer.job.terms
        usual = disputes_at_once(terms.validators, terms.byzantine, has_checkers=True)
        most = 1 if terms.replay_steps else usual
        while (terms.exact_rollbacks or terms.replay_steps) and len(peer.judging) >= most:
            self._turns.append(turn := peer.env.event())
            yield turn
        is_open = number in peer.history.open_cases
        if not is_open:
            self._pass_turn()
        return is_open

    def _pass_turn(self) -> None:
        """Wake the dispute that has waited longest, if any."""
        if self._turns:
            self._turns.popleft().succeed()

    def _submit(self, number: int, vote: Finding | None) -> None:
        """Submit a vote, rate-limited so that voters do not fill blocks and bid against each other.

        Each of the b Byzantine peers can open a dispute at no cost, so the delay is capped at the time for the
        votes on b disputes. ``GUILTY`` is sent at once, as the challenged peer could keep poisoning meanwhile.
        """
        peer, terms = self._peer, self._peer.job.terms
        if vote is None or number in peer.history.closed:
            return
        is_queued = number in self._votes
        self._votes[number] = vote
        now_s, gap_s = peer.env.now, between_votes_s(peer.chain.profile, terms.n_peers)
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
        """Return the behaviour's vote in a dispute, given the true finding; None if it abstains."""
        suspect, accuser = case["suspect"], case["accuser"]
        convicts = {Finding.GUILTY: [suspect], Finding.NOT_GUILTY: [accuser]}.get(found, [])
        guilty = self._peer.behaviour.votes(dict(case), convicts)
        if guilty is None:
            return None
        if suspect in guilty:
            return Finding.GUILTY
        return Finding.NOT_GUILTY if accuser in guilty else Finding.NEITHER

    def _judge_validator(self, case: dict[str, Any], wait_s: float) -> Life:
        """Return a voter's finding on a validator that is accused of approving a canary.

        Only a canary whose seed is revealed on chain convicts: its owner could disclose the seed selectively.
        """
        history, validator, step = self._peer.history, case["suspect"], case["step"]
        draw = next((draw for draw in history.draws[step] if draw.validator == validator), None)
        has_approved = history.attested.get((step, validator)) == Finding.NOT_GUILTY
        if draw is None or not has_approved or draw.suspect not in history.secrets[canary_output(step - 1)]:
            return Finding.NOT_GUILTY
        checked = yield from self._checks.record_of(step - 1)
        if checked is None:
            return None
        found = yield from self._checks.judge_error(checked, draw.suspect, self._peer.env.now + wait_s)
        if found == Finding.NOT_SHOWN:
            return found
        yield from self._checks.compute_again(draw.suspect)
        has_missed_it = found == Finding.NEITHER and self._checks.is_visible(checked, draw.suspect)
        return Finding.GUILTY if has_missed_it else Finding.NOT_GUILTY

    def _close(self, case: dict[str, Any], hearing: dict[str, Any]) -> Life:
        """Close an expired voting period; one transaction suffices, so peers follow a back-off order.

        It stays open until the step's canary seeds are revealed.
        """
        peer, number = self._peer, case["case"]
        yield from peer.chain.sleep(peer.chain.when_s(hearing["deadline"]) - peer.env.now)
        revealing_step = canary_output(case["step"])
        if peer.newest_step < revealing_step:
            yield from peer.happens("StepOpened", revealing_step)
        yield from peer.share_duty(
            ("close", number),
            lambda: peer.chain.storage.hearing_ends_s(number) == hearing["deadline"],
            lambda: peer.chain.insist("court", "close", number),
            after_s=peer.tick_s,
            is_timeout=True,
        )

    # ---- challenges

    def _ask_for_checks(self, unchecked: dict[str, Any]) -> Life:
        """Open disputes on gradients whose validators did not attest, in back-off order."""
        peer, step = self._peer, unchecked["step"]

        def check_all() -> None:
            for suspect in read_mask(unchecked["suspects"]):
                if not peer.chain.storage.is_disputed(step, suspect) and not self._checks.is_moot(step, suspect):
                    peer.chain.submit("court", "check", step, suspect)

        yield from peer.share_duty(("check", step), lambda: peer.index not in peer.history.banned, check_all)

    def accuse_falsely(self, record: StepRecord) -> None:
        """Do nothing: only a Byzantine peer challenges without cause."""

    def after_step_opened(self, step: int) -> None:
        """Challenge validators that approved a canary of this peer, if its error is detectable."""
        planted_step = step - CANARY_SEED_DELAY
        checked_step = planted_step + 1
        me, history, record = self._peer.index, self._peer.history, self._peer.records.get(planted_step)
        margin = VISIBLE + ACCUSATION_MARGIN  # so that all voters detect it too
        if planted_step in self._peer.planted and me in history.secrets[step] and record is not None:
            for draw in history.draws[checked_step]:
                found = history.attested.get((checked_step, draw.validator))
                missed_it = (draw.suspect, found) == (me, Finding.NOT_GUILTY)
                if missed_it and self._checks.is_visible(record, me, margin):
                    self._peer.also(self._accuse_validator(checked_step, draw.validator))

    def _accuse_validator(self, step: int, validator: int) -> Life:
        """Challenge a validator once the own previous dispute is closed: the contract allows only one."""
        peer = self._peer
        while peer.is_challenging and peer.newest_step < step + peer.job.terms.window:
            yield peer.env.sleep(peer.turn_s)  # a dispute can outlast the last step
        peer.chain.submit("court", "accuse", int(Kind.CANARY), step, validator)
