"""Whatever a Byzantine peer sends, honest peers continue as if it had sent nothing.

The attacker takes every kind of message that it sees, changes one field at a time, and sends it on.
"""

from __future__ import annotations

from dataclasses import make_dataclass
from itertools import islice
from random import Random
from typing import Any, ClassVar

import numpy as np
import pytest

from contracts_model import Call
from simdfl.chain.transaction import Transaction
from simdfl.network import Message
from simdfl.network.data import as_data
from simdfl.peers.behaviour import Byzantine
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.beacon.state import DealtEpoch
from simdfl.protocols.verified.job import Gradient
from simdfl.simulation import RunResult, World
from tests.protocols.verified.steps.test_local_steps import ROUNDS, TOLERANT, by_stretches
from tests.support.odd_messages import NUMBERS, changed, made_up
from tests.support.small_runs import build_small, playing, sidelined, weights_agree


class Scrambler(Byzantine):
    """Send all that was overheard to some peers, in another name, of another step, or with other content."""

    overheard: ClassVar[dict[str, Message]] = {}
    """By topic, the last message that has arrived anywhere."""

    def acts_freely(self, powers: Powers) -> Any:
        """Do so whenever something has happened."""
        rng, others = Random(1), [host for host in range(11) if host != powers.index]
        while True:
            while not (yield powers.next_block()).events:
                pass
            for seen in list(self.overheard.values()):
                contents, places = list(islice(changed(seen.content), 1000)), (seen.step, seen.sender)
                odd = [(content, *places) for content in rng.sample(contents, min(9, len(contents)))]
                odd += [(seen.content, rng.choice(NUMBERS), rng.choice(NUMBERS)) for _ in range(4)]
                odd += [(seen.content, seen.step + rng.choice((-1, 0, 1)), rng.randrange(11)) for _ in range(4)]
                for content, step, name in odd:
                    signature = rng.choice([seen.signature, b"", bytes(65)])
                    signed = {"digest": seen.digest, "signature": signature}
                    powers.send(rng.choice(others), seen.topic, step, content, sender=name, **signed)


class Bystander(Byzantine):
    """Do nothing of the kind."""

    def acts_freely(self, powers: Powers) -> Any:
        """Do nothing."""
        return None


def end_of(liar: type[Byzantine], settings: tuple[str, ...]) -> tuple[World, RunResult]:
    """Return how a world with one such peer ends."""
    world = build_small(playing(liar), *settings)
    assert world.job is not None
    Scrambler.overheard = made_up(world.job.terms.run)

    def overhear(time_s: float, receiver: int, message: Message) -> None:
        Scrambler.overheard[message.topic] = message

    world.network.transport.on_delivery = overhear
    result = world.run()
    assert (result.completed, result.removals, sidelined(world)) == (True, [], set())
    assert weights_agree(world, result)
    return world, result


@pytest.mark.slow
@pytest.mark.parametrize(
    "settings",
    [
        ("protocol.steps=5", "learning.privacy.data=private", "protocol.canary_permille=500"),
        (*ROUNDS, *TOLERANT, by_stretches(3), "protocol.steps=5", "network.fidelity=kernel"),
        ("protocol.steps=2", "beacon.verification=on_chain", "contracts.deal_s=200"),
        ("protocol.steps=4", "protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14"),
    ],
)
def test_malformed_messages_do_not_change_a_run(settings: tuple[str, ...]) -> None:
    """Wrong types, impossible steps and unknown topics must neither crash nor stall their receivers."""
    world, result = end_of(Scrambler, settings)
    assert np.array_equal(result.params, end_of(Bystander, settings)[1].params)
    kept = [message for peer in world.honest for message in world.peers[peer].inbox.everything()]
    assert "NEWS" not in {message.topic for message in kept if isinstance(message, Message)}


class Notary(Byzantine):
    """Send everybody other gradients than were committed to, and note on them that they have been checked."""

    def acts_freely(self, powers: Powers) -> Any:
        """Do so as soon as a hash is on the chain."""
        while True:
            for event in (yield powers.next_block()).events:
                if event.name == "Committed":
                    step, maker, root = (event.fields[name] for name in ("step", "peer", "root"))
                    gradient = Gradient(np.full(650, 1e6, np.float32).tobytes())
                    gradient._trees[powers.deployment.terms.run, step, maker] = root, []
                    powers.send(range(powers.index), "GRADIENT", step, gradient, sender=maker)


def test_forged_attributes_of_a_gradient_do_not_reach_the_receiver() -> None:
    """Attack: send a false gradient whose cached Merkle root is the committed one."""
    settings = ("protocol.steps=4",)
    assert np.array_equal(end_of(Notary, settings)[1].params, end_of(Bystander, settings)[1].params)


class Boundless(Byzantine):
    """Say that one's dealings serve more outputs than anybody can count, and name as many peers in a call."""

    def acts_freely(self, powers: Powers) -> Any:
        """Tell everybody, when the first epoch is dealt."""
        call = Call(powers.keypair.address, "beacon", "confirm", (0, range(1 << 60)))
        for _ in range(8):
            yield powers.next_block()
            dealt = DealtEpoch(powers.deployment.terms.run, powers.index, range(1 << 70), (), ())
            powers.send(range(10), "DEALING", 0, dealt)
            powers.send(10, "TX", 0, Transaction(call, b"", 0, 0, 0, 0))


def test_overflowing_counts_of_outputs_or_peers_stop_nobody() -> None:
    """Attack: claim 2^70 outputs in a transcript, or 2^60 peers in a transaction, to crash the receivers."""
    end_of(Boundless, ("protocol.steps=2",))


def test_a_message_cannot_carry_its_own_methods() -> None:
    """Otherwise, a subclass could override its own hash, and so forge an honest peer's signature."""

    class Forged(Gradient):
        def root(self, run: bytes, step: int, maker: int) -> bytes:
            return bytes(32)

    disguised = make_dataclass("Gradient", [])
    disguised.__module__ = Gradient.__module__
    assert (type(as_data(Gradient(b"a"))), as_data(Forged(b"a")), as_data(disguised())) == (Gradient, None, None)


def test_a_byzantine_sender_cannot_mutate_a_sent_message() -> None:
    sent = np.zeros(2)
    received = as_data(sent)
    sent[0] = 1.0
    assert not received.any()
    assert not received.flags.writeable
