"""Small verified runs for tests: ten peers, a linear model, the ideal group (same code path, no real proofs)."""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Collection
from dataclasses import replace
from functools import cache
from typing import Any

from contracts_model.formats import message_digest, read_mask
from simdfl.chain.block import Block
from simdfl.crypto.hashing import sha256
from simdfl.errors import UserError
from simdfl.learning.devices import DEVICES
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.exchange import Exchange
from simdfl.protocols.verified.requests import request_digest
from simdfl.scenario import loads
from simdfl.scenario.terms import USUAL_S
from simdfl.simulation import RunResult, World, build

SMALL = """
name: small
protocol: {steps: 8, validators: 2, clip_radius: 1}
peers: {count: 10}
topology: {name: random_regular, params: {degree: 4}}
beacon: {group: ideal, epoch_outputs: 8}
contracts: {deal_s: 26, assumed_byzantine: 3}
learning: {model: {name: logistic}, evaluate_every: 4}
"""

COMMIT_S = USUAL_S["commit_s"]
"""The usual deadline for commitments: a peer that is away for longer misses it."""

SOON = ("protocol.steps=14", "protocol.validators=4", "contracts.assumed_byzantine=2")
"""So many validators that each of two liars is met within these steps, but for once in 500 runs."""

CHANNEL = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
"""The contracts run in the peers' own channel."""


def build_small(*overrides: str, seed: int = 1) -> World:
    """Return a small world with `overrides` (key.path=value) applied."""
    return build(loads(SMALL, "small", overrides, seed=seed).scenario)


def start(world: World) -> None:
    """Start all actors of a world, for a test that lets only a part of its time pass."""
    for actor in (*world.others, *world.peers):
        actor.start()


def run_small(*overrides: str, seed: int = 1) -> tuple[World, RunResult]:
    """Run a small world; money must be conserved in every one of them."""
    world = build_small(*overrides, seed=seed)
    result = world.run()
    if world.chain is not None:
        world.chain.job.check_conservation()
    return world, result


@cache
def calm_run(*overrides: str) -> tuple[World, RunResult]:
    """Run a small world once for all tests that only compare with it."""
    return run_small(*overrides)


def attack(name: str, count: int = 3, **params: Any) -> str:
    """Return the override for one adversary group."""
    inside = ", ".join(f"{key}: {value}" for key, value in params.items())
    return f"adversaries=[{{name: {name}, count: {count}, start_step: 2, params: {{{inside}}}}}]"


def removed(result: RunResult, kind: str, byzantine: bool) -> set[int]:
    """Return who was banned or unseated among the Byzantine or honest peers."""
    return {r["peer"] for r in result.removals if r["kind"] == kind and r["byzantine"] == byzantine}


def reasons(result: RunResult) -> set[str]:
    """Return for what peers were removed."""
    return {row["reason"] for row in result.removals}


def enough(error: UserError) -> dict[str, int]:
    """Return the times that a refusal proposes."""
    found = re.findall(r"contracts\.(\w+): .*?use at least (\d+)", str(error))
    return {name: int(seconds) for name, seconds in found}


def events(world: World, name: str) -> list[dict[str, Any]]:
    """Return the fields of all contract events of a name, in order."""
    assert world.chain is not None
    return [event.fields for block in world.chain.blocks for event in block.events if event.name == name]


def dealers(world: World, output: int = 0) -> set[int]:
    """Return whose secrets make a random output."""
    return set(read_mask(events(world, "Locked")[output]["dealers"]))


def weights_agree(world: World, result: RunResult) -> bool:
    """Return whether honest peers had one model after each step, and the chain vouches for the same ones."""
    agreed = {fields["step"]: fields["state"].hex() for fields in events(world, "StateAgreed")}
    return all(row["distinct_models"] == 1 and agreed[row["step"] + 1] == row["state"] for row in result.steps)


def playing(liar: type[Byzantine], count: int = 1) -> str:
    """Return the override for liars that play a class."""
    return f"adversaries=[{{name: '{liar.__module__}:{liar.__name__}', count: {count}}}]"


_NUMBERS = itertools.count(1 << 32)
"""Of the requests that liars make beside their ordinary ones."""


def ask(powers: Powers, whom: int, topic: str, step: int, what: object, size_bytes: int = 8) -> None:
    """Ask an honest peer for something as honest peers do, or in a longer message."""
    body = request_digest(whom, what, next(_NUMBERS))
    signed = message_digest(sha256, powers.deployment.terms.run, topic.encode(), step, body)
    powers.send(
        whom, topic, step, what, digest=body, signature=powers.keypair.sign(signed), size_bytes=size_bytes
    )


SLOW = replace(DEVICES["laptop_cpu"], flops_per_s=2e4)
"""Judges need some seconds."""
LARGE = (
    "learning.nominal_parameters=1000000000",
    "learning.compression={name: top_k, params: {chunk: 256, keep: 8}}",
    "learning.local_steps={count: 4, optimiser: {name: sgd, learning_rate: 0.05}}",
    "learning.optimiser={name: sgd, learning_rate: 1}",
    "network.uplink_mbps=1000",
    "network.downlink_mbps=1000",
    "contracts.assumed_byzantine=2",
)


DEVICES_DIFFER = "protocol.arithmetic={name: tolerant, relative_error: 0.0001}"

STRETCHES = (
    DEVICES_DIFFER,
    "learning.local_steps={count: 6, stretches: 3, optimiser: {name: sgd, learning_rate: 0.05}}",
    "learning.optimiser={name: sgd, learning_rate: 1}",
)


def seated_at(liar: type[Byzantine], peers: list[int]) -> str:
    """Return the override for liars that play a class, and are these peers."""
    return f"adversaries=[{{name: '{liar.__module__}:{liar.__name__}', peers: {peers}}}]"


def liars_of(world: World) -> set[int]:
    """Return who is not honest."""
    return set(range(world.scenario.peers.count)) - world.honest


def rested(world: World) -> set[int]:
    """Return who was ever sent to rest."""
    return {peer for fields in events(world, "Rests") for peer in read_mask(fields["peers"])}


def rests_of_the_first(world: Any) -> list[str]:
    """Return why peer 0 had to rest, each time."""
    return [each["reason"] for each in events(world, "Rests") if 0 in read_mask(each["peers"])]


def usual_world(*more: str, seed: int = 1) -> Any:
    """Return a world with default settings, but for the cheap group and model."""
    cheap = ("beacon.group=ideal", "learning.model.name=logistic")
    return build(loads("name: x", "x", (*cheap, *more), seed=seed).scenario)


def default_channel(*more: str, seed: int = 1) -> Any:
    """Return such a world whose contracts run in the peers' own channel."""
    return usual_world("protocol.anchoring.policy=epoch", *more, seed=seed)


def stay_offline(world: World, peer: int, duration_s: float) -> None:
    """Take a peer off the network for a while."""
    world.network.set_down(peer, True)
    world.env.at(world.env.now + duration_s, lambda: world.network.set_down(peer, False))


def stay_offline_at(world: World, peers: Collection[int], for_s: float, event: str, **fields: int) -> None:
    """Take peers off the network for a while when a contract logs an event with these fields."""
    assert world.chain is not None

    def interrupt(block: Block) -> None:
        if any(logged.name == event and fields.items() <= logged.fields.items() for logged in block.events):
            for peer in peers:
                stay_offline(world, peer, for_s)

    world.chain.on_block.append(interrupt)


def delay_next_gradient(world: World, peer: int, delay_s: float) -> None:
    """Let a peer's next gradient reach the others so much later, in place of a delay that is still to come."""
    exchange = world.peers[peer].exchange  # type: ignore[attr-defined]

    def send_later(*message: Any) -> None:
        del exchange.send
        world.env.at(world.env.now + delay_s, lambda: Exchange.send(exchange, *message))

    exchange.send = send_later


def delay_messages(world: World, delay_s: float, is_held: Callable[[Any, int], bool]) -> None:
    """Hold back the direct messages for which ``is_held(message, target)`` is true."""
    network: Any = world.network
    send = network.send

    def send_later(message: Any, target: int, source: int | None = None) -> bool:
        if not is_held(message, target):
            return bool(send(message, target, source))
        world.env.at(world.env.now + delay_s, lambda: send(message, target, source))
        return True

    network.send = send_later


def hold_up(world: World, peer: int, for_s: float, topics: tuple[str, ...]) -> None:
    """Let messages whose topics begin so reach a peer only after a while, unless some are held up already."""
    inbox: Any = world.peers[peer].inbox
    if "deliver" in vars(inbox):
        return
    deliver, held = inbox.deliver, []

    def keep(topic: str, *more: Any) -> None:
        if topic.startswith(topics) and more[1] != peer:
            held.append((topic, *more))
        else:
            deliver(topic, *more)

    def release() -> None:
        del inbox.deliver
        for delivery in held:
            deliver(*delivery)

    inbox.deliver = keep
    world.env.at(world.env.now + for_s, release)


def delay_some_calls(chain: Any, delay_s: float, is_held: Callable[[Any], bool]) -> None:
    """Hold back the calls for whose messages `is_held` is true; copies that offer more come with the first."""
    post, env, due_s = chain.post, chain.env, {}

    def post_later(message: Any) -> None:
        first_s = due_s.setdefault((message.sender, message.content.nonce), env.now + delay_s)
        env.at(max(env.now, first_s), lambda: post(message))

    chain.post = lambda message: post_later(message) if is_held(message) else post(message)


def delay_calls(world: World, senders: Collection[int], delay_s: float) -> None:
    """Hold back all calls of some peers on their way to the chain."""
    delay_some_calls(world.chain, delay_s, lambda message: message.sender in senders)


def call_nonsense(powers: Powers, tips: int, calls: int = 15) -> None:
    """Make long calls that fail; fifteen fill a usual block."""
    nonsense = (0, powers.index, b"\x01" * 98_000, b"", [])
    for _ in range(calls):
        powers.call("beacon", "dispute", *nonsense, gas_limit=3_990_000, tips=tips)


def fees_wei(world: Any, peers: Collection[int]) -> int:
    """Return what some peers have paid for all their calls."""
    senders = {world.job.terms.members[peer] for peer in peers}
    return sum(call.fee_wei for block in world.chain.blocks for call in block.receipts if call.sender in senders)


def refuse_requests(powers: Powers, coalition: Collection[int]) -> None:
    """Let a liar answer only judges, validators and accomplices from now on."""
    requests = powers._peer.exchange._requests  # type: ignore[attr-defined]
    answer = requests.answer

    def only_show(asker: int, message: Any, step: int | None = None, *how: bool, **named: bool) -> None:
        if step is not None or asker in coalition:
            answer(asker, message, step, *how, **named)

    requests.answer = only_show


class Mute(Byzantine):
    """Make right gradients."""

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """Send them to nobody."""
        return False


class Silent(Byzantine):
    """Keep one's secret, and do not help to put together those of others."""

    def reveals(self, turn: Turn) -> bool:
        """Do so from some step on."""
        return turn.step < 3

    def opened_share(self, output: int, dealer: int, share: bytes) -> None:
        """Show nobody one's share."""

    def acts_freely(self, powers: Powers) -> None:
        """Do nothing when a secret is withheld."""
        powers._peer.inbox.listen("chain:Withheld", lambda *event: None)
