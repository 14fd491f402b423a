"""The stage of whole worlds: honest peers live as their protocol says, the player's peers as they like."""

from __future__ import annotations

import tempfile
import traceback
from collections import Counter, defaultdict, deque
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from simpy.events import Event

from contracts_model.draw import read_draws
from contracts_model.formats import read_mask
from contracts_model.terms import Phase
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.judging import HALF
from simdfl.errors import UserError
from simdfl.network import Message
from simdfl.protocols.verified.disputes.stretches import drawn_stretch
from simdfl.results.storage.publication import write_publication
from simdfl.simulation import RunResult, World, build
from tests.freeplay.campaign import Player, Violation
from tests.freeplay.clipping_bound import check_aggregates
from tests.freeplay.free_peer import FreePeer
from tests.freeplay.kinds import Kind, choose, make_kind
from tests.freeplay.pace import Pace
from tests.freeplay.peer_twins import add_twin
from tests.freeplay.surroundings import Surroundings
from tests.freeplay.witness import Witness
from tests.support.conservation import check_conservation
from tests.support.odd_messages import made_up

LONGEST_S = 20_000
"""Of simulated time: a job takes a few minutes."""
OVERHEARD = 10
"""How many of the last messages on each topic the player remembers."""


def make_world(player: Player, kind: Kind) -> World:
    """Return a run of a kind, with the player's peers among the others."""
    try:
        world = build(kind.scenario)
    except UserError:  # the short time for dealings suits nearly all kinds; for the others, simdfl chooses one
        contracts = kind.scenario.contracts.model_copy(update={"deal_s": None})
        world = build(kind.scenario.model_copy(update={"contracts": contracts}))
    assert world.job is not None
    overheard: defaultdict[str, deque[Message]] = defaultdict(partial(deque, maxlen=OVERHEARD))

    def overhear(time_s: float, receiver: int, message: Message) -> None:
        if not message.topic.startswith("BLOCK"):  # nobody forges blocks: the chain's own members sign them
            overheard[message.topic].append(message)

    for message in made_up(world.job.terms.run).values():
        overhear(0.0, 0, message)
    world.network.transport.on_delivery = overhear
    for liar in sorted(kind.liars):
        if player.rng is not None and player.rng.random() < 0.1:
            player.tape.put(f"peer {liar} has a twin", (1,))
        if player.tape.at(f"peer {liar} has a twin").pick(2):
            add_twin(world, liar)
            player.say(f"peer {liar}", "two copies of it live, each knows another half of the others")
        else:
            behaviour = world.peers[liar].behaviour
            assert isinstance(behaviour, FreePeer)
            behaviour.begin(player, liar, overheard)
    return world


def end_at(world: World, latest_s: float) -> Iterator[Event]:
    """Find a job that does not end."""
    yield world.env.timeout(latest_s)
    raise Violation("L1", "the job does not end")


def is_looked_at(world: World, step: int, maker: int) -> bool:
    """Return whether a validator sees a wrong gradient: one of a round in stretches is wrong in the last one."""
    assert world.job is not None
    randomness, stretches = world.chains.main.history.randomness.get(step + 1), world.job.training.stretches
    if not world.job.shows_rounds or randomness is None:
        return True
    return drawn_stretch(randomness, maker, stretches) == stretches - 1


def due_gradients(result: RunResult) -> set[tuple[int, int]]:
    """Return steps and makers of the gradients that were owed, also by a peer that was banned in that step."""
    events = [event for block in result.blocks for event in block.events]
    steps = [event.fields for event in events if event.name == "StepOpened"]
    made = {(event.fields["step"], event.fields["peer"]) for event in events if event.name == "Committed"}
    return {slot for slot in made if slot[0] < steps[-1]["step"]} | {
        (opened["step"], peer)
        for opened in steps[:-1]  # nobody makes a gradient in the closing step
        for peer in set(read_mask(opened["at_work"])) - {draw.validator for draw in read_draws(opened["draws"])}
    }


def left_to_the_grace(result: RunResult, counted: set[tuple[int, int]]) -> int:
    """Return how many missing gradients a grace excuses: b in each applied update, where each ban lowers b."""
    assert result.terms is not None
    if not result.terms.grace_percent:
        return 0
    missing = Counter(step for step, _ in due_gradients(result) - counted)
    applied, bans, excused = {step for step, _ in counted}, 0, 0
    for event in (event for block in result.blocks for event in block.events):
        bans += event.name == "Banned"
        if event.name == "StepOpened" and event.fields["step"] in applied:
            excused += min(missing[event.fields["step"]], max(0, result.terms.byzantine - bans))
    return excused


def check_audit(result: RunResult, is_derivable: bool, lies: set[tuple[int, int]]) -> None:
    """Look whether an audit finds fault with a run that its honest peers have made as they should.

    If liars have done the model too much harm, or too few gradients have counted, nobody can say that the data
    have made it. If one of the `lies`, each a step and its maker, has counted, the run is not clean.
    """
    with tempfile.TemporaryDirectory() as folder:
        write_publication(Path(folder), result)
        head = (result.base_blocks or result.blocks)[-1].hash.hex()
        outcome = inspect(Request(Path(folder), 2, head=head))
    counts = [event.fields for block in result.blocks for event in block.events if event.name == "Counted"]
    counted = {(count["step"], maker) for count in counts for maker in read_mask(count["counted"])}
    derived = "derived with lies" if outcome.wrong or lies & counted else "clean"
    most_count = 4 * len(counted) >= 3 * (len(due_gradients(result)) - left_to_the_grace(result, counted))
    expected = derived if is_derivable and most_count and outcome.effect < HALF else "not derived"
    if outcome.verdict != expected:
        reasons = [found.what for found in outcome.findings.violations] or outcome.findings.not_derived
        raise Violation("U2", f"an honest run is not {expected} for an audit", "; ".join(reasons))


def live_through(world: World) -> RunResult | None:
    """Return the result of a world; None if the player has asked for something that its own client refuses."""
    assert world.job is not None
    terms = world.job.terms
    world.env.process(end_at(world, LONGEST_S + terms.last_step * terms.pause_s))
    try:
        return world.run()
    except Violation:
        raise
    except UserError as error:
        if isinstance(error.__cause__, Violation):
            raise error.__cause__ from None
        return None
    except Exception as error:  # whatever liars send and call: no honest peer may break, nor the chain
        frame = traceback.extract_tb(error.__traceback__)[-1]
        what = f"{type(error).__name__} in {frame.filename.rsplit('/', 1)[-1]}, {frame.name}"
        raise Violation("broken", what, str(error)) from error


def whole_world(player: Player, pauses: bool = False, has_sums: bool = False, has_grace: bool = False) -> None:
    """Live through a whole job."""
    kind = make_kind(player, pauses, has_sums, has_grace=has_grace)
    world = make_world(player, kind)
    surroundings = Surroundings(player, world, kind)
    assert world.chains is not None
    assert world.job is not None
    chain, terms = world.chains.main, world.job.terms
    if (result := live_through(world)) is None:
        return
    away = surroundings.away
    witness, pace = Witness(terms, kind.liars, away), Pace(terms, kind.liars | away)
    lied = {lie for peer in world.peers if isinstance(peer.behaviour, FreePeer) for lie in peer.behaviour.lied}
    lied = {lie for lie in lied if is_looked_at(world, *lie)}
    for block in chain.blocks:
        for event in block.events:
            if event.name == "Committed" and (event.fields["step"], event.fields["peer"]) in lied:
                witness.wrong.add((event.fields["step"], event.fields["peer"]))
            witness.see(event)
            if not pauses:
                pace.see(event, block.timestamp_s)
    witness.at_the_end()
    check_aggregates(world, kind.liars)
    for each in world.chains.all:
        check_conservation(each.job)
    if chain.job.ledger.phase() != Phase.DONE:
        raise Violation("L1", f"the job ends with: {result.outcome}")
    for step in result.steps:
        if step["distinct_models"] != 1:
            raise Violation("A1", "honest peers have different weights", f"after step {step['step']}")
    paid = world.chains.all[-1]  # where the deposits are
    events = [event for block in paid.blocks for event in block.events]
    came = {event.fields["peer"] for event in events if event.name in ("Registered", "Staked")}
    got = {event.fields["peer"] for event in events if event.name == "Withdrawn"}
    too_late = away if paid is not chain else set()  # after the last anchor, nobody gets a deposit back any more
    if (world.honest & came) - too_late - got:
        raise Violation("M2", "an honest peer has not got its deposit back")
    is_private = kind.scenario.learning.privacy.data == "private"
    check_audit(result, not is_private and kind.scenario.protocol.arithmetic.name == "exact", witness.wrong)


pausing_world = partial(whole_world, pauses=True)


def graceful_world(player: Player) -> None:
    """Live through a job with a grace, with either exchange."""
    whole_world(player, True, choose(player, "the exchange is partitioned", True, False), has_grace=True)


def partitioned_world(player: Player) -> None:
    """Live through a job with the partitioned exchange, under either policy on absence."""
    whole_world(player, choose(player, "the job can pause", False, True), has_sums=True)
