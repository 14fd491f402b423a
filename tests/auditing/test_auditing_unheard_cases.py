"""Byzantine peers provoke a ban for another offence, so that their invalid gradients get no verdict."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pytest

from contracts_model.court import Kind
from contracts_model.formats import dealing_context, dealing_leaf
from contracts_model.merkle import merkle_path, merkle_root
from contracts_model.storage import members
from contracts_model.terms import Finding
from simdfl.auditing.facts import Case, Facts
from simdfl.auditing.inspection import Request, inspect
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.scenario import loads
from simdfl.simulation import build
from tests.support.audited_run import audit, audit_with_head, build_run, left_open, publish
from tests.support.draws import always_check
from tests.support.small_runs import BARE, SAMPLED, liars_of

FEW_LIARS = (
    *(SAMPLED, "peers.count=12", "protocol.validators=5", "contracts.assumed_byzantine=1"),
    "beacon.scheme=commit_reveal",
)
"""A job that withstands one liar, checks many gradients, and bans a peer whose secret is missing."""


class BansItself(Byzantine):
    """Lie, and prove one's own dealing wrong when an honest validator is drawn: then no case is opened."""

    def craft(self, turn: Turn) -> np.ndarray:
        return -10 * turn.own_gradient()

    def deals_late(self, epoch: int) -> bool:
        return epoch > 0

    def acts_freely(self, powers: Powers) -> Any:
        terms, me, ledger = powers.deployment.terms, powers.index, powers.contracts["ledger"]
        outputs, nonsense = terms.outputs_of(1), powers.deployment.host.sha256(b"x")
        leaves = [dealing_leaf(dealing_context(terms.run, output, me), nonsense, b"x") for output in outputs]
        while powers.contracts["beacon"].dealing < 2:
            yield powers.next_block()
        powers.call("beacon", "deal", 1, merkle_root(leaves))
        while not any(ledger.draws[peer].suspect == me for peer in members(ledger.validators.mask())):
            yield powers.next_block()
        proof = outputs[0], me, b"x", b"x", list(merkle_path(leaves, 0))
        powers.call("beacon", "dispute", *proof, gas_limit=10_000_000, tips=10)


@pytest.mark.slow
def test_an_invalid_gradient_is_reported_if_its_sender_gets_itself_banned_before_the_dispute(
    tmp_path: Path,
) -> None:
    """No dispute opens against a banned peer, so the attacker proves its own PVSS transcript invalid when an
    honest validator is sampled for it. The chain-only and the sampling audit must still report the gradient.
    """
    liar = f"adversaries=[{{name: '{__name__}:BansItself', count: 1}}]"
    cheap = ("beacon.group=ideal", "learning.model.name=logistic", "protocol.steps=20", liar)
    result = build(loads(BARE, "x", (SAMPLED, *cheap), seed=1).scenario).run()
    assert "Accused" not in {event.name for block in result.blocks for event in block.events}
    folder = publish(tmp_path / "run", result)
    [lie] = audit(folder, 0).wrong
    assert lie.is_hidden  # a validator has said so, but no court
    (folder / "exceptions.bin").write_bytes(b"")
    for coin in range(3):
        assert lie.step in {one.step for one in inspect(Request(folder, 1, 1, coin)).wrong}


def test_the_audit_tracks_suspect_gradients_whose_senders_were_banned_without_a_verdict() -> None:
    """`Facts.unheard` holds banned peers' included gradients that a validator challenged or failed to check."""
    facts = Facts()
    facts.steps[3].counted, facts.banned = [0, 1, 2, 3, 4], {0, 1, 2, 3, 5}
    facts.attested = {(3, maker): (9, Finding.GUILTY) for maker in (0, 3, 4, 5)} | {
        (3, 2): (9, Finding.NOT_GUILTY)
    }
    facts.unchecked, facts.cases[1] = {(3, 1)}, Case(1, Kind.GRADIENT, 3, 3, 9)
    assert facts.unheard == {(3, 0), (3, 1), (3, 3)}
    facts.verdicts[1] = Finding.NEITHER
    assert facts.unheard == {(3, 0), (3, 1)}


def test_a_silent_validator_does_not_incriminate_a_peer_banned_for_being_offline(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That peer only missed revealing its secret, so the run is clean."""
    always_check(monkeypatch, {0})
    world = build_run(SAMPLED, "beacon.scheme=commit_reveal", "peers.count=10")
    world.peers[0].behaviour.reveals = lambda turn: turn.step != 2
    for peer in world.peers:
        peer.behaviour.attests = lambda turn, target, is_right: (
            None if (turn.step, target) == (3, 0) else is_right
        )
    result = world.run()
    assert "Unchecked" in {event.name for block in result.blocks for event in block.events}
    folder, head = publish(tmp_path / "run", result), result.blocks[-1].hash.hex()
    assert [audit(folder, level, head=head).verdict for level in (0, 2)] == ["consistent", "clean"]


@pytest.mark.parametrize("convicted", [0, 1])
def test_a_chain_only_audit_counts_challenged_peers_that_were_banned_before_a_verdict_as_byzantine(
    convicted: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They exceed the bound, so the audit must report `too_many_byzantine`."""
    always_check(monkeypatch, range(3 + convicted))
    world = build_run(*FEW_LIARS, *["protocol.steps=14"] * convicted)
    for liar in world.peers[3 : 3 + convicted]:
        liar.behaviour.gradient = lambda turn: turn.own_gradient() * np.float32(1 - 2 * (turn.step > 4))
    for liar in world.peers[:3]:
        liar.behaviour.gradient = lambda turn: turn.own_gradient() * np.float32(1 - 2 * (turn.step == turn.peer))
        liar.behaviour.reveals = lambda turn: turn.step != turn.peer
    outcome = audit_with_head(tmp_path / "run", world.run(), 0)
    assert len({lie.maker for lie in outcome.wrong}) > 1
    assert len({lie.maker for lie in outcome.wrong if not lie.is_hidden}) == convicted
    assert "too_many_byzantine" in left_open(outcome)


def test_a_chain_only_audit_counts_attackers_whose_disputes_end_in_a_split_vote_as_byzantine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Half of all peers cheat and vote for each other, so nobody is banned."""
    always_check(monkeypatch, range(4))
    world = build_run(SAMPLED, "protocol.steps=12", "contracts.assumed_byzantine=1")
    for liar in world.peers[:4]:
        liar.behaviour.gradient = lambda turn: turn.own_gradient() * np.float32(1 - (turn.step + turn.peer) % 2)
        liar.behaviour.attests = lambda turn, target, is_right: is_right or target < 4
        liar.behaviour.votes = lambda case, guilty: [case["accuser"]] if case["suspect"] < 4 else guilty
    result = world.run()
    outcome = audit_with_head(tmp_path / "run", result, 0)
    assert not result.removals
    assert len({lie.maker for lie in outcome.wrong}) > 1
    assert "too_many_byzantine" in left_open(outcome)


def test_a_full_audit_clears_challenged_and_banned_peers_whose_gradients_are_valid(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Validators falsely challenge peers banned for missing their secrets. The chain alone cannot tell."""
    always_check(monkeypatch, range(3))
    world = build_run(*FEW_LIARS)
    for peer in world.peers:
        peer.behaviour.reveals = lambda turn: turn.peer >= 3 or turn.step != turn.peer
        peer.behaviour.attests = lambda turn, target, is_right: target >= 3 or turn.step != target + 1
    result = world.run()
    assert "too_many_byzantine" in left_open(audit_with_head(tmp_path / "zero", result, 0))
    assert audit_with_head(tmp_path / "two", result, 2).verdict == "clean"


def test_a_chain_only_audit_does_not_count_a_banned_sender_of_a_canary_as_byzantine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Honest validators must challenge canaries. Their senders are banned only for missing their secrets."""
    always_check(monkeypatch, range(3))
    world = build_run(*FEW_LIARS, "protocol.canary_permille=1000")
    for peer in world.peers[:3]:
        peer.behaviour.reveals = lambda turn: turn.step != turn.peer
    outcome = audit_with_head(tmp_path / "run", world.run(), 0)
    assert len({lie.maker for lie in outcome.wrong}) > 1
    assert outcome.is_derived


class Martyr(Byzantine):
    """Make right gradients. Show a validator nothing, and only b judges the records; then have oneself banned."""

    def shows(self, turn: Turn, whom: int) -> bool:
        if self.history.was_drawn(whom, turn.peer, turn.step):
            return not self.is_ready
        if len(self.judges) < self.b and whom != turn.peer:
            self.judges.add(whom)
        return whom in self.judges

    def deals_late(self, epoch: int) -> bool:
        return epoch > 0

    def acts_freely(self, powers: Powers) -> Any:
        terms, me = powers.deployment.terms, powers.index
        self.history, self.judges, self.is_ready, self.b = powers._peer.history, set(), False, terms.byzantine
        outputs, nonsense = terms.outputs_of(1), powers.deployment.host.sha256(b"x")
        leaves = [dealing_leaf(dealing_context(terms.run, output, me), nonsense, b"x") for output in outputs]
        while powers.contracts["beacon"].dealing < 2:
            yield powers.next_block()
        powers.call("beacon", "deal", 1, merkle_root(leaves))
        self.is_ready = True
        while not any(len(votes.keys() - {me}) >= self.b for votes in self.history.votes.values()):
            yield powers.next_block()
        proof = outputs[0], me, b"x", b"x", list(merkle_path(leaves, 0))
        powers.call("beacon", "dispute", *proof, gas_limit=10_000_000, tips=10)


@pytest.mark.slow
def test_a_chain_only_audit_does_not_blame_voters_when_a_ban_cuts_a_dispute_short(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Voters approve a valid gradient, whose sender gets itself banned for another offence before the verdict.

    With private data, the audit cannot recompute the gradient.
    """
    liar = f"adversaries=[{{name: '{__name__}:Martyr', count: 1}}]"
    job = ("beacon.group=ideal", "learning.model.name=logistic", "learning.privacy.data=private")
    world = build(loads(BARE, "x", (SAMPLED, *job, "protocol.steps=20", liar)).scenario)
    always_check(monkeypatch, liars_of(world))
    result = world.run()
    assert audit_with_head(tmp_path / "run", result, 0).verdict == "derived with lies"
