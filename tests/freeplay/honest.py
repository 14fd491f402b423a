"""The honest side of a job: what every peer owes the contracts, what is true, and what must hold after every
call.

A right gradient and a wrong one have different roots; nobody computes any. Honest peers know which is which
when they are drawn to check, or judge.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, partial
from hashlib import sha256
from typing import Any, NamedTuple

from contracts_model import Call, Event, Finding, Outcome, Phase
from contracts_model.court import Case, Kind
from contracts_model.formats import dealing_context, dealing_leaf, mask_words
from contracts_model.merkle import merkle_path, merkle_root
from contracts_model.storage import mask_of, members
from contracts_model.terms import most_byzantine
from simdfl.crypto.beacon import make_beacon
from tests.freeplay.campaign import Player, Violation
from tests.freeplay.comings import Comings, Planted
from tests.freeplay.contract_play import BASE_FEE_WEI, BLOCK_S, ContractPlay, Duty
from tests.freeplay.witness import Witness
from tests.support.conservation import check_conservation
from tests.support.contract_stage import DEPOSIT, REWARD, Stage, h

PHASE_S = 40 * BLOCK_S
SCHEME = make_beacon("pvss_ldei", "ideal")
MOST_GAS = 2_500_000
"""No honest call needs more."""
ENDED = (Phase.DONE, Phase.ABORTED)
CLERKS_DUTIES = ("advance", "close", "withdraw")


@cache
def dealt(dealer: int, outputs: range, receivers: tuple[int, ...], threshold: int, run: bytes) -> Dealt:
    """Return what a dealer deals for an epoch; the same in all plays, as dealing takes most of their time."""
    keys = [SCHEME.make_key(h("beacon", peer))[1] for peer in receivers]
    packing = SCHEME.packing(len(keys), threshold)
    leaves, commitments, transcripts, secrets = [], [], {}, {}
    for at in range(0, len(outputs), packing):  # one dealing serves several outputs in a row
        context = dealing_context(run, outputs[at], dealer)
        dealing = SCHEME.deal(context, keys, threshold, h("dealing", dealer, context))
        for place, output in enumerate(outputs[at : at + packing]):
            commitment = SCHEME.commitment(len(keys), threshold, dealing.transcript, place)
            digest = sha256(dealing.transcript).digest()
            leaves.append(dealing_leaf(dealing_context(run, output, dealer), digest, commitment))
            commitments.append(commitment)
            transcripts[output], secrets[output] = dealing.transcript, dealing.secrets[place]
    opened = {
        output: (commitments[place], list(merkle_path(leaves, place))) for place, output in enumerate(outputs)
    }
    return Dealt(merkle_root(leaves), opened, transcripts, secrets)


class Dealt(NamedTuple):
    """What a dealer knows of its dealings for an epoch, by output."""

    root: bytes
    opened: dict[int, tuple[bytes, list[bytes]]]
    transcripts: dict[int, bytes]
    secrets: dict[int, int]


class QuickStage(Stage):
    """The stage, with dealings that are made once for all plays."""

    def prepare(self, dealer: int, epoch: int) -> bytes:
        """Return the root over a dealer's dealings for an epoch."""
        made = self._dealt(dealer, epoch)
        for output, transcript in made.transcripts.items():
            self.transcripts[dealer, output] = transcript
            self.secrets[dealer, output] = made.secrets[output]
        return made.root

    def _dealt(self, dealer: int, epoch: int) -> Dealt:
        receivers = tuple(self.receivers(epoch))
        outputs = self.job.terms.outputs_of(epoch)
        return dealt(dealer, outputs, receivers, self.terms.threshold(len(receivers)), self.terms.run)

    def opened_leaf(self, dealer: int, output: int) -> tuple[bytes, list[bytes]]:
        """Return the commitment of a dealing, and the path to its leaf."""
        return self._dealt(dealer, output // self.terms.epoch_outputs).opened[output]


class HonestSide:
    """A job with its honest peers; the last ones of the members are the player's.

    Parameters
    ----------
    player : Player
        Its tape says what kind of job is played.
    """

    def __init__(self, player: Player, pause_s: int = 0, **grace: int) -> None:
        self.tape = player.tape
        world = self.tape.at("world")
        n, m = 5 + world.pick(5), 1 + world.pick(2)
        b = most_byzantine(n, m)
        late = world.pick(3)
        steps, outputs = 4 + world.pick(4), 2 + world.pick(3)
        window, shows = (4, 2, 3)[world.pick(3)], world.pick(2) == 1
        has_probation = late > 0 or world.pick(2) == 1
        self.calls, self.silent_after = 0, world.pick(120) if world.pick(5) == 1 else None
        free_to_go, permille = world.pick(3), (0, 300)[world.pick(2)]
        n += free_to_go
        self.stage = QuickStage(
            n + late,
            latecomers=tuple(range(n, n + late)),
            steps=steps + 4 * (free_to_go > 0),
            validators=m,
            byzantine=b,
            epoch_outputs=outputs,
            threshold_percent=(50, 66)[outputs > 2 and not pause_s],
            pause_s=pause_s,
            **grace,
            window=window,
            shows=shows,
            probation_steps=int(has_probation),
            canary_permille=permille,
            base_fee_wei=BASE_FEE_WEI,
            **dict.fromkeys(("register_s", "deal_s", "commit_s", "reveal_s", "recover_s", "vote_s"), PHASE_S),
        )
        self.job, self.terms = self.stage.job, self.stage.terms
        self.b, self.m, self.n = b, m, n
        # The last founders lie; of those who join late, the first is honest and the second a liar's new name.
        self.liars = frozenset(range(n - b, n)) | frozenset(range(n + 1, n + late))
        self.honest = [peer for peer in range(n + late) if peer not in self.liars]
        self.accounts = {self.account(peer): peer for peer in range(n + late)}
        self.start_wei = {peer: self.stage.balance(peer) for peer in self.accounts.values()}
        self.witness = Witness(self.terms, self.liars)
        self.comings = Comings(self.stage, self.tape, range(free_to_go))
        self.planted = Planted(self.stage, self.honest)
        self.empty: set[tuple[int, int]] = set()
        self.owed_wei: dict[int, int] = dict.fromkeys(self.accounts.values(), 0)
        self.refunds_wei: dict[int, int] = dict.fromkeys(self.accounts.values(), 0)
        self.rewarded_wei: dict[int, int] = dict.fromkeys(self.accounts.values(), 0)
        self.foreseen: dict[str, Any] = {}
        self.withdrawn: set[int] = set()
        self.stage.fund()

    # ---- what the play asks

    @property
    def now(self) -> int:
        """The time of the next block."""
        return self.stage.now

    @now.setter
    def now(self, value: int) -> None:
        self.stage.now = value

    def account(self, peer: int) -> bytes:
        """Return a peer's address."""
        return self.stage.keys[peer].address

    def where(self) -> str:
        """Return the phase, in words."""
        step, phase = self.stage.current, self.stage.phase
        return (
            f"step {step}, {phase.name}"
            if phase != Phase.REVEAL
            else f"output {self.job.beacon.next - 1}, {phase.name}"
        )

    def next_time(self) -> int | None:
        """Return the next deadline."""
        times = [case.deadline_s + 1 for _, case in self._open_cases()]
        times.append(self.job.ledger.clock.deadline_s + 1)
        if self.job.beacon.dealing:
            times.append(self.job.beacon.since_s + self.job.terms.deal_s)
        return min((time for time in times if time > self.now), default=None)

    def has_ended(self) -> bool:
        """Return whether the job is over, with all its cases."""
        over = self.stage.phase in ENDED and self.now > self.job.ledger.clock.deadline_s
        return over and all(self._waits_for_suspect(case) for _, case in self._open_cases())

    @property
    def all_are_silent(self) -> bool:
        """Whether everybody has gone but the player, and one honest member who looks after the deadlines."""
        return self.silent_after is not None and self.calls > self.silent_after and bool(self._clerk())

    # ---- duties

    def owed(self) -> Iterator[Duty]:
        """Yield what all peers do now."""
        return (duty for duty in self._owed() if not self.all_are_silent or duty.function in CLERKS_DUTIES)

    def _owed(self) -> Iterator[Duty]:
        phase, deadline = self.stage.phase, int(self.job.ledger.clock.deadline_s)
        yield from self._dealings()
        yield from self._missing_checks()
        yield from self._votes()
        if phase in ENDED:
            yield from self._withdrawals(deadline)
        elif phase == Phase.REGISTER:
            for peer in range(self.n):
                if not self.job.registry.keys[peer, 0]:
                    args = self.stage.registration(peer)
                    yield Duty(peer, "register", "registry", "register", args, DEPOSIT, deadline)
        elif phase == Phase.COMMIT:
            yield from self._commitments(deadline)
        elif phase == Phase.REVEAL:
            yield from self._openings(deadline)
        elif phase == Phase.RECOVER:
            yield from self._recoveries(deadline)
        if self.now > deadline and phase not in ENDED:
            for clerk in self._clerk():
                yield Duty(clerk, f"end {phase.name}", "ledger", "advance")

    def _clerk(self) -> list[int]:
        """Return who looks after the deadlines: the first honest member, if there is any."""
        return [peer for peer in self.honest if self.job.registry.keys[peer, 0]][:1]

    def _commitments(self, deadline: int) -> Iterator[Duty]:
        step, validators = self.stage.current, self.job.ledger.validators.mask()
        for peer in members(self.job.ledger.awaited.mask() & ~self.job.registry.banned.mask()):
            if validators >> peer & 1:
                draw = self.job.ledger.draws[peer]
                is_planted = (draw.step, draw.suspect) in self.planted  # nobody can know that yet
                finding = Finding.GUILTY if is_planted else self._judge(peer, draw.step, draw.suspect)
                args = (step, int(finding), self.stage.state(step))
                yield Duty(
                    peer, f"check peer {draw.suspect} in step {draw.step}", "ledger", "attest", args, 0, deadline
                )
            else:
                args = (step, self._root(step, peer), self.stage.state(step))
                yield Duty(peer, "commit", "ledger", "commit", args, 0, deadline)
        yield from self.comings.duties(step)
        yield from self.planted.accusations(step)
        registry, ledger = self.job.registry, self.job.ledger
        for peer in members(registry.resting.mask() & registry.seated.mask()) if self.terms.pause_s else ():
            if registry.absence.may_return(peer, step):
                yield Duty(peer, "report back", "registry", "keep_seat", (), 0, deadline)
        for peer in [*self.comings.peers, *range(self.n, self.terms.n_peers)]:
            can_probe = peer in registry.candidates and peer not in ledger.probes and peer not in ledger.at_work
            if not registry.keys[peer, 0]:
                yield Duty(peer, "join", "registry", "register", self.stage.registration(peer), DEPOSIT)
            elif can_probe and step < self.terms.steps and not self.job.court.open_cases[peer]:
                args = (step, self._root(step, peer))
                yield Duty(peer, "make a gradient on probation", "ledger", "probe", args, 0, deadline)

    def _root(self, step: int, peer: int) -> bytes:
        """Return the root of the gradient that a peer owes, with the error that it may have to plant."""
        return h("planted", step, peer) if (step, peer) in self.planted else self.stage.root(step, peer)

    def _openings(self, deadline: int) -> Iterator[Duty]:
        output = self.job.beacon.next - 1
        for peer in members(self.job.beacon.awaited.mask()):
            lacking = tuple(
                maker
                for maker in members(self.job.ledger.contributors.mask())
                if maker in self.liars
                and peer not in self.liars
                and self._keeps_from("send", output - 1, maker, peer)
            )
            args = self.stage.reveal_args(peer, output, lacking)
            yield Duty(peer, "open its secret", "beacon", "reveal", args, 0, deadline)

    def _recoveries(self, deadline: int) -> Iterator[Duty]:
        output = self.job.beacon.next - 1
        receivers = self.stage.receivers(output // self.terms.epoch_outputs)
        able = [peer for peer in receivers if peer in self.honest]
        threshold = self.terms.threshold(len(receivers))
        for dealer in members(self.job.beacon.awaited.mask()):
            if len(able) >= threshold and (dealer, output) in self.stage.transcripts:
                args = self.stage.recover_args(dealer, output, able[:threshold])
                yield Duty(
                    able[0], f"recover the secret of peer {dealer}", "beacon", "recover", args, 0, deadline
                )

    def _dealings(self) -> Iterator[Duty]:
        beacon, registry = self.job.beacon, self.job.registry
        epoch, began_s, deal_s = beacon.dealing - 1, beacon.since_s, self.terms.deal_s
        if epoch < 0 or self.stage.phase in ENDED or self.now > began_s + deal_s:
            return
        receivers, until = self.stage.receivers(epoch), began_s + deal_s // 2
        waiting = [peer for peer in receivers if not beacon.roots[epoch, peer]]
        for dealer in waiting if self.now <= until else ():
            if dealer in registry.seated or dealer in registry.admitted:
                root = self.stage.prepare(dealer, epoch)
                yield Duty(dealer, f"deal epoch {epoch}", "beacon", "deal", (epoch, root), 0, until)
        if self.now > until or not waiting:
            posted = set(receivers) - set(waiting)
            right = mask_of(dealer for dealer in posted if (epoch, dealer) not in self.empty)
            for peer in set(receivers) & set(self.honest):
                if beacon.confirmed[epoch, peer].mask() != right:
                    args = (epoch, mask_words(right))
                    yield Duty(peer, f"confirm epoch {epoch}", "beacon", "confirm", args, 0, began_s + deal_s)

    def _open_cases(self) -> list[tuple[int, Case]]:
        """Return the open cases by number."""
        cases = [(number, self.job.court.cases[number]) for number in range(1, self.job.court.n_cases + 1)]
        return [(number, case) for number, case in cases if case]

    def _waits_for_suspect(self, case: Case) -> bool:
        """Return whether a case rests until its suspect shows what it hides."""
        return not case.deadline_s

    def _missing_checks(self) -> Iterator[Duty]:
        """Ask the court to check what validators have not, while that can be disputed."""
        ledger, last_s = self.job.ledger, self.job.ledger.clock.deadline_s
        if self.stage.phase in ENDED and self.now > last_s:
            return
        for step in range(max(0, self.stage.current - self.terms.window), self.stage.current):
            for suspect in members(ledger.unchecked[step].mask() & ~self.job.registry.banned.mask()):
                if not self.job.court.about[int(Kind.GRADIENT), step, suspect]:
                    what = f"have the gradient of peer {suspect} in step {step} checked"
                    yield Duty(self._clerk()[0], what, "court", "check", (step, suspect), 0, last_s)

    def _votes(self) -> Iterator[Duty]:
        court, clerk = self.job.court, next(iter(self._clerk()), 0)
        for number, case in self._open_cases():
            if case.deadline_s and self.now > case.deadline_s:
                if self.job.beacon.outputs[case.step + 2] or self.stage.phase in ENDED:
                    what = f"close hearing {case.hearing} of case {number}"
                    yield Duty(clerk, what, "court", "close", (number,))
            else:
                are_lots_open = self.job.beacon.outputs[case.step + 2] or self.stage.phase in ENDED
                judges = court.judges[number].mask() & ~self.job.registry.banned.mask()
                for judge in members(judges) if are_lots_open or not self.terms.canary_permille else ():
                    finding = self._judge(judge, case.step, case.suspect, case.kind)
                    if (
                        judge not in court.votes[number, int(finding)]
                    ):  # it may have said that it has seen nothing
                        vote = number, int(finding)
                        yield Duty(
                            judge, f"judge case {number}", "court", "vote", vote, 0, case.deadline_s or None
                        )

    def _judge(self, judge: int, step: int, suspect: int, kind: int = 1) -> Finding:
        """Return what an honest peer finds."""
        can_hide = self.terms.shows and suspect in self.liars and judge in self.honest
        if can_hide and self._keeps_from("show", step, suspect, judge):
            return Finding.NOT_SHOWN
        if kind == Kind.CANARY:
            has_looked = suspect not in dict(self.planted.approved(step))
            return Finding.NOT_GUILTY if has_looked else Finding.GUILTY
        if (step, suspect) in self.planted:
            return Finding.NEITHER
        return Finding.GUILTY if (step, suspect) in self.witness.wrong else Finding.NOT_GUILTY

    def _keeps_from(self, what: str, step: int, maker: int, peer: int) -> bool:
        """Return whether a liar keeps its gradient from a peer: the tape says from how many."""
        row = self.tape.at(f"peer {maker} is to {what} its gradient of step {step}")
        return peer < row.pick(self.n + 1)

    def _withdrawals(self, deadline: int) -> Iterator[Duty]:
        if self.now <= deadline:
            return
        registry = self.job.registry
        for peer in range(self.terms.n_peers):
            joined = registry.keys[peer, 0] and peer not in registry.banned and peer not in self.withdrawn
            if joined and self.job.court.is_free(peer):
                yield Duty(peer, "withdraw", "ledger", "withdraw")

    def lies(self, duty: Duty) -> list[Duty]:
        """Return the dishonest ways to do a duty."""

        def other(what: str, *args: Any) -> Duty:
            return Duty(duty.peer, what, duty.contract, duty.function, args)

        args = duty.args
        if duty.function in ("commit", "probe") and args[0] < self.terms.steps:
            return [
                other(f"{duty.function} a wrong gradient", args[0], h("wrong", args[0], duty.peer), *args[2:])
            ]
        if duty.function == "attest":
            findings = [finding for finding in Finding if finding != args[1]]
            return [other(f"find {finding.name}", args[0], int(finding), args[2]) for finding in findings]
        if duty.function == "vote":
            case, right = args
            findings = [finding for finding in Finding if finding != right]
            return [other(f"find {finding.name}", case, int(finding)) for finding in findings]
        if duty.function == "deal":
            return [other("post a root with nothing behind it", args[0], h("nothing", duty.peer))]
        if duty.function == "reveal":
            everybody = sum(1 << peer for peer in self.honest)
            half = sum(1 << peer for peer in self.honest[::2])
            return [
                other("open its secret and miss the gradients of honest peers", *args[:2], [mask], *args[3:])
                for mask in (everybody, half)
            ]
        return []

    # ---- what must hold

    def took_place(self, call: Call, outcome: Outcome) -> None:
        """Take note of a call; raise a :class:`~campaign.Violation` if something does not hold that must."""
        peer, events = self.accounts[call.sender], outcome.events
        self.calls += 1
        self.witness.is_deserted = self.all_are_silent
        self.stage.log.extend(events)
        check_conservation(self.job)
        if outcome.succeeded:
            self._note(peer, call)
        if peer in self.honest:
            self._serves_the_honest(peer, call, outcome)
        refunds = sum(event.fields["amount"] for event in events if event.name == "Refunded")
        if refunds > outcome.gas_used * BASE_FEE_WEI:
            what = f"{call.contract}.{call.function} pays its caller more than it costs"
            raise Violation("M3", what, f"it costs {outcome.gas_used} gas and pays {refunds}")
        self.refunds_wei[peer] += refunds
        for event in events:
            self._look_at(event)
        names = {event.name for event in events}
        if "StepOpened" in names:
            self._compare(events)
        if "Locked" in names and self.stage.phase == Phase.REVEAL:
            self.foreseen = self._foresee()

    def _note(self, peer: int, call: Call) -> None:
        """Remember what a successful call says, and whether it is true."""
        if call.function in ("commit", "attest"):
            self.owed_wei[peer] += REWARD
        if call.function == "leave":
            self.comings.left_in.setdefault(peer, self.stage.current)
        if call.function == "rejoin":
            self.comings.are_back.add(peer)
            self.withdrawn.discard(peer)
        if call.function in ("commit", "probe") and call.args[1] != self._root(call.args[0], peer):
            self.witness.wrong.add((call.args[0], peer))
        if call.function == "deal" and call.args[1] != self.stage.prepare(peer, call.args[0]):
            self.empty.add((call.args[0], peer))
        if call.function == "withdraw":
            self.withdrawn.add(peer)
            self.rewarded_wei[peer] = self.owed_wei[peer]

    def _serves_the_honest(self, peer: int, call: Call, outcome: Outcome) -> None:
        if outcome.gas_used > MOST_GAS:
            raise Violation(
                "M2", f"{call.contract}.{call.function} needs {outcome.gas_used} gas of an honest peer"
            )
        if not outcome.succeeded:
            raise Violation("S1", f"an honest call fails: {call.contract}.{call.function}: {outcome.reason}")

    def _look_at(self, event: Event) -> None:
        self.witness.see(event)

    def _foresee(self) -> dict[str, Any]:
        """Return what the locked output decides if from now on all peers only open their secrets."""
        output = self.job.beacon.next - 1
        events: tuple[Event, ...] = ()
        with self.job.taken_back():
            for peer in list(members(self.job.beacon.awaited.mask())):
                call = Call(self.account(peer), "beacon", "reveal", self.stage.reveal_args(peer, output))
                events = self.job.execute(call, self.now, 16_000_000).events
            return decided(events)

    def _compare(self, events: tuple[Event, ...]) -> None:
        for name, value in decided(events).items():
            if self.foreseen and value != self.foreseen[name]:
                raise Violation("S3", f"after the lock, calls changed the next step's {name}")

    def at_the_end(self) -> None:
        """Look at who has what when everybody has withdrawn."""
        self.witness.at_the_end()
        held = self.job.treasury.deposits
        wealth = {p: self.stage.balance(p) + held[p] - self.start_wei[p] for p in self.accounts.values()}
        extra = {peer: self.refunds_wei[peer] + self.witness.shares_wei[peer] for peer in wealth}
        is_judged = not self.all_are_silent
        frozen_wei = {peer: held[peer] * (not self.job.court.is_free(peer)) for peer in wealth}
        most_wei = {p: self.rewarded_wei[p] + extra[p] - DEPOSIT for p in self.witness.met}
        if is_judged and any(wealth[p] - frozen_wei[p] > most_wei[p] for p in self.witness.met):
            raise Violation("S2", "met by an honest validator, and the deposit is paid back")
        if sum(wealth[peer] - self.owed_wei[peer] - extra[peer] for peer in self.liars) > 0:
            raise Violation("M3", "the coalition has more than it earned")
        for peer in self.honest:
            if self.terms.pause_s and frozen_wei[peer] and not is_judged:
                continue  # it was accused, and the voters never came back
            if wealth[peer] + self.witness.fines_wei[peer] < self.owed_wei[peer] + extra[peer] or held[peer]:
                raise Violation("M2", "an honest peer did not get all of its deposit and rewards")


def decided(events: tuple[Event, ...]) -> dict[str, Any]:
    """Return what an output has decided."""
    fields = next((event.fields for event in events if event.name == "StepOpened"), {})
    return {name: fields.get(name) for name in ("randomness", "at_work", "draws")}


def contracts_alone(player: Player, pause_s: int = 0, **grace: int) -> None:
    """Play a job on the contracts."""
    if player.rng is not None and "world" not in player.tape.rows:
        player.tape.put("world", tuple(int(x) for x in player.rng.integers(0, 120, 12)))
    side = HonestSide(player, pause_s, **grace)
    ContractPlay(side, player).run()
    side.at_the_end()


pausing_contracts = partial(contracts_alone, pause_s=8 * PHASE_S)
graceful_contracts = partial(pausing_contracts, grace_percent=25, least_grace_s=10, work_s=20)
