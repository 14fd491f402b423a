"""Work that the partitioned exchange defers or shares must give each peer what it would have computed itself."""

import pickle
from copy import copy, deepcopy
from dataclasses import replace
from itertools import product
from types import SimpleNamespace

import numpy as np
import pytest

from contracts_model.formats import message_digest, part_leaf
from contracts_model.merkle import merkle_path, merkle_root
from simdfl.aggregation.checked_sum import Plan
from simdfl.crypto.hashing import digest, sha256
from simdfl.crypto.signatures import Keypair, recover
from simdfl.network import Message, Traffic
from simdfl.peers.peer import Messenger
from simdfl.protocols.verified.job import Gradient
from simdfl.protocols.verified.partitioned.messages import NONCE, PART, TOTAL
from simdfl.protocols.verified.partitioned.summing import Objection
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
    other = replace(message)
    assert type(other) is Message
    assert (other.size_bytes, other.signature, other.content) == (size_bytes, message.signature, "content")


@pytest.mark.parametrize("copied", [copy, deepcopy, lambda message: pickle.loads(pickle.dumps(message))])
def test_a_copy_of_a_message_is_an_ordinary_one_without_its_senders_key(copied):
    message = copied(signed())
    assert (type(message), message.signature, message.content) == (Message, signed().signature, "content")
    assert messenger().states(message, STATEMENT)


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


def test_a_shared_report_is_that_of_its_gradient_plan_seed_and_place():
    job = build_small(PARTITIONED).job
    rows = np.random.default_rng(0).normal(size=(2, job.training.n_parameters)).astype(np.float32)
    plans = Plan(2.0**-20, (1.0, 0.5)), Plan(2.0**-20, (1.0, 0.25))
    for number, plan, seed, place in product(range(2), plans, (b"one", b"two"), range(2)):
        gradient, _ = job.pack(rows[number])
        shared = job.report(plan, seed, place, gradient.root(RUN, 0, 0), gradient)
        assert shared == plan.report(seed, place, rows[number])


def test_a_gradient_has_the_root_and_paths_of_the_slot_that_is_asked_for():
    gradient = Gradient(b"content", (b"residual", b"sketch"))
    for slot, leaf in product([(RUN, 0, 0), (RUN, 1, 0), (RUN, 0, 1), (b"x" * 32, 0, 0)], (1, 2)):
        leaves = [part_leaf(*slot, part, content) for part, content in enumerate(gradient.parts)]
        assert gradient.path(*slot, leaf) == merkle_path(leaves, leaf)
        assert gradient.root(*slot) == merkle_root(leaves)


def test_owners_share_the_seed_only_if_they_hold_the_same_nonces_and_pledges():
    """Peer 0 has drawn the seed first. The others hold another nonce, or another pledge, and must object."""
    nonces = (b"a" * 32,), (b"b" * 32,)
    totals = tuple((b"sum", sha256(nonce)) for (nonce,) in nonces)
    peers = build_small(PARTITIONED).peers

    def challenge(index, revealed, pledged):
        def collect(*slot):
            return revealed
            yield

        exchange = peers[index].partitioned
        exchange._tell_owners, exchange._collect = lambda *message: (), collect
        with pytest.raises((StopIteration, Objection)) as end:
            next(exchange._challenge(SimpleNamespace(step=0), b"", pledged))
        return getattr(end.value, "value", None)

    assert challenge(0, nonces, totals) == digest("simdfl/sum-seed", b"a" * 32, b"b" * 32)
    assert challenge(1, (nonces[0], (b"c" * 32,)), totals) is None
    assert challenge(2, nonces, (totals[0], totals[0])) is None
