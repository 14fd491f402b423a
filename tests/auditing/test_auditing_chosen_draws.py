"""The audit detects a party with all keys that chooses beacon outputs so that invalid gradients go unchecked."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import Any
from unittest.mock import patch

import numpy as np
import pytest

from contracts_model.draw import draw_validators
from contracts_model.formats import dealing_context
from simdfl.auditing.facts import Facts
from simdfl.auditing.inspection import Request, inspect
from simdfl.results.storage.publication import write_publication
from simdfl.scenario import loads
from simdfl.simulation import World, build
from tests.support.small_runs import SAMPLED

STEPS = 100
TEXT = f"""
name: chosen
protocol: {{steps: {STEPS}, validators: 3}}
peers: {{count: 7}}
topology: {{name: complete}}
membership: [{{count: 1, join_step: 1000}}]  # invited, and never comes
contracts: {{probation_steps: 1}}
beacon: {{threshold_percent: 50}}  # pvss_ldei on BLS12-381: the audit takes its draws for fair
learning: {{dataset: {{name: synthetic}}, model: {{name: logistic}}}}
"""


def choose_outputs(world: World, six: list[int]) -> None:
    """Let one peer deal secrets by which the two halves of the peers are drawn as validators in turn."""
    job: Any = world.job
    scheme, run, deal_all = job.scheme, job.terms.run, job.scheme.deal_all
    own = {dealing_context(run, output, six[0]): output for output in range(1, STEPS + 1)}

    def deal_chosen(contexts: list[bytes], keys: Any, threshold: int, seeds: list[bytes]) -> list[Any]:
        def deal(peer: int, output: int, seed: bytes) -> Any:
            return deal_all([dealing_context(run, output, peer)], keys, threshold, [seed])[0]

        dealings = deal_all(contexts, keys, threshold, seeds)
        for at, context in enumerate(contexts):
            if (output := own.get(context)) is None:
                continue
            others = sum(deal(peer, output, job.rng.key("dealing", peer, output)).secret for peer in six[1:])
            wanted = set(six[3:] if output % 2 else six[:3])
            while True:
                value = scheme.output(run, output, (others + dealings[at].secret) % scheme.group.order, [])
                if {draw.validator for draw in draw_validators(value, six, six, 0, 3)} == wanted:
                    break
                seeds[at] = hashlib.sha256(seeds[at]).digest()
                dealings[at] = deal(six[0], output, seeds[at])
        return dealings

    scheme.deal_all = deal_chosen


@pytest.mark.slow
def test_grinding_the_beacon_so_that_no_gradient_is_checked_is_a_violation(tmp_path: Path) -> None:
    """The attacker chooses secrets that sample all contributors as validators, which leaves nobody to check.

    The audit must still expect the detections of fair sampling.
    """
    world = build(loads(TEXT, "chosen", (SAMPLED,)).scenario)
    six = [peer for peer in range(7) if peer not in world.job.terms.latecomers]
    choose_outputs(world, six)
    world.peers[six[0]].behaviour.gradient = lambda turn: turn.own_gradient() * np.float32(1 - turn.step % 2 / 2)
    result = world.run()
    write_publication(tmp_path, result)
    outcome = inspect(Request(tmp_path, 2, head=result.blocks[-1].hash.hex()))

    assert (len(outcome.wrong), sum(lie.was_caught for lie in outcome.wrong)) == (STEPS // 2, 0)
    # A fair draw has an honest peer check such a lie in every second case: none of 50 is 10^-15.
    coins = (hashlib.sha256(bytes([number])).digest() for number in range(256))
    assert sum(any(d.suspect == six[0] for d in draw_validators(c, six, six[:3], 0, 3)) for c in coins) > 100
    assert outcome.verdict == "violation"


@pytest.mark.slow
def test_the_audit_recomputes_the_number_of_validators_that_the_contracts_sample() -> None:
    """It depends on the number of peers and on the Byzantine bound, which a ban lowers and a newcomer raises."""
    job = ("peers.count=9", "protocol.steps=22", "protocol.validators=4", "contracts.assumed_byzantine=2")
    cheap = ("beacon={group: ideal, epoch_outputs: 4}", "membership=[{count: 1, join_step: 8}]")
    world = build(
        loads(TEXT, "chosen", (SAMPLED, *job, *cheap, "adversaries=[{name: sign_flip, count: 1}]")).scenario
    )
    with patch("contracts_model.ledger.draw_validators", wraps=draw_validators) as draw:
        result = world.run()
    facts = Facts()
    for event in (event for block in result.blocks for event in block.events):
        facts.record(event)
    facts.count_validators(world.job.terms)
    assert facts.banned
    assert world.job.terms.latecomers[0] in facts.ever_seated
    assert [facts.steps[step].validators for step in range(1, 23)] == [call.args[-1] for call in draw.mock_calls]
