"""The order and the rate at which a peer answers requests."""

from __future__ import annotations

from functools import partial

import pytest

from contracts_model.court import Kind
from simdfl.learning.owed import Batches
from simdfl.network import Message, Traffic
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.requests import Requests
from simdfl.simulation import World
from tests.support.small_runs import (
    build_small,
)


def note_answers(world: World, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Return who is answered from now on."""
    answered: list[int] = []

    def send(message: Message, whom: int, source: int | None = None) -> bool:
        if message.topic == "STATE":
            answered.append(whom)
        return True

    monkeypatch.setattr(world.network, "send", send)
    return answered


def test_a_recently_served_requester_is_served_last(monkeypatch: pytest.MonkeyPatch) -> None:
    world = build_small()
    answered = note_answers(world, monkeypatch)
    requests = Requests(world.peers[0])
    world.env.run(until=1.0)
    for asker, step in ((1, 0), (1, 1), (1, 2), (2, 0)):
        requests.answer(asker, Message("STATE", step, 0, None, 1000, Traffic.GRADIENT))
    world.env.run(until=10.0)
    assert answered == [1, 2, 1, 1]


def test_timing_a_request_gains_no_priority(monkeypatch: pytest.MonkeyPatch) -> None:
    """Peers that keep sending new requests must not push a waiting requester to the end of the queue."""
    world, places = build_small(), []
    answered, requests = note_answers(world, monkeypatch), Requests(world.peers[0])
    pause_s = 3 * 8.0 * 10**5 / world.network.conditions.up_bps[0]
    for begin in range(0, 2000, 20):
        del answered[:]
        for step in range(begin, begin + 10):
            for asker in (1, 2, 3, 4, 5)[: 5 if step == begin else 4]:
                requests.answer(asker, Message("STATE", step, 0, None, 10**5, Traffic.GRADIENT))
            world.env.run(until=world.env.now + pause_s)
        world.env.run(until=world.env.now + 100 * pause_s)
        places.append(answered.index(5))
    assert set(places) == {1, 2, 3, 4}  # the first is answered at once, and nobody twice before it


def test_repeated_requests_get_a_fifth_of_the_uplink_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Repeats must not crowd out first responses, but are still served, since the requester may
    have been offline.
    """
    world = build_small()
    answered = note_answers(world, monkeypatch)
    requests = Requests(world.peers[0])
    weights = [Message("STATE", step, 0, None, 10**5, Traffic.GRADIENT) for step in range(40)]
    for message in weights:
        requests.answer(1, message)
    world.env.run(until=100.0)
    del answered[:]
    for message in weights:
        requests.answer(2, message)
        requests.answer(1, message)
    world.env.run(until=200.0)
    assert (answered[:50].count(1), len(answered)) == (pytest.approx(10, abs=1), 80)


@pytest.mark.parametrize(("cases", "share"), [((1, 2), 1 / 2), ((1, 1), 1 / 3), ((1, 2, 1), 1 / 3)])
def test_evidence_for_another_dispute_is_not_throttled_as_a_repeat(
    cases: tuple[int, ...], share: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = build_small()
    answered, requests = note_answers(world, monkeypatch), Requests(world.peers[0])
    all_s = 100 * 8.0 * 10**5 / world.network.conditions.up_bps[0]
    for case in cases:
        world.env.run(until=world.env.now + 4 * all_s)
        del answered[:]
        for number in range(50):
            for judge in (1, 2):
                requests.answer(judge, Message("STATE", number, 0, None, 10**5, Traffic.CONTROL), 0, case=case)
    world.env.run(until=world.env.now + all_s)
    assert answered.count(1) == pytest.approx(answered.count(2), abs=1)
    assert len(answered) / 100 == pytest.approx(share, abs=0.025)


def test_a_challenged_peer_tags_evidence_with_its_dispute() -> None:
    world = build_small("learning.privacy.data=private", "protocol.steps=3")
    world.run()
    history, evidence, cases = world.chain.history, world.peers[0].checks._evidence, []
    evidence._requests.answer = lambda *answer, case, **how: cases.append(case)
    for number in (4, 5):
        history.open_cases[number] = {"kind": Kind.GRADIENT, "suspect": 0, "step": 1}
        evidence.show(1, 2, "BATCH")
    assert cases == [4, 5]


def test_a_repeated_response_queues_only_within_its_topic(monkeypatch: pytest.MonkeyPatch) -> None:
    """The repeats of all topics together take at most a fifth of the time."""
    world = build_small()
    answered, requests = note_answers(world, monkeypatch), Requests(world.peers[0])
    all_s = 100 * 8.0 * 10**5 / world.network.conditions.up_bps[0]
    for is_again in (False, True):
        world.env.run(until=world.env.now + 10 * all_s)
        del answered[:]
        for number in range(100):
            requests.answer(1, Message("STATE", number, 0, None, 10**5, Traffic.GRADIENT))
            requests.answer(1, Message("GRADIENT", number, 0, None, 10**5, Traffic.GRADIENT))
            if is_again:
                requests.answer(2, Message("STATE", number, 0, None, 10**5, Traffic.GRADIENT))
    world.env.run(until=world.env.now + 3 * all_s)
    assert (answered.count(1), answered.count(2)) == pytest.approx((10, 80), abs=1.5)


def test_a_repeated_control_response_does_not_wait_for_bulk_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    world, topics = build_small(), []
    monkeypatch.setattr(world.network, "send", lambda message, *whom, **source: not topics.append(message.topic))
    requests = Requests(world.peers[0])
    for _ in range(2):
        world.env.run(until=world.env.now + 100.0)
        del topics[:]
        requests.answer(1, Message("STATE", 0, 0, None, 10**6, Traffic.GRADIENT))
        requests.answer(2, Message("DEALING", 0, 0, None, 10, Traffic.BEACON))
    assert topics == ["STATE", "DEALING"]


def test_a_rare_state_sync_request_overtakes_frequent_requesters(monkeypatch: pytest.MonkeyPatch) -> None:
    """It is answered at once, without waiting for the pause that follows a response to one of those."""
    world = build_small()
    answered, giver = note_answers(world, monkeypatch), world.peers[0]
    giver.records.update(
        {step: StepRecord(step, giver.state, b"", Batches(step, b""), []) for step in range(600)}
    )
    answer_s, were_prompt = giver.membership._answer_s(), []
    for step in range(600):
        for asker in (1, 2, 3, *[4] * (step % 50 == 25)):
            del answered[:]
            giver.membership._serve(step, asker, None)
            were_prompt += [answered == [4]] * (asker == 4)
        world.env.run(until=world.env.now + answer_s)
    assert were_prompt.count(True) >= 10


@pytest.mark.parametrize(("last", "is_prompt"), [(2, True), (3, False)])
def test_final_weights_are_served_promptly_after_a_recent_state_sync(
    last: int, is_prompt: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A second state-sync request in quick succession is answered at once only if it asks for the job's final
    weights.
    """
    world = build_small(f"protocol.steps={last}")
    answered, giver = note_answers(world, monkeypatch), world.peers[0]
    giver.records.update({step: StepRecord(step, giver.state, b"", Batches(step, b""), []) for step in range(3)})
    giver.membership._serve(0, 1, None)
    world.env.run(until=2 * giver.membership._answer_s())
    giver.membership._serve(1, 1, None)  # this one begins a pause of the queue for those that ask often
    giver.membership._serve(2, 1, None)
    assert answered == [1] * (2 + is_prompt)


def test_duplicate_pending_requests_get_one_response(monkeypatch: pytest.MonkeyPatch) -> None:
    world = build_small()
    answered, requests = note_answers(world, monkeypatch), Requests(world.peers[0])
    for asker in (2, 1, 1):
        requests.answer(asker, Message("STATE", 0, 0, None, 10**5, Traffic.GRADIENT), once_in_s=1000.0)
    world.env.run(until=1000.0)
    assert answered == [2, 1]


def test_concurrent_state_sync_requests_share_one_queue_slot(monkeypatch: pytest.MonkeyPatch) -> None:
    """Twenty requests for weights by one peer must not keep another peer's later request waiting."""
    world = build_small()
    answered, requests = note_answers(world, monkeypatch), Requests(world.peers[0])
    pause_s = 3 * 8.0 * 10**5 / world.network.conditions.up_bps[0]
    for asker, step in ((3, 0), *((1, step) for step in range(20))):
        requests.answer(asker, Message("STATE", step, 0, None, 10**5, Traffic.GRADIENT), once_in_s=1000.0)
    world.env.run(until=5 * pause_s)
    del answered[:]
    requests.answer(2, Message("STATE", 0, 0, None, 10**5, Traffic.GRADIENT), once_in_s=1000.0)
    assert answered == [2]


@pytest.mark.parametrize(("showing", "shares"), [(False, (0.0, 1 / 3)), (True, (0.5, 0.1))])
def test_responses_leave_bandwidth_for_a_peers_own_gradients(
    showing: bool, shares: tuple[float, float], monkeypatch: pytest.MonkeyPatch
) -> None:
    world = build_small()
    answered, requests = note_answers(world, monkeypatch), Requests(world.peers[0])
    for number in range(100):
        requests.answer(2, Message("STATE", number, 0, None, 10**5, Traffic.GRADIENT))
        if showing:
            requests.answer(1, Message("STATE", number, 0, None, 10**5, Traffic.CONTROL), number % 2)
    world.env.run(until=100 * 8.0 * 10**5 / world.network.conditions.up_bps[0])
    assert (answered.count(1) / 100, answered.count(2) / 100) == pytest.approx(shares, abs=0.025)


def test_a_control_response_slows_bulk_ones_only_while_it_is_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    """Attack: request a few bytes just before each bulk response, to halve the rate of the next one."""
    world = build_small()
    answered = note_answers(world, monkeypatch)
    requests = Requests(world.peers[0])
    pause_s = 3 * 8.0 * 10**6 / world.network.conditions.up_bps[0]
    for step in range(20):
        requests.answer(2, Message("DEALING", step, 0, None, 100, Traffic.BEACON))
    for step in range(20):
        requests.answer(1, Message("STATE", step, 0, None, 10**6, Traffic.GRADIENT))
    world.env.run(until=1.5 * pause_s)
    assert answered == [1, 1]


def test_a_control_response_does_not_cost_priority_for_bulk_responses(monkeypatch: pytest.MonkeyPatch) -> None:
    """Attack: keep replaying a peer's small request, so that it always counts as recently served."""
    world = build_small()
    answered = note_answers(world, monkeypatch)
    requests = Requests(world.peers[0])
    world.env.run(until=1.0)
    for asker, step in ((1, 0), (1, 1), (1, 2), (2, 0)):
        requests.answer(asker, Message("STATE", step, 0, None, 10**6, Traffic.GRADIENT))
    for tick in range(101, 300):
        world.env.at(tick / 100, partial(requests.answer, 2, Message("DEALING", 0, 0, None, 10, Traffic.BEACON)))
    world.env.run(until=100.0)
    assert answered == [1, 2, 1, 1]
