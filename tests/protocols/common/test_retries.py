"""The loops of a verified peer, without a run: transactions that any peer may send, and what it fetches."""

from collections import Counter
from functools import partial
from types import SimpleNamespace

import pytest

from simdfl.kernel import Environment, Inbox
from simdfl.protocols.verified.beacon.state import Beacon
from simdfl.protocols.verified.membership import Membership
from simdfl.protocols.verified.peer import Member

STALL_S, VOTE_S = 100.0, 7.0


def sent_at(needed_until_s, prepare_s=0.0, **options):
    """Return when a peer in the third slot, of 3 s each, sends; the chain's clock stalls once."""
    env, sent = Environment(), []

    def pause(seconds):
        yield env.sleep(seconds)

    peer = SimpleNamespace(
        env=env,
        turn_s=3.0,
        turns_before=lambda *task: {("close", 4): 2}[task],
        chain=SimpleNamespace(sleep=lambda seconds: pause(seconds + STALL_S)),
        job=SimpleNamespace(terms=SimpleNamespace(vote_s=VOTE_S)),
    )
    is_needed, send = lambda: env.now < needed_until_s, lambda: sent.append(env.now)
    options |= {"prepare": pause(prepare_s)} if prepare_s else {}
    env.run(env.process(Member.share_duty(peer, ("close", 4), is_needed, send, **options)))
    return sent


@pytest.mark.parametrize(
    ("options", "times_s"),
    [({}, [6]), ({"after_s": 1}, [7]), ({"slot_s": 5}, [10]), ({"slot_s": 0}, [0]), ({"prepare_s": 2}, [8])],
)
def test_a_duty_is_done_once_in_the_own_slot(options, times_s):
    assert sent_at(1000, **options) == times_s


def test_it_is_left_if_another_peer_was_first_even_during_the_preparation():
    assert sent_at(5) == sent_at(7, prepare_s=2) == []


def test_a_timeout_waits_on_the_chains_clock_and_is_repeated_while_needed():
    assert sent_at(121, is_timeout=True) == [106, 113, 120]


def lone_peer(**more):
    env = Environment()
    inbox = Inbox(env)
    return SimpleNamespace(env=env, inbox=inbox, index=0, over=env.event(), newest_step=0, **more)


def test_dealings_are_requested_from_the_others_with_doubling_pauses_until_the_deadline():
    peer, asked = (
        lone_peer(chain=SimpleNamespace(pause_s=2.0), history=SimpleNamespace(receivers={0: [0, 1]})),
        [],
    )
    requests = SimpleNamespace(ask=lambda other, *_: asked.append((peer.env.now, other)))
    beacon = SimpleNamespace(peer=peer, dealt_by=lambda dealer, epoch: None, _requests=requests)
    peer.env.run(peer.env.process(Beacon.get(beacon, epoch=0, dealer=3, until_s=20.0)))
    assert (asked, peer.env.now) == ([(0, 1), (2, 1), (6, 1), (14, 1)], 20)


def test_a_checkpoint_is_requested_in_turn_and_silent_peers_come_last_until_one_has_arrived():
    peer, asked = lone_peer(history=SimpleNamespace(seated=[1, 2, 3]), shuffled=lambda others, *_: others), []
    peer.inbox = SimpleNamespace(collect=lambda *slot: peer.env.until_time(slot[-1]), taken=Counter())
    membership = SimpleNamespace(
        _peer=peer,
        _tried=set(),
        _wanted=set(),
        _requests=SimpleNamespace(ask=lambda other, *_: asked.append((peer.env.now, other))),
        _patience_s=lambda: 4.0,
        _arrived=lambda step: "weights" if peer.env.now >= 16 else None,
    )
    fetch = partial(Membership.fetch, membership, 5, is_for_newest=True)
    peer.env.at(1.0, lambda: setattr(peer, "newest_step", 1))  # the first search ends with its first attempt
    assert peer.env.run(peer.env.process(fetch())) is None
    assert peer.env.run(peer.env.process(fetch())) == "weights"
    assert asked == [(0, 1), (4, 2), (8, 3), (12, 1)]
    assert membership._tried == set()
