"""Work that the partitioned exchange defers or shares must give each peer what it would have computed itself."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from contracts_model.formats import message_digest
from simdfl.crypto.hashing import digest, sha256
from simdfl.crypto.signatures import Keypair, recover
from simdfl.network import Message, Traffic
from simdfl.peers.peer import Messenger
from simdfl.protocols.verified.partitioned.messages import NONCE, PART, TOTAL
from tests.support.small_runs import PARTITIONED, build_small

RUN = b"r" * 32
KEYS = [Keypair.from_seed(bytes([number]) * 32) for number in range(2)]
STATEMENT = ("tag", b"one", b"two")


def messenger(run=RUN):
    return Messenger(run, [key.address for key in KEYS])


def signed(sender=1, key=1):
    peer = SimpleNamespace(index=sender, keypair=KEYS[key])
    return messenger().make(peer, "TOPIC", 3, "content", 100, STATEMENT, Traffic.CONTROL)


def test_a_message_has_the_digest_signature_and_size_that_signing_at_once_would_give():
    message = signed()
    size_bytes = message.size_bytes
    assert message.digest == digest(*STATEMENT)
    assert recover(message_digest(sha256, RUN, b"TOPIC", 3, message.digest), message.signature) == KEYS[1].address
    copy = replace(message)
    assert type(copy) is Message
    assert (copy.size_bytes, copy.signature, copy.content) == (size_bytes, message.signature, "content")


@pytest.mark.parametrize("received", [lambda message: message, replace], ids=["as made", "as copied"])
def test_a_message_states_only_its_own_statement_in_its_own_job_and_under_its_senders_key(received):
    assert messenger().states(received(signed()), STATEMENT)
    assert not messenger().states(received(signed()), ("tag", b"one", b"three"))
    assert not messenger(b"x" * 32).states(received(signed()), STATEMENT)
    assert not messenger().states(received(signed(sender=0)), STATEMENT)


def test_each_step_has_its_own_senders_and_sizes_in_whichever_order_a_peer_asks():
    peer = build_small(PARTITIONED).peers[0]
    peer.history.owners |= {1: [0, 1, 2, 3], 2: [0, 5]}
    peer.history.posted |= {1: {1: b"", 2: b""}, 2: {5: b""}}
    messages = peer.partitioned._messages
    for step in (1, 2, 1):
        owners = peer.history.owners[step]
        assert list(messages.senders(NONCE, step)) == owners
        assert list(messages.senders(PART, step)) == list(peer.history.posted[step])
        assert messages.size_bytes(TOTAL, step) == peer.job.training.sizes.part_bytes(len(owners)) + 32
