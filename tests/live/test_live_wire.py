"""Frames carry every kind of message whole, and no bytes make the decoder do anything but drop them."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from random import Random

import numpy as np
import pytest

msgspec = pytest.importorskip("msgspec")

from simdfl.crypto.signatures import Keypair  # noqa: E402
from simdfl.live.wire import LENGTH_BYTES, BadFrame, Wire  # noqa: E402
from simdfl.network import Message, Traffic  # noqa: E402
from simdfl.protocols.verified.beacon.state import DealtEpoch  # noqa: E402
from simdfl.protocols.verified.job import Gradient  # noqa: E402
from simdfl.scenario import load  # noqa: E402
from simdfl.simulation import build  # noqa: E402

BODY = LENGTH_BYTES + 65


@pytest.fixture(scope="module")
def wire(world) -> Wire:
    return Wire(world.job.terms, world.training)


@pytest.fixture(scope="module")
def messages(world) -> dict[str, Message]:
    job, training = world.job, world.training
    ones = np.ones(training.n_parameters, np.float32)
    state, gradient = training.update(training.genesis, ones, b"ones"), job.pack(ones)[0]
    transcripts = tuple(bytes([output]) * 500 for output in range(9))
    dealt = DealtEpoch(job.terms.run, 2, range(9), transcripts, (b"c" * 48,) * 9)
    return {
        "gradient": Message("GRADIENT", 3, 2, gradient, training.message_bytes(), Traffic.GRADIENT),
        "dealings": Message("DEALING", 0, 2, dealt, dealt.size_bytes, Traffic.BEACON),
        "checkpoint": Message("STATE", 1, 2, state, training.state_bytes(state), Traffic.GRADIENT),
        "share": Message("SHARE", 20, 2, b"s" * 112, 112, Traffic.BEACON),
        **{
            f"request for {what}": job.messenger.make(
                world.peers[2], "WANT", 4, what, 8, b"d" * 32, Traffic.CONTROL
            )
            for what in (0, "LOT", None)
        },
    }


def essence(message: Message) -> tuple:
    content = message.content
    held = content.parts if isinstance(content, Gradient) else getattr(content, "digest", content)
    signed = message.digest, message.signature
    return message.topic, message.step, message.sender, message.size_bytes, message.traffic, *signed, held


def reason(wire: Wire, frame: bytes) -> str:
    try:
        wire.length(frame[:LENGTH_BYTES])
        wire.decode(frame[LENGTH_BYTES:])
    except BadFrame as error:
        return error.args[0]
    return "taken"


def test_every_message_arrives_as_it_was_sent_and_names_its_relay(world, wire, messages) -> None:
    for message in messages.values():
        frame = wire.encode(message, world.peers[4].keypair, 17, is_broadcast=True)
        assert wire.length(frame[:LENGTH_BYTES]) == len(frame) - LENGTH_BYTES
        received = wire.decode(frame[LENGTH_BYTES:])
        assert (received.source, received.block, received.is_broadcast) == (4, 17, True)
        assert essence(received.message) == essence(message)


def test_a_checkpoint_gets_the_digest_of_its_bytes_and_can_be_trained_on(world, wire, messages) -> None:
    training, sent = world.training, messages["checkpoint"].content
    claimed = replace(messages["checkpoint"], content=replace(sent, digest=b"x" * 32))
    state = wire.decode(wire.encode(claimed, world.peers[2].keypair, 0)[LENGTH_BYTES:]).message.content
    assert state is not sent
    assert training.has_made(state)
    assert state.digest == sent.digest
    ones = np.ones(training.n_parameters, np.float32)
    assert training.update(state, ones, b"one").digest == training.update(sent, ones, b"other").digest


def test_only_members_sign_frames_and_only_for_this_job(world, wire, messages) -> None:
    share, member = messages["share"], world.peers[2].keypair
    other_job = Wire(replace(world.job.terms, run=b"o" * 32), world.training)
    frame = wire.encode(share, member, 0)
    for bad in (
        wire.encode(share, Keypair.from_seed(b"stranger"), 0),
        other_job.encode(share, member, 0),
        frame[:LENGTH_BYTES] + bytes(65) + frame[BODY:],
        frame[:-1] + b"t",
    ):
        assert reason(wire, bad) == "unsigned"


def test_the_size_limit_is_sharp_and_near_the_largest_message(wire, messages) -> None:
    assert wire.length(wire.most_bytes.to_bytes(LENGTH_BYTES)) == wire.most_bytes
    assert reason(wire, (wire.most_bytes + 1).to_bytes(LENGTH_BYTES)) == "oversized"
    assert wire.most_bytes < 1.1 * messages["checkpoint"].size_bytes


def test_a_message_of_nobody_or_a_checkpoint_of_another_model_is_malformed(world, wire, messages) -> None:
    checkpoint = messages["checkpoint"]
    params = checkpoint.content.params
    for bad in (
        replace(messages["share"], sender=6),
        replace(messages["share"], step=-1),
        replace(checkpoint, content=replace(checkpoint.content, params=params[1:])),
        replace(checkpoint, content=replace(checkpoint.content, params=params * np.nan)),
        replace(checkpoint, content=replace(checkpoint.content, opt_state=())),
    ):
        assert reason(wire, wire.encode(bad, world.peers[2].keypair, 0)) == "malformed"


def with_other_bytes(body: bytes, rng: Random) -> bytes:
    at = rng.randrange(min(len(body), rng.choice((24, len(body)))))
    new = rng.choice((rng.randbytes(rng.randrange(5)), b"\x91" * 5000, b"\xdd\xff\xff\xff\xff", b"\xc6\xff" * 3))
    return rng.choice((body[:at], body[:at] + new + body[at + rng.randrange(3) :]))


def with_other_value(body: bytes, rng: Random) -> bytes:
    fields = msgspec.msgpack.decode(body)
    held = rng.choice((fields, fields[-1]))
    odd = (
        None,
        True,
        0,
        1,
        3,
        -1,
        2**62 - 1,
        2**64 - 1,
        0.5,
        "",
        "é" * 40,
        b"",
        b"x" * 32,
        [],
        [b""],
        [[]],
        {"a": 1},
    )
    topics = ("GRADIENT", "DEALING", "STATE", "SHARE", "WANT", "SHOW", "STATE?", "chain:Phase", "BLOCK:chain")
    held[rng.randrange(len(held))] = rng.choice(odd)
    fields[2] = rng.choice((fields[2], rng.choice(topics)))
    return msgspec.msgpack.encode(fields)


def test_fuzzed_frames_of_a_member_are_dropped_or_harmless_to_a_peer(world, wire, messages) -> None:
    rng, member, inbox = Random(72), world.peers[2].keypair, world.peers[0].inbox
    assert inbox.is_selective
    bodies, ends = [wire.encode(message, member, 0)[BODY:] for message in messages.values()], Counter()
    for _ in range(1500):
        frame = wire.frame(rng.choice((with_other_bytes, with_other_value))(rng.choice(bodies), rng), member)
        ends[end := reason(wire, frame)] += 1
        if end == "taken":
            message = wire.decode(frame[LENGTH_BYTES:]).message
            assert not inbox.admits(message.topic, message.step, message.sender, message)
    assert min(ends["malformed"], ends["taken"]) > 100
    assert not ends["unsigned"]


def test_random_bytes_are_unsigned(wire) -> None:
    rng = Random(72)
    assert {reason(wire, bytes(LENGTH_BYTES) + rng.randbytes(size)) for size in range(200)} == {"unsigned"}


def test_the_pieces_of_a_sum_and_three_states_fit_into_frames():
    settings = ["protocol.exchange=partitioned", "protocol.rollback_steps=9", "learning.model.params.hidden=[64]"]
    world = build(load("live_small", settings).scenario)
    wire = Wire(world.job.terms, world.training)

    def carry(content):
        frame = wire.encode(Message("any", 1, 2, content, 0, Traffic.GRADIENT), world.peers[2].keypair, 0)
        assert reason(wire, frame) == "taken"
        return wire.decode(frame[LENGTH_BYTES:]).message

    report = carry((bytes(32), bytes(16384)))
    assert (report.content, report.payload_bytes) == ((bytes(32), bytes(16384)), 16416)
    checkpoint = carry((world.training.genesis,) * 3)
    assert [state.digest for state in checkpoint.content] == [world.training.genesis.digest] * 3
    assert checkpoint.payload_bytes == world.job.checkpoint_bytes
