"""Court: what no contract can compute, peers judge.

Whoever says that a gradient is wrong, or that a validator did not look, opens a *case* and stands for it with
its deposit. All who had a seat in the step in question judge, the parties too. If more than half of them agree
who is wrong, that one loses its deposit. If they do not until the time is over, nobody loses anything, unless
the case waits for one of the two reasons below.

If a validator misses its deadline, all judges look at the gradient that it had to check.

Some of what judges need only the suspect can show. If it does not, nobody can tell whether it hides something
or is offline. So it loses its seat, and the case waits with its deposit until it has shown enough of them what
they need. Whoever hides what convicts it never gets its deposit back, if most judges say so in time.

A case also waits if an honest judge is among those who found the suspect guilty, and the judges that have not
decided yet could still convict it. They may be offline, or liars may keep them waiting for weights.
"""

from __future__ import annotations

from enum import IntEnum
from typing import NamedTuple

from contracts_model.abi import Uint
from contracts_model.beacon import Beacon
from contracts_model.draw import lot_output
from contracts_model.formats import mask_bytes
from contracts_model.ledger import StepLedger
from contracts_model.registry import Registry
from contracts_model.runtime import Context, Contract, external, linked, require
from contracts_model.storage import Machine, Mapping, PeerSets, Variable
from contracts_model.terms import Finding, Phase, Terms

HEARINGS = 2
"""When the first one ends, judges can know whether the error was planted. The second gives them time to vote."""
VERDICTS = (Finding.GUILTY, Finding.NOT_GUILTY, Finding.NEITHER)
NO_VERDICT = 0
"""What a case ends with if no majority agrees."""
VOTE_GAS, CHECK_GAS = 45_000, 150_000
"""What it costs at least to vote, and to ask for a check."""


class Kind(IntEnum):
    """What a suspect is accused of."""

    GRADIENT = 1
    """Its gradient of that step is not what its public seed gives."""
    CANARY = 2
    """As a validator in that step, it found an error right that the accuser had planted: it did not look."""


REASONS = {Kind.GRADIENT: "wrong gradient", Kind.CANARY: "did not look"}
UNSHOWN, DOUBTED = "it showed its judges nothing", "many judges found it guilty"
HELD_BACK = (UNSHOWN, DOUBTED)
"""A peer that loses its seat for one of these reasons gets its deposit only when its case is decided."""


class Case(NamedTuple):
    """An open case; small numbers that share one slot."""

    kind: int
    step: int
    suspect: int
    accuser: int
    """-1: nobody accuses, but the suspect's validator was shown nothing, or has said nothing."""
    hearing: int = 0
    """1 or 2."""
    deadline_s: int = 0
    """When the hearing is over; 0: the case waits for its suspect, or for judges."""


class Court(Contract):
    """Cases by number, from 1."""

    n_cases = Variable()
    cases = Mapping(empty=None)  # number -> Case, while it is open
    about = Mapping(keys=3)  # kind, step, suspect -> number
    electorate = PeerSets()  # case -> who had a seat in its step
    judges = PeerSets()  # case -> who has not judged yet
    votes = PeerSets(keys=2)  # case, finding -> who found it
    open_cases = Mapping()  # peer -> cases in which it is a party
    accuses = Mapping()  # peer -> the open case in which it has accused somebody of its own accord

    def __init__(
        self, name: str, machine: Machine, terms: Terms, registry: Registry, ledger: StepLedger, beacon: Beacon
    ) -> None:
        super().__init__(name, machine, terms)
        self.registry, self.ledger, self.beacon = registry, ledger, beacon

    # ---- opening a case

    @external
    def accuse(self, ctx: Context, kind: Uint, step: Uint, suspect: Uint) -> None:
        """Accuse a peer, with one's whole deposit behind it; one case at a time.

        Nobody can accuse a peer of a wrong gradient while it is a party in another case; a validator's finding
        still opens one. A hearing is only long enough to show the judges one gradient.
        """
        accuser = self.registry.member(ctx)
        require(kind in list(Kind), "unknown kind of case")
        require(suspect < self.terms.n_peers and suspect != accuser, "no such suspect")
        require(self.registry.treasury.has_whole_deposit(accuser), "the sender's deposit is not whole")
        require(not self.accuses[accuser], "the sender's last case is open")
        require(not self.about[kind, step, suspect], "there is such a case already")
        require(kind == Kind.CANARY or not self.open_cases[suspect], "the suspect is in another case")
        self.accuses[accuser] = self._open(ctx, Case(int(kind), step, suspect, accuser))

    @external
    def check(self, ctx: Context, step: Uint, suspect: Uint) -> None:
        """Have all judges check a gradient whose validator has said nothing; the caller risks nothing."""
        self.registry.member(ctx)
        require(suspect < self.terms.n_peers and self.ledger.is_unchecked(step, suspect), "no check is missing")
        require(not self.about[int(Kind.GRADIENT), step, suspect], "there is such a case already")
        if self._open(ctx, Case(int(Kind.GRADIENT), step, suspect, -1)):
            self.registry.treasury.refund(ctx, CHECK_GAS)

    @linked
    def report(self, ctx: Context, step: int, suspect: int, validator: int) -> None:
        """Open the case that follows a validator's finding, if there is none yet (called by the ledger)."""
        if not self.about[int(Kind.GRADIENT), step, suspect]:
            self._open(ctx, Case(int(Kind.GRADIENT), step, suspect, validator))

    def _open(self, ctx: Context, case: Case) -> int:
        """Open a case and return its number, or 0 if the suspect is banned: it has nothing left to lose."""
        number, banned = int(self.n_cases) + 1, self.registry.banned_peers()
        if (banned | self.registry.absent_peers()) >> case.suspect & 1:
            return 0
        electorate = self.ledger.electorate(ctx, case.step) & ~banned
        if case.kind == Kind.GRADIENT:
            require(self.ledger.made_gradient(case.step, case.suspect), "the suspect made no gradient then")
        self.n_cases = number
        self.about[case.kind, case.step, case.suspect] = number
        self.electorate[number].write(electorate)
        self.judges[number].write(electorate)
        self.open_cases[case.suspect] += 1
        if case.accuser >= 0:
            self.open_cases[case.accuser] += 1
        self.log(
            ctx,
            "Accused",
            case=number,
            kind=case.kind,
            step=case.step,
            suspect=case.suspect,
            accuser=case.accuser,
        )
        self._hear(ctx, number, case)
        return number

    # ---- hearings

    def _hear(self, ctx: Context, number: int, case: Case) -> None:
        """Begin the next hearing."""
        hearing, deadline_s = case.hearing + 1, ctx.timestamp_s + self.terms.vote_s
        judges = self.judges[number].mask()
        self.cases[number] = case._replace(hearing=hearing, deadline_s=deadline_s)
        self.log(ctx, "Hearing", case=number, hearing=hearing, judges=mask_bytes(judges), deadline=deadline_s)

    def _require_open(self, number: int) -> Case:
        case: Case = self.cases[number]
        require(case, "no open case")
        return case

    @external
    def vote(self, ctx: Context, case: Uint, finding: Uint) -> None:
        """Say what one finds, once; a judge that has been shown nothing says so, and judges when it has."""
        judge = self.registry.member(ctx)
        held = self._require_open(case)
        require(finding in list(Finding), "no such finding")
        judges, votes = self.judges[case], self.votes[case, finding]
        require(judge in judges and judge not in votes, "not a judge of this case, or it has voted")
        if finding != Finding.NOT_SHOWN:
            judges.discard(judge)
        votes.add(judge)
        self.log(ctx, "Voted", case=case, judge=judge, finding=finding)
        self.registry.treasury.refund(ctx, VOTE_GAS)
        self._decide(ctx, case, held, is_over=False)

    @external
    def close(self, ctx: Context, case: Uint) -> None:
        """End a hearing whose time is over, but not before judges could know whether an error was planted.

        Else slow steps use up all the time, and nobody can be accused of the same again.
        """
        self.registry.member(ctx)
        held = self._require_open(case)
        require(held.deadline_s and ctx.timestamp_s > held.deadline_s, "no hearing is overdue")
        lots_are_open = self.beacon.output(lot_output(held.step)) or self.ledger.phase() >= Phase.DONE
        require(lots_are_open, "judges cannot know yet whether the error was planted")
        if held.hearing < HEARINGS:
            self._hear(ctx, case, held)
        else:
            self._decide(ctx, case, held, is_over=True)

    def _decide(self, ctx: Context, number: int, case: Case, is_over: bool) -> None:
        """Close the case if more than half of all judges agree.

        When the time is over and most judges have voted "guilty" or "not shown", the case waits for its suspect.
        If more than b have voted "guilty", and would be most with the undecided ones, it waits for these.
        Else it ends, and nobody loses anything. A case that waits also ends if most judges clear the suspect, but
        do not agree on its accuser, or if all have voted.
        """
        banned = self.registry.banned_peers()
        in_all = (self.electorate[number].mask() & ~banned).bit_count()
        votes = {each: self.votes[number, int(each)].mask() & ~banned for each in Finding}
        found = {each: votes[each].bit_count() for each in VERDICTS}
        agree, finding = max((found[each], each) for each in VERDICTS)
        guilty, undecided = found[Finding.GUILTY], self.judges[number].mask() & ~banned
        against = guilty + (votes[Finding.NOT_SHOWN] & undecided).bit_count()
        can_convict = 2 * (guilty + undecided.bit_count()) > in_all
        is_cleared = 2 * (found[Finding.NOT_GUILTY] + found[Finding.NEITHER]) > in_all
        if 2 * agree > in_all:
            self._pass_verdict(ctx, number, case, finding)
        elif is_over and 2 * against > in_all:
            self._adjourn(ctx, number, case, UNSHOWN)
        elif is_over and can_convict and guilty > self.registry.liars():
            self._adjourn(ctx, number, case, DOUBTED)
        elif is_over or (not case.deadline_s and (is_cleared or not undecided)):
            self._end(ctx, number, case, NO_VERDICT)

    def _adjourn(self, ctx: Context, number: int, case: Case, reason: str) -> None:
        """Let the case wait with the deposit of its suspect, which loses its seat; nobody else has to wait.

        The accuser may go. If it is still there when the judges find it wrong, it loses its deposit.
        """
        self._let_go(number, case)
        self.cases[number] = case._replace(deadline_s=0)
        self.log(ctx, "Adjourned", case=number)
        self.registry.unseat(ctx, case.suspect, reason)

    # ---- verdicts

    def _pass_verdict(self, ctx: Context, number: int, case: Case, finding: Finding) -> None:
        """Take the loser's deposit."""
        self._end(ctx, number, case, int(finding))
        if finding == Finding.GUILTY:
            self.registry.ban(ctx, case.suspect, REASONS[Kind(case.kind)], case.accuser)
        elif finding == Finding.NOT_GUILTY and case.accuser >= 0:
            self.registry.ban(ctx, case.accuser, "false accusation", -1)

    def _end(self, ctx: Context, number: int, case: Case, finding: int) -> None:
        self.cases[number] = None
        self.open_cases[case.suspect] -= 1
        if case.deadline_s:  # a case that waits has let its accuser go before
            self._let_go(number, case)
        self.log(ctx, "Closed", case=number, finding=finding)

    def _let_go(self, number: int, case: Case) -> None:
        """Bind the accuser no longer."""
        if case.accuser >= 0:
            self.open_cases[case.accuser] -= 1
            if self.accuses[case.accuser] == number:
                self.accuses[case.accuser] = 0

    @linked
    def is_free(self, peer: int) -> bool:
        """Return whether a peer is a party in no open case."""
        return bool(self.open_cases[peer] == 0)
