"""Step ledger: the phases of training, what was committed in them, and who missed a deadline.

The order is the security argument. In COMMIT everybody fixes its gradient while all are still secret. Then the
ledger *locks* the next output of the beacon: who works next, who can be checked and on what is final before the
first secret opens. In REVEAL the gradients travel, and the secrets open. The output says who checks whom, and the
next step begins.

Output t opens step t. The step after the last one is the closing step, for the last results and the last
weights.
"""

from __future__ import annotations

from typing import NamedTuple, Protocol

from contracts_model.abi import Bytes32, Uint
from contracts_model.beacon import Beacon
from contracts_model.draw import Draw, count_checks, draw_validators, drawing_gas, write_draws
from contracts_model.formats import mask_bytes
from contracts_model.registry import Registry
from contracts_model.runtime import Context, Contract, Logged, external, linked, require
from contracts_model.storage import Machine, Mapping, PeerSet, PeerSets, Variable, mask_of, members
from contracts_model.terms import PATIENCE, Finding, Phase, Terms
from contracts_model.treasury import Treasury

ADVANCE_GAS, LOCK_GAS, OPENING_GAS, DRAW_GAS = 50_000, 70_000, 100_000, 5_000
"""What it costs at least to call a deadline, to lock an output, to open a step, and for each validator in it."""


class Clock(NamedTuple):
    """The present phase; small numbers that share one slot."""

    phase: int = 0
    round: int = 0
    """Steps opened so far: 0 before the first. Also the number of the output that opens next."""
    began_s: int = 0
    deadline_s: int = 0
    pace_s: int = 0
    """How long the first 2b + 1 peers took to commit."""
    workers: int = 0
    """How many act in this phase."""
    silent: int = 0
    """How many of them had not opened their secrets when the time for that was over."""
    liars: int = 0
    """How many liars are assumed to be left (b)."""

    def is_late(self, took_s: int) -> bool:
        """Return whether a peer needed much longer to commit than the first 2b + 1, and over half of the time.

        There is no such rule for secrets. Honest peers may wait half of that time for gradients, and liars could
        pay for the few blocks that would then make them late.
        """
        return 2 * took_s > self.deadline_s - self.began_s and took_s > PATIENCE * self.pace_s


class Work(NamedTuple):
    """What a peer has done: its last step, and in how many it worked."""

    last: int = 0
    steps: int = 0


class _Court(Protocol):
    """What the ledger calls of the court."""

    def report(self, ctx: Context, step: int, suspect: int, validator: int) -> None: ...
    def is_free(self, peer: int) -> bool: ...


class StepLedger(Contract):
    """The phases of one job."""

    clock = Variable(Clock())
    seated = PeerSets()  # step (in a ring) -> who had a seat when it was locked: they decide on it
    at_work = PeerSet()  # of this step; from the lock on, of the next
    awaited = PeerSet()  # who has not acted in this step
    validators = PeerSet()  # of this step
    draws = Mapping(empty=None)  # validator -> whom it checks
    contributors = PeerSet()  # of the step that was locked last
    probes = PeerSet()  # who has made a gradient on probation in this step
    makers = PeerSets()  # step (in a ring) -> who made a gradient, and can be checked
    doubted = PeerSet()  # contributors whose gradient somebody did not get
    missed_by = Mapping(keys=2)  # round, contributor -> how many did not get its gradient
    unchecked = PeerSets()  # step -> whose gradient was drawn for a validator that has said nothing
    states = Mapping(keys=2)  # step, digest of weights -> votes
    work = Mapping(empty=None)  # peer -> Work
    court: _Court

    def __init__(
        self, name: str, machine: Machine, terms: Terms, registry: Registry, beacon: Beacon, treasury: Treasury
    ) -> None:
        super().__init__(name, machine, terms)
        self.registry, self.beacon, self.treasury = registry, beacon, treasury

    # ---- what others read

    @linked
    def phase(self) -> Phase:
        """Return the present phase."""
        return Phase(self.clock.phase)

    @linked
    def is_running(self) -> bool:
        """Return whether steps are being made."""
        clock = self.clock
        return clock.round > 0 and clock.phase < Phase.DONE

    @linked
    def step(self) -> int:
        """Return the present step; 0 also before the first one."""
        return max(0, self.clock.round - 1)

    @linked
    def electorate(self, ctx: Context, step: int) -> int:
        """Return who decides on matters of a step: who had a seat then. Reverts if it is not recent."""
        clock = self.clock
        require(step + 1 < clock.round <= step + 1 + self.terms.window, "not a recent step")
        require(clock.phase < Phase.DONE or ctx.timestamp_s <= clock.deadline_s, "the job has ended")
        return self.seated[self._place(step)].mask()

    @linked
    def made_gradient(self, step: int, peer: int) -> bool:
        """Return whether a peer made a gradient in a recent step."""
        return peer in self.makers[self._place(step)]

    @linked
    def is_unchecked(self, step: int, peer: int) -> bool:
        """Return whether a gradient was drawn for a validator that has said nothing."""
        return peer in self.unchecked[step]

    def deciders(self) -> int:
        """Return who had a seat when this step was locked, and is not banned (a view): most of them are honest.

        Today's seats would not do, as honest peers may have lost theirs since. Those count only where a job
        ends before its first lock.
        """
        then = self.seated[self._place(self.step())].mask() & ~self.registry.banned_peers()
        return then or self.registry.seated_peers()

    def _place(self, step: int) -> int:
        """Return where a step is kept while it can be disputed."""
        return step % (self.terms.window + 2)

    # ---- REGISTER and DEAL

    def _enter(self, ctx: Context, phase: Phase, seconds: int, **changes: int) -> None:
        """Begin a phase."""
        now = ctx.timestamp_s
        self.clock = self.clock._replace(
            phase=int(phase), began_s=now, deadline_s=now + seconds, pace_s=0, **changes
        )
        self._tell_deadline(ctx)

    def _tell_deadline(self, ctx: Context) -> None:
        clock = self.clock
        self.log(ctx, "Phase", phase=clock.phase, round=clock.round, deadline=clock.deadline_s)

    def open_registration(self, ctx: Context) -> None:
        """Start the clock for registrations (deployment)."""
        self._enter(ctx, Phase.REGISTER, self.terms.register_s)

    @linked
    def end_registration(self, ctx: Context) -> None:
        """Let the founders deal who have registered (called by the registry when that are all)."""
        if not self.treasury.covers_promises():
            if ctx.timestamp_s > self.clock.deadline_s:  # until then, the owner's money may be on its way
                self._abort(ctx, "the pot does not cover the promised rewards")
        elif self.beacon.open_epoch(ctx, 0):
            self._enter(ctx, Phase.DEAL, self.terms.deal_s)
        else:
            self._lock(ctx)

    # ---- COMMIT

    @external
    def commit(self, ctx: Context, step: Uint, root: Bytes32, state: Bytes32) -> None:
        """Commit to one's gradient, and name the weights from which it was computed.

        The closing step has no gradients. There the root is the hash of the block that opened it, for auditors.
        """
        peer = self._act(ctx, step, state)
        require(peer not in self.validators, "a validator does not contribute")
        is_closing = step == self.terms.steps
        require(root != bytes(32) or is_closing, "a root is needed in every step but the closing one")
        self.log(ctx, "Committed", step=step, peer=peer, root=root, state=state)
        self._end_commit_if_complete(ctx)

    @external
    def attest(self, ctx: Context, step: Uint, finding: Uint, state: Bytes32) -> None:
        """Publish what one found on the gradient that one was drawn to check."""
        validator = self._act(ctx, step, state)
        require(validator in self.validators, "not drawn to validate")
        require(finding in list(Finding) and finding != Finding.NEITHER, "no such finding")
        require(finding != Finding.NOT_SHOWN or self.terms.shows, "all can be seen here")
        _, suspect, checked = self.draws[validator]
        self.log(ctx, "Attested", step=step, validator=validator, suspect=suspect, finding=finding, state=state)
        if finding == Finding.GUILTY:
            self.court.report(ctx, checked, suspect, validator)
        elif finding == Finding.NOT_SHOWN:  # nobody can tell whose fault it is: both rest, and the judges look
            self.court.report(ctx, checked, suspect, -1)
            self._rest(ctx, self._rest_together(validator), "a gradient was not shown")
        self._end_commit_if_complete(ctx)

    def _rest_together(self, validator: int) -> int:
        """Return a validator and its suspect as a bit mask; nobody if the suspect rests, or is on probation.

        Else one liar could make several honest peers rest.
        """
        suspect: int = self.draws[validator].suspect
        can_rest = suspect in self.contributors and not self.registry.is_resting(suspect)
        return 1 << validator | 1 << suspect if can_rest else 0

    def _act(self, ctx: Context, step: int, state: bytes) -> int:
        """Take the caller's one act in this step; return who it is."""
        clock = self.clock
        require(clock.phase == Phase.COMMIT, "not in the commit phase")
        require(step == clock.round - 1, "not the present step")
        peer = self.registry.member(ctx)
        require(peer in self.awaited, "not at work, or it has acted already")
        self.awaited.discard(peer)
        self._note_work(peer, step, 1)
        self._agree_on_state(ctx, step, state, clock.workers)
        self._keep_time(ctx, clock, peer, clock.workers - self.awaited.mask().bit_count())
        return peer

    def _keep_time(self, ctx: Context, clock: Clock, peer: int, acted: int) -> None:
        """Let the first 2b + 1 set the pace; a peer that is late rests.

        A validator may have had to wait for what its suspect must show: then both rest, or neither.
        """
        took_s = ctx.timestamp_s - clock.began_s
        if not clock.pace_s:
            if acted > 2 * clock.liars:  # a ban may have taken the place of an act
                self.clock = clock._replace(pace_s=max(1, took_s))
        elif clock.is_late(took_s):
            may_have_waited = self.terms.shows and peer in self.validators
            self._rest(ctx, self._rest_together(peer) if may_have_waited else 1 << peer, "late")

    def _note_work(self, peer: int, step: int, steps: int) -> None:
        self.work[peer] = Work(step, (self.work[peer] or Work()).steps + steps)

    def _agree_on_state(self, ctx: Context, step: int, state: bytes, workers: int) -> None:
        """Count who names these weights: more than half of those at work agree on them."""
        votes = self.states[step, state] + 1
        self.states[step, state] = votes
        if votes == workers // 2 + 1:
            self.log(ctx, "StateAgreed", step=step, state=state)

    @external
    def probe(self, ctx: Context, step: Uint, root: Bytes32) -> None:
        """Commit to a gradient on probation: it is checked like any other, and not used."""
        clock = self.clock
        require(clock.phase == Phase.COMMIT and step == clock.round - 1, "not in the commit phase of this step")
        require(step < self.terms.steps and root != bytes(32), "an empty root, or the closing step")
        peer = self.registry.count_probe(ctx)
        require(peer not in self.at_work, "at work until the next lock")
        require(peer not in self.probes, "already probed in this step")
        self.probes.add(peer)
        self._note_work(peer, step, 0)
        self.log(ctx, "Probed", step=step, peer=peer, root=root)

    def _end_commit_if_complete(self, ctx: Context) -> None:
        if not self.awaited.mask():
            self._end_commit(ctx)

    def _end_commit(self, ctx: Context) -> None:
        clock = self.clock
        if clock.round > self.terms.steps:
            self._note_unchecked(ctx, clock, self.awaited.mask())
            self._enter(ctx, Phase.DONE, self.terms.vote_s)
        else:
            self._lock_when_dealt(ctx)

    def _note_unchecked(self, ctx: Context, clock: Clock, silent: int) -> None:
        """Leave to the court what silent validators had to check: a liar may have filled their lines."""
        suspects = mask_of(self.draws[peer].suspect for peer in members(silent & self.validators.mask()))
        if suspects:
            self.unchecked[clock.round - 2].write(suspects)
            self.log(ctx, "Unchecked", step=clock.round - 2, suspects=mask_bytes(suspects))

    def _lock_when_dealt(self, ctx: Context) -> None:
        """Lock the next output, but wait if it begins an epoch that has not been dealt, or not checked."""
        clock = self.clock
        if clock.round % self.terms.epoch_outputs == 0:
            checked_at_s = self.beacon.checked_at_s(ctx)
            if ctx.timestamp_s < checked_at_s:
                self.clock = clock._replace(deadline_s=checked_at_s - 1)
                self._tell_deadline(ctx)
                return
        self._lock(ctx)

    # ---- the lock: what the next output decides over is final before its first secret opens

    def _lock(self, ctx: Context) -> None:
        clock = self.clock
        output, at_work, silent = clock.round, self.at_work.mask(), self.awaited.mask()
        if silent:
            self._note_unchecked(ctx, clock, silent)
            self.registry.miss_deadline(ctx, silent, output, "no commitment")
        if output % self.terms.epoch_outputs == 0:
            self.beacon.begin_epoch(ctx, output)
        roster = self.registry.call_to_work(output)
        if roster.at_work.bit_count() < self.terms.fewest(roster.liars):
            self._abort(ctx, "the liars that may be left could be half of the contributors")
            return
        at_work = at_work & ~roster.banned if output else roster.at_work  # b does not count the banned either
        acted, validators = at_work & ~silent, self.validators.mask()
        contributors = acted & ~validators if output else 0
        makers = contributors | self.probes.mask() & ~roster.banned
        dealers = self.beacon.lock(ctx, output, acted, at_work, roster.liars)
        if dealers.bit_count() <= roster.liars:
            self._abort(ctx, "only liars may be left to open secrets")
            return
        self.seated[self._place(output)].write(roster.seated)
        self.contributors.write(contributors)
        self.probes.write(0)
        if output:
            self.makers[self._place(output - 1)].write(makers)
        self.at_work.write(roster.at_work)
        self.log(
            ctx,
            "Locked",
            output=output,
            dealers=mask_bytes(dealers),
            contributors=mask_bytes(contributors),
            at_work=mask_bytes(roster.at_work),
            makers=mask_bytes(makers),
        )
        self.doubted.write(0)
        self._enter(ctx, Phase.REVEAL, self.terms.reveal_s, workers=dealers.bit_count(), liars=roster.liars)
        self.treasury.refund(ctx, LOCK_GAS)

    # ---- REVEAL and RECOVER

    @linked
    def after_opening(self, ctx: Context, missing: int, left: int) -> None:
        """Take what came with an opened secret: whose gradients did not arrive (called by the beacon)."""
        clock = self.clock
        doubted = missing & self.contributors.mask() if missing else 0
        for contributor in members(doubted):
            self.missed_by[clock.round, contributor] += 1
            self.doubted.add(contributor)
        if not left:
            self._end_reveal(ctx)

    def _end_reveal(self, ctx: Context) -> None:
        self._go_on(ctx, self.beacon.end_reveal(ctx, self.clock.liars))

    @linked
    def end_recovery(self, ctx: Context) -> None:
        """Go on when nothing is withheld any more (called by the beacon)."""
        self._go_on(ctx, self.beacon.end_recovery(ctx))

    def _go_on(self, ctx: Context, phase: Phase) -> None:
        """Begin the phase that the beacon says: after a complete output that is COMMIT of the next step."""
        if phase == Phase.COMMIT:
            self._open_step(ctx)
        elif phase == Phase.RECOVER:
            self._enter(ctx, phase, self.terms.recover_s)
        else:
            self._abort(ctx, "the beacon's output cannot be completed")

    # ---- the output: which gradients count, and who checks whom

    def _open_step(self, ctx: Context) -> None:
        randomness = self.beacon.finish(ctx)
        clock = self.clock
        step, at_work = clock.round, self.at_work.mask()
        if step:
            self._count_gradients(ctx, clock)
        draws = self._draw(ctx, clock, randomness, at_work) if step else []
        validators, banned = mask_of(draw.validator for draw in draws), self.registry.banned_peers()
        self.validators.write(validators)
        self.awaited.write(at_work & ~banned & ~self.registry.absent_peers())
        self.log(
            ctx,
            "StepOpened",
            step=step,
            randomness=randomness,
            at_work=mask_bytes(at_work),
            draws=write_draws(draws),
        )
        self._enter(
            ctx,
            Phase.COMMIT,
            self.terms.commit_s,
            round=step + 1,
            workers=(at_work & ~banned).bit_count(),
            silent=0,
        )
        epoch, position = divmod(step, self.terms.epoch_outputs)
        if position == 0 and (epoch + 1) * self.terms.epoch_outputs <= self.terms.steps:
            self.beacon.open_epoch(ctx, epoch + 1)
        self.treasury.refund(ctx, OPENING_GAS + len(draws) * DRAW_GAS)

    def _count_gradients(self, ctx: Context, clock: Clock) -> None:
        """Say which gradients count: those that more than half of the dealers have got, and an honest one.

        A peer that has no secret to open can say nothing, and does not count as if it lacked them. If fewer than
        2b + 1 gradients count, the weights stay as they are.
        """
        contributors, openers = self.contributors.mask(), clock.workers - clock.silent
        doubted, needed = members(self.doubted.mask()), max(clock.workers, 2 * clock.liars)
        unseen = mask_of(peer for peer in doubted if 2 * (openers - self.missed_by[clock.round, peer]) <= needed)
        can_tell = 2 * openers > needed  # else too few have said what they have got
        counted = contributors & ~unseen if can_tell else 0
        if counted.bit_count() <= 2 * clock.liars:
            counted = 0
        self.log(ctx, "Counted", step=clock.round - 1, counted=mask_bytes(counted))
        if unseen and can_tell:
            self._rest(ctx, unseen, "its gradient did not arrive")

    def _draw(self, ctx: Context, clock: Clock, randomness: bytes, at_work: int) -> list[Draw]:
        """Draw who checks whose gradient of the step that ends."""
        step, makers = clock.round - 1, self.makers[self._place(clock.round - 1)].mask()
        made, contributed, working = (mask.bit_count() for mask in (makers, self.contributors.mask(), at_work))
        terms = self.terms
        count = count_checks(terms.validators, terms.n_founders, made, contributed, working, clock.liars)
        draws = draw_validators(randomness, list(members(at_work)), list(members(makers)), step, count)
        ctx.meter.charge(drawing_gas(working + made, len(draws)))
        for draw in draws:
            self.draws[draw.validator] = draw
        return draws

    # ---- deadlines

    @external
    def advance(self, ctx: Context) -> None:
        """End the present phase, if its deadline has passed; any member may call."""
        self.registry.member(ctx)
        clock = self.clock
        require(clock.phase < Phase.DONE and ctx.timestamp_s > clock.deadline_s, "nothing is overdue")
        self.treasury.refund(ctx, ADVANCE_GAS)
        if clock.phase == Phase.REGISTER:
            self.end_registration(ctx)
        elif clock.phase == Phase.DEAL:
            self._lock_when_dealt(ctx)
        elif clock.phase == Phase.COMMIT:
            self._end_commit(ctx)
        elif clock.phase == Phase.REVEAL:
            self.clock = clock._replace(silent=self.beacon.closed())
            self._end_reveal(ctx)
        else:
            self.end_recovery(ctx)

    def _rest(self, ctx: Context, peers: int, reason: str) -> None:
        """Send peers to rest for a window that begins with the next lock."""
        clock = self.clock
        is_locked = clock.phase != Phase.COMMIT
        self.registry.rest(ctx, peers, clock.round + is_locked + self.terms.window, reason)

    @linked
    def after_ban(self, ctx: Context, peer: int) -> None:
        """Wait for a banned peer no longer (called by the registry)."""
        clock = self.clock
        if clock.phase == Phase.COMMIT and peer in self.awaited:
            self.awaited.discard(peer)
            if not self.awaited.mask():
                self.clock = clock._replace(deadline_s=ctx.timestamp_s)
                self._tell_deadline(ctx)

    # ---- the end

    def _abort(self, ctx: Context, reason: str) -> None:
        self._enter(ctx, Phase.ABORTED, self.terms.vote_s)
        self.log(ctx, "Aborted", reason=Logged(reason.encode()))

    @external
    def withdraw(self, ctx: Context) -> None:
        """Take one's deposit and rewards, when nothing that one did can be disputed any more."""
        peer = self.registry.member(ctx)
        work = self.work[peer] or Work()
        self._require_undisputed(ctx, peer, work)
        require(self.court.is_free(peer), "a case of the sender is open")
        self.work[peer] = Work(work.last, 0)
        amount = self.treasury.pay_out(peer, ctx.sender, work.steps * self.terms.reward_wei)
        require(amount, "nothing to take")
        self.log(ctx, "Withdrawn", peer=peer, amount=amount)

    def _require_undisputed(self, ctx: Context, peer: int, work: Work) -> None:
        clock = self.clock
        if clock.phase >= Phase.DONE:
            require(ctx.timestamp_s > clock.deadline_s, "cases may still be opened")
        else:
            require(not self.registry.is_there(peer), "the sender has a seat, or is on probation")
            require(peer not in self.at_work, "it is at work until the next lock")
            require(work.last + self.terms.window + 1 < clock.round, "its last work can still be disputed")
            require(not self.beacon.is_dealing(peer), "its last dealing can still be disputed")

    @external
    def close_books(self, ctx: Context) -> None:
        """Send the job's owner what the pot holds beyond unpaid rewards, when the court's time is over.

        Until then the pot pays back what votes cost. Anybody may call, also more than once. It also works if
        nobody has registered, as nobody can end such a job.
        """
        clock, banned = self.clock, self.registry.banned_peers() | self.registry.absent_peers()
        ended_s = clock.deadline_s + self.terms.court_s
        is_over = clock.phase >= Phase.DONE or clock.phase == Phase.REGISTER
        require(is_over and ctx.timestamp_s > ended_s, "the job or its court may go on")
        unpaid = sum(
            (self.work[peer] or Work()).steps for peer in members((1 << self.terms.n_peers) - 1 & ~banned)
        )
        amount = self.treasury.pay_rest(unpaid * self.terms.reward_wei)
        require(amount, "nothing is left")
        self.log(ctx, "BooksClosed", amount=amount)
