"""Adversaries that act freely: what they send, call, read and try beside the protocol's life."""

from __future__ import annotations

import re
from pathlib import Path

import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.peers.behaviour import Byzantine
from simdfl.scenario import loads
from simdfl.simulation import build
from tests.support.contract_state import state_digest
from tests.support.draws import always_check
from tests.support.small_runs import ONE_VALIDATOR, liars_of

WORLD = """
name: free
topology: {name: complete}
peers: {count: 6}
protocol: {steps: 4}
beacon: {group: ideal}
learning: {dataset: {name: synthetic, params: {n_train: 200, n_test: 50, dim: 4, n_classes: 3}},
  model: {name: logistic}, batch_size: 4, evaluate_every: 100}
"""
LIAR = 5


def world_with(acts, *overrides, monkeypatch, members=(LIAR,)):
    """Return a world in which these peers live honestly and play `acts` beside."""
    monkeypatch.setattr(Byzantine, "acts_freely", lambda self, powers: acts(powers))
    group = f"{{name: sign_flip, start_step: 1000, peers: {list(members)}}}"
    return build(loads(WORLD, "free", [f"adversaries=[{group}]", *overrides], seed=3).scenario)


def left(world) -> list[int]:
    """Return who has left, as the contracts tell it."""
    events = [event for block in world.chain.blocks for event in block.events]
    return [event.fields["peer"] for event in events if event.name == "Left"]


def test_a_message_arrives_in_the_name_that_it_was_given(monkeypatch):
    def acts(powers):
        powers.send([0, 1], "RUMOUR", 7, "said nobody", sender=2, size_bytes=10)
        powers.send(3, "RUMOUR", 7, "said I")
        yield powers.sleep(5.0)

    world, heard = world_with(acts, monkeypatch=monkeypatch), []
    world.network.transport.on_delivery = lambda at_s, target, message: heard.append((target, message))
    world.run()
    rumours = sorted((target, m.sender, m.content) for target, m in heard if m.topic == "RUMOUR")
    assert rumours == [(0, 2, "said nobody"), (1, 2, "said nobody"), (3, LIAR, "said I")]


def test_it_sends_over_its_own_links(monkeypatch):
    accomplice = 4

    def acts(powers):
        if powers.index == LIAR:
            powers.send(accomplice, "RUMOUR", 7, None, sender=2, size_bytes=10**7)
        yield powers.sleep(5.0)

    world = world_with(acts, monkeypatch=monkeypatch, members=(LIAR, accomplice))
    world.run()
    sent = world.network.bytes_by_class()["control"]
    assert sent[LIAR] > 10**7 > sent[2]


def test_it_sees_all_messages_that_have_reached_it(monkeypatch):
    seen = []

    def acts(powers):
        powers.send(0, "RUMOUR", 7, "to peer 0", sender=3)
        powers.send(powers.index, "RUMOUR", 7, "to myself", sender=2)
        yield powers.sleep(5.0)
        seen.extend((m.sender, m.content) for m in powers.messages() if m.topic == "RUMOUR")

    world_with(acts, monkeypatch=monkeypatch).run()
    assert seen == [(2, "to myself")]


def test_it_calls_contracts_when_it_likes(monkeypatch):
    def acts(powers):
        while powers.contracts["ledger"].step() != 1:
            yield powers.next_block()
        powers.call("registry", "leave")

    world = world_with(acts, monkeypatch=monkeypatch)
    world.run()
    assert left(world) == [LIAR]


def test_to_try_a_call_changes_nothing(monkeypatch):
    tried = []

    def acts(powers):
        while powers.contracts["ledger"].step() < 1:
            yield powers.next_block()
        deployment = world.chain.job
        before = state_digest(deployment)
        tried.append([event.name for event in powers.try_call("registry", "leave").events])
        assert powers.try_call("registry", "rejoin").reason
        assert state_digest(deployment) == before

    world = world_with(acts, monkeypatch=monkeypatch)
    played, untouched = world.run(), world_with(lambda powers: None, monkeypatch=monkeypatch).run()
    assert tried == [["Left"]]
    assert not left(world)
    assert played.peers == untouched.peers


def test_earlier_blocks_say_why_a_call_has_failed(monkeypatch):
    reasons = []

    def acts(powers):
        while powers.contracts["ledger"].step() < 1:
            block = yield powers.next_block()
        powers.call("registry", "rejoin")
        while powers.contracts["ledger"].step() < 4:
            yield powers.next_block()
        assert powers.blocks()[0].number == 1
        later = powers.blocks(after=block.number)
        assert later[0].number == block.number + 1
        reasons.extend(one.reason for each in later for one in each.receipts if one.function == "rejoin")
        next(event for each in later for event in each.events).fields.clear()

    world = world_with(acts, monkeypatch=monkeypatch)
    world.run()
    assert reasons == ["still there"]
    assert all(event.fields for block in world.chain.blocks for event in block.events)


def test_who_writes_into_what_it_is_shown_changes_nothing_for_others(monkeypatch):
    """If it shared these objects with honest peers, an attacker could remove all voters from a dispute, or change
    all gradients.
    """
    waiting = []

    def acts(powers):
        own = [1]
        powers.call("beacon", "confirm", 9, own)  # nobody deals for that epoch, but the call waits for a block
        while True:
            block = yield powers.next_block()
            own.append(7)
            for event in block.events:
                event.fields.clear()
            for message in powers.messages():
                if message.topic == "GRADIENT":
                    message.content.values = np.zeros(15, dtype=np.float32)
            yield powers.sleep(1.0)
            waiting.extend(argument for call in powers.waiting_calls() for argument in call.args)

    written = world_with(acts, monkeypatch=monkeypatch).run()
    untouched = world_with(lambda powers: None, monkeypatch=monkeypatch).run()
    assert np.array_equal(written.params, untouched.params)
    assert waiting
    assert not any(isinstance(argument, list) for argument in waiting)


def test_it_knows_the_open_secrets_before_they_are_in_a_block(monkeypatch):
    early, others = [], set(range(LIAR))

    def acts(powers):
        while True:
            yield powers.sleep(0.25)
            known = set(powers.open_secrets(2))
            official = set(world.chain.history.secrets[2])
            assert official <= known
            if known - official >= others:
                early.append(known)

    world = world_with(acts, monkeypatch=monkeypatch)
    world.run()
    assert early
    assert early[0] == {*others, LIAR}


def test_without_contracts_it_is_told_so(monkeypatch):
    def acts(powers):
        yield powers.sleep(0.1)
        powers.call("registry", "leave")

    with pytest.raises(UserError, match="no contracts"):
        world_with(acts, "protocol.name=all_reduce", monkeypatch=monkeypatch).run()


def test_the_deserter_of_the_page_leaves_when_an_accomplice_is_banned(tmp_path, monkeypatch):
    page = (Path(__file__).parents[2] / "docs" / "simulator" / "attacks-and-aggregators.md").read_text(
        encoding="utf-8"
    )
    example = next(code for code in re.findall(r"```python\n(.*?)```", page, flags=re.S) if "Deserter" in code)
    (tmp_path / "deserters.py").write_text(example, encoding="utf-8")
    monkeypatch.syspath_prepend(str(tmp_path))
    liars = "adversaries=[{name: 'deserters:Deserter', count: 3}]"
    world = build(
        loads(WORLD, "free", [liars, *ONE_VALIDATOR, "peers.count=10", "protocol.steps=12"], seed=3).scenario
    )
    always_check(monkeypatch, {min(liars_of(world))})
    first = next(row["peer"] for row in world.run().removals if row["kind"] == "banned")
    assert set(left(world)) == set(range(10)) - world.honest - {first}
