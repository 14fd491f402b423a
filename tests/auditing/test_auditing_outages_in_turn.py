"""Successive outages expose packed secrets, so that a single Byzantine peer can predict who is checked."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pytest

from contracts_model.draw import count_checks, draw_validators
from tests.support.audited_run import audit_with_head, build_run, found
from tests.support.small_runs import SAMPLED

JOB = (
    SAMPLED,
    *("peers.count=16", "protocol.validators=5", "contracts.assumed_byzantine=4", "protocol.steps=260"),
    *("beacon.group=bls12_381", "beacon.epoch_outputs=20", "contracts.deal_s=null"),
    "adversaries=[{name: invalid_dealing, peers: [13, 14, 15]}]",
)
"""Three of the four liars are banned at once. From the second epoch on, a dealing holds five secrets."""
LIAR, PACK, EPOCH = 12, 5, 20


def interrupt_in_turn(world: Any) -> None:
    """Take four honest peers offline when their secret is due, other ones for each of three outputs."""
    down: set[int] = set()

    def reveals(turn: Any) -> bool:
        output = turn.step + 1
        if output >= EPOCH and output % PACK == turn.peer // 4:
            world.network.set_down(turn.peer, True)
            down.add(turn.peer)
        return True  # it is honest: it wants to

    def come_back(block: Any) -> None:
        while down and any(event.name == "StepOpened" for event in block.events):
            world.network.set_down(down.pop(), False)

    for peer in world.peers[:LIAR]:
        peer.behaviour.reveals = reveals
    world.chain.on_block.append(come_back)


def lie_where_nobody_looks(world: Any) -> None:
    """Let the last liar work out the next output from its own secret and from calls that are on the chain."""
    liar, job, history, scheme = world.peers[LIAR], world.chain.job, world.chain.history, world.job.scheme
    terms, recovered = job.terms, {}

    def read(block: Any) -> None:
        for receipt in block.receipts:
            if receipt.function == "recover" and not receipt.reason:
                call = job.decode_call(receipt.sender, "beacon", receipt.calldata)
                output, dealer, transcript, _, _, places, shares = call.args
                recovered[output // PACK, dealer] = transcript, list(zip(places, shares))

    def gradient(turn: Any) -> np.ndarray:
        output, others = turn.step + 1, [peer for peer in turn.roster if peer != LIAR]
        if not all((output // PACK, dealer) in recovered for dealer in others):
            return turn.own_gradient()
        keys, threshold = job.beacon._receivers_of(output)
        places = {dealer: job.beacon.place_of(output, dealer) for dealer in others}
        points = [
            scheme.recover_secret(context, keys, threshold, *recovered[output // PACK, dealer], coordinate)
            for dealer, (context, coordinate) in places.items()
        ]
        value = scheme.output(terms.run, output, liar.beacon.secrets[output], points)
        makers = history.expected[turn.step]
        count = count_checks(terms.validators, terms.n_founders, len(makers), len(makers), len(turn.roster), 1)
        draws = draw_validators(value, list(turn.roster), makers, turn.step, count)
        is_checked = any(draw.suspect == LIAR for draw in draws)
        return turn.own_gradient() if is_checked else np.float32(1.1) * turn.own_gradient()

    world.chain.on_block.append(read)
    liar.behaviour.gradient = gradient
    world.observer.note_byzantine(LIAR)


@pytest.mark.slow
def test_an_attacker_that_predicts_validator_sampling_after_outages_causes_no_violation(tmp_path: Path) -> None:
    """None of its invalid gradients is caught, though all others are honest. The audit is inconclusive."""
    world = build_run(*JOB)
    interrupt_in_turn(world)
    lie_where_nobody_looks(world)
    result = world.run()
    outcome = audit_with_head(tmp_path / "run", result)
    assert (result.outcome, outcome.byzantine_bound, outcome.banned) == ("completed", 4, [13, 14, 15])
    assert {lie.maker for lie in outcome.wrong} == {LIAR}
    assert (outcome.verdict, found(outcome)) == ("not derived", [])
