"""Block sources: their laws of time, what they promise, and what they refuse."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from itertools import islice, pairwise

import numpy as np
import pytest
from chain_stage import GWEI, RICH, ChainStage

from simdfl.chain.execution import DATA_FEES
from simdfl.chain.profiles import PROFILES
from simdfl.chain.sources import QUANTILE, Poisson, Rollup, Slots
from simdfl.errors import UserError
from simdfl.rng import Rng
from simdfl.scenario import loads
from simdfl.scenario.sections import Chain
from simdfl.simulation.assembly.chains import forced_reorgs, make_source
from simdfl.simulation.setups.verified.chains import chain_profile
from tests.support.small_runs import SAMPLED

MANY = 20_000
ALPHA = 1e-6
SOURCES = {
    "slots": Slots(0.7),
    "missed": Slots(12.0, missed=0.2),
    "poisson": Poisson(3.0),
    "rollup": Rollup(0.25),
}


def times(source, count=MANY, seed=1):
    return [found.at_s for found in islice(source.found(Rng(seed).stream("blocks")), count)]


@cache
def many_times(name):
    return times(SOURCES[name])


def hoeffding(count):
    return np.sqrt(np.log(2 / ALPHA) / (2 * count))


@pytest.mark.parametrize("name", SOURCES)
def test_times_ascend_with_the_declared_mean_and_are_the_same_again(name):
    source = SOURCES[name]
    found = many_times(name)
    assert all(before <= after for before, after in pairwise(found))
    assert found[:1000] == times(source, 1000)
    expected = source.block_time_s / (1.0 - getattr(source, "missed", 0.0))
    assert found[-1] / MANY == pytest.approx(expected, rel=0.06)


@pytest.mark.parametrize("name", SOURCES)
@pytest.mark.parametrize("blocks", [1, 2, 5])
def test_so_many_blocks_are_made_within_their_span(name, blocks):
    source = SOURCES[name]
    found = np.array([0.0, *many_times(name)])
    spans = (found[blocks:] - found[:-blocks])[::blocks]
    late = float(np.mean(spans > source.span_s(blocks) + 1e-9))
    assert late <= 1 - QUANTILE + hoeffding(len(spans))
    if name == "slots":
        assert late == 0
        assert source.span_s(blocks) == pytest.approx(spans.max())


def test_slots_do_not_drift_and_miss_as_often_as_declared():
    assert times(Slots(0.1), 1000)[-1] == 1000 * 0.1
    found = times(Slots(12.0, missed=0.2))
    assert all(at_s % 12.0 == 0 for at_s in found)
    assert abs(1 - MANY / (found[-1] / 12.0) - 0.2) < hoeffding(MANY)


def test_proof_of_work_has_exponential_gaps_and_miners_by_power():
    source = Poisson(3.0, shares=[3.0, 1.0])
    found = list(islice(source.found(Rng(2).stream("blocks")), MANY))
    gaps = np.diff([0.0, *(block.at_s for block in found)])
    for at_s in (0.5, 3.0, 9.0):
        assert abs(np.mean(gaps > at_s) - np.exp(-at_s / 3.0)) < hoeffding(MANY)
    assert abs(np.mean([block.maker == 0 for block in found]) - 0.75) < hoeffding(MANY)


@pytest.mark.parametrize(
    ("source", "sentence"),
    [
        ({"name": "slot"}, r"chain.source.name: unknown name 'slot' \(did you mean 'slots'\?\)"),
        ({"name": "slots", "params": {"mised": 0.1}}, r"unknown parameter 'mised' \(did you mean 'missed'\?\)"),
        ({"name": "slots", "params": {"missed": 1.0}}, r"chain.source.params.missed: got 1.0; allowed is"),
        (
            {"name": "poisson", "params": {"propagation_s": 13}},
            r"propagation_s: got 13; allowed is between 0 and",
        ),
        ({"name": "poisson", "params": {"shares": [1.0, 0.0]}}, r"shares: got \[1.0, 0.0\]"),
        ({"name": "poisson", "params": {"miners": "all"}}, r"params.miners: must be a whole number, got 'all'"),
        (
            {"name": "rollup", "params": {"acts_on": "batch"}},
            r"acts_on: must be 'soft' or 'posted' or 'final', got 'batch'",
        ),
        ({"name": "rollup", "params": {"batch_s": 0}}, r"batch_s: got 0; allowed is above 0"),
    ],
)
def test_a_bad_source_is_a_sentence(source, sentence):
    with pytest.raises(UserError, match=sentence):
        make_source(Chain.model_validate({"source": source}), replace(PROFILES["app_chain"], block_time_s=12.0))


def test_a_profile_keeps_its_source_under_another_block_time():
    source = make_source(Chain(), replace(PROFILES["ethereum_mainnet"], block_time_s=6.0))
    assert source == Slots(6.0, missed=0.0025)


@pytest.mark.parametrize(("acts_on", "heard_s"), [("soft", 2.15), ("posted", 42.15), ("final", 142.15)])
def test_behind_a_rollup_peers_act_on_the_word_the_batch_or_its_finality(acts_on, heard_s):
    source = Rollup(2.0, acts_on=acts_on, batch_s=30.0, l1_finality_s=100.0, l1_fee_wei_per_byte=1000)
    stage = ChainStage(source=source)
    heard = []
    stage.inboxes[0].listen("BLOCK:chain", lambda step, *_: heard.append((round(stage.env.now, 2), step)))
    sent = stage.send(stage.make(0, 0))
    stage.run(200.0)
    assert heard == [(heard_s, 1)]
    receipt = stage.chain.blocks[0].receipts[0]
    assert receipt.fee_wei == receipt.gas_used * 2 * GWEI + 1000 * sent.size_bytes
    assert stage.job.wallets.of(DATA_FEES) == 1000 * sent.size_bytes
    assert source.span_s(1) + source.news_s >= heard_s - 0.15


def test_who_cannot_pay_for_the_bytes_waits():
    stage = ChainStage(source=Rollup(2.0, l1_fee_wei_per_byte=10**15))
    sender = stage.keys[0].address
    stage.job.wallets.balances[sender] = 2 * 10**15
    stage.job.minted_wei -= RICH - 2 * 10**15
    stage.send(stage.make(0, 0, amount=1))
    assert stage.run(4.5) == [[], []]


def test_final_blocks_cannot_be_reorganised():
    source = {"name": "rollup", "params": {"acts_on": "posted"}}
    section = Chain.model_validate({"source": source, "reorgs": [{"at_s": 1, "depth": 1}]})
    with pytest.raises(UserError, match="blocks of 'rollup' are final; remove reorgs"):
        forced_reorgs(section, make_source(section, PROFILES["app_chain"]))


def test_no_job_begins_in_which_no_call_could_recover_a_secret():
    """Otherwise, a single Byzantine peer could abort the job by withholding its secret."""
    for count, percent in ((300, 50), (230, 66)):
        text = f"name: x\npeers: {{count: {count}}}\nbeacon: {{threshold_percent: {percent}}}"
        with pytest.raises(UserError, match="no transaction has enough gas to recover a secret"):
            chain_profile(loads(text, "x").scenario)


@pytest.mark.parametrize("many", ["protocol.validators=99", "contracts.probation_steps=3"])
def test_no_job_begins_in_which_the_last_recovery_could_not_draw_the_validators(many):
    """The transaction that reconstructs the last secret also draws the validators. If it ran out of gas, a few
    peers could abort the job by withholding their secrets.
    """
    text = "name: x\npeers: {count: 200}"
    assert chain_profile(loads(text, "x", [SAMPLED]).scenario)
    with pytest.raises(UserError, match=r"protocol\.validators: .* not enough gas"):
        chain_profile(loads(text, "x", [SAMPLED, many]).scenario)


@pytest.mark.parametrize(
    "settings",
    [
        "peers.count=256;protocol.validators=127;beacon.verification=on_chain",
        "peers.count=200;beacon.threshold_percent=90;contracts.probation_steps=1;protocol.validators=0;"
        "membership=[{count: 120, join_step: 1}]",
    ],
)
def test_nor_does_one_with_proven_dealings_or_with_few_founders(settings):
    with pytest.raises(UserError, match="enough gas"):
        chain_profile(loads("name: x", "x", settings.split(";")).scenario)


def test_no_job_begins_in_which_no_call_could_prove_a_dealing_wrong():
    """Otherwise, honest peers would send a proof that fits in no block, and it would block all their later
    transactions.
    """
    text = "name: x\npeers: {count: 230}\nbeacon: {scheme: pvss_scrape, threshold_percent: 50}"
    with pytest.raises(
        UserError, match="no transaction has enough gas to prove a transcript among 230 peers invalid"
    ):
        chain_profile(loads(text, "x").scenario)


def test_no_job_begins_in_which_no_anchor_could_pay_all_peers():
    """Otherwise, no rewards would be paid, and banned peers would get their stakes back."""
    text = "name: x\npeers: {count: 600}\nbeacon: {scheme: randao}\nprotocol: {anchoring: {policy: epoch}}"
    with pytest.raises(UserError, match="no transaction has enough gas to pay 600 peers"):
        chain_profile(loads(text, "x").scenario)
