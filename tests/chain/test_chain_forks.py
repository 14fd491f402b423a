"""Forks: which branch wins, and that a block counts only when no fork can undo it any more."""

from __future__ import annotations

from functools import cache
from itertools import pairwise

import numpy as np
import pytest
from chain_stage import GWEI, RICH, ChainStage
from hypothesis import given, settings
from hypothesis import strategies as st

from contracts_model import Call
from simdfl.chain.forks import Tree
from simdfl.chain.sources import Found, Poisson
from simdfl.rng import Rng
from simdfl.scenario import loads
from simdfl.simulation import build
from tests.support.conservation import check_conservation

# ---- the tree


def grow(tree, *found):
    """Place blocks; return of each its number, and its parent's time."""
    headers = [tree.place(Found(at_s, maker)) for at_s, maker in found]
    return [(header.number, header.parent.at_s) for header in headers]


def test_a_miner_that_does_not_know_the_head_builds_beside_it():
    # Maker 1 finds its block 1 s after maker 0's: too early to know it. Its own next one stands on it.
    tree = Tree(2.0, 3)
    assert grow(tree, (10, 0), (11, 1), (12, 1)) == [(1, 0), (1, 0), (2, 11)]
    assert tree.reorganisations == 1


def test_of_two_branches_the_one_seen_first_is_built_on():
    tree = Tree(2.0, 3)
    assert grow(tree, (10, 0), (11, 1), (20, 2)) == [(1, 0), (1, 0), (2, 10)]
    assert tree.reorganisations == 0


def test_own_blocks_are_known_at_once_and_those_of_others_later():
    assert grow(Tree(2.0, 3), (10, 0), (11, 0), (13, 1)) == [(1, 0), (2, 10), (3, 11)]
    assert grow(Tree(2.0, 3), (10, 0), (11, 0), (12.5, 1)) == [(1, 0), (2, 10), (2, 10)]


def test_without_delay_there_are_no_siblings():
    assert grow(Tree(0.0), (1, 0), (1, 1), (1, 2)) == [(1, 0), (2, 1), (3, 1)]


def test_a_branch_from_elsewhere_leaves_out_what_it_overtakes():
    tree = Tree(0.0, 2)
    grow(tree, (1, 0), (2, 0), (3, 0))
    assert [header.at_s for header in tree.settle()] == [1]
    tree.overtake(Found(4.0, 7), 2)
    tree.overtake(Found(5.0, 7), 0)
    tree.overtake(Found(6.0, 7), 0)
    assert [(h.number, h.at_s, h.maker) for h in tree.settle()] == [(2, 2.0, -1), (3, 3.0, -1), (4, 4.0, 7)]
    assert (tree.made - tree.head.number, tree.reorganisations) == (2, 1)


@settings(max_examples=50, deadline=None)
@given(
    st.lists(st.tuples(st.floats(0, 5), st.integers(0, 3), st.integers(0, 9)), max_size=60),
    st.integers(0, 4),
    st.floats(0, 20),
)
def test_no_fork_undoes_a_block_that_counts(found, depth, delay_s):
    """However slowly blocks travel, and whatever branches turn up."""
    tree, at_s, chain = Tree(delay_s, depth), 0.0, []
    for wait_s, maker, undone in found:
        at_s += wait_s
        if undone <= depth:
            tree.overtake(Found(at_s, maker), undone)
        else:
            tree.place(Found(at_s, maker))
        chain += tree.settle()
        assert len(chain) == max(0, tree.head.number - depth)
    assert all(after.parent is before for before, after in pairwise(chain))


@pytest.mark.parametrize("miners", [2, 50])
def test_blocks_go_stale_as_often_as_two_are_found_within_a_propagation(miners):
    source, tree, count = Poisson(10.0, propagation_s=1.0, miners=miners), Tree(1.0, 4), 8_000
    found = source.found(Rng(3).stream("blocks"))
    for _ in range(count):
        tree.place(next(found))
        tree.settle()
    # The chain grows by 1 in T + delay (1 - 1/miners), to first order in delay / T.
    expected = 1 - 1 / (1 + 0.1 * (1 - 1 / miners))
    assert 1 - tree.head.number / count == pytest.approx(expected, rel=0.2)  # 5 standard errors


# ---- execution


calls = st.lists(
    st.tuples(
        st.integers(0, 3),
        st.booleans(),
        st.sampled_from(["fund", "withdraw"]),
        st.sampled_from([1, RICH // 2, 2 * RICH]),
        st.integers(0, 3 * GWEI),
        st.floats(0, 7),
    ),
    max_size=12,
)


@settings(max_examples=50, deadline=None)
@given(calls, st.integers(1, 4))
def test_a_block_is_executed_later_with_what_its_maker_had(sent, depth):
    """Also if calls have been replaced since by others that pay more."""
    at_once, later = ChainStage(), ChainStage(reorgs=((1e9, depth),))
    nonces = dict.fromkeys(range(4), 0)
    for who, replaces, function, amount, tip, at_s in sent:
        nonces[who] += not (replaces and nonces[who])
        contract, value = ("treasury", amount) if function == "fund" else ("ledger", 0)
        for stage in (at_once, later):
            call = Call(stage.keys[who].address, contract, function, (), value)
            stage.send(stage.make(who, nonces[who] - 1, call=call, priority_fee_wei=tip), at_s)
    at_once.run(10.5)
    later.run(10.5 + 2.0 * depth)
    assert [block.hash for block in later.chain.blocks] == [block.hash for block in at_once.chain.blocks]


def test_a_call_in_an_abandoned_block_is_executed_later_and_heard_of_once():
    stage, heard = ChainStage(reorgs=((7.0, 2),)), []
    take = stage.clients[0]._receive
    stage.inboxes[0].listen("BLOCK:chain", lambda *told: (heard.append((stage.env.now, told[0])), take(*told)))
    stage.send(stage.make(0, 0), at_s=1.0)
    stage.send(stage.make(1, 0), at_s=5.0)
    assert stage.run(12.5) == [[(0, 0)], [], [], [(1, 0)]]  # it was in the third
    assert heard == [(pytest.approx(6.15), 1), (pytest.approx(12.15), 4)]
    assert (stage.chain.stale, stage.chain.tree.reorganisations) == (2, 1)


@pytest.mark.parametrize("finality", [0, 1, 3])
def test_peers_hear_of_a_block_when_so_many_lie_on_it(finality):
    stage = ChainStage(finality_blocks=finality)
    stage.send(stage.make(0, 0), at_s=1.0)
    stage.run(2.1 + 2.0 * finality)
    assert stage.clients[2].head == 0
    stage.run(2.2 + 2.0 * finality)
    assert stage.clients[2].head == 1


# ---- whole runs


TEXT = """
name: forks
protocol: {steps: 6}
peers: {count: 6}
topology: {name: complete}
beacon: {group: ideal, epoch_outputs: 16}
contracts: {register_s: 90, deal_s: 60, commit_s: 90, reveal_s: 90, recover_s: 90, vote_s: 90}
learning: {model: {name: logistic}, evaluate_every: 5}
adversaries: [{name: sign_flip, count: 1, start_step: 1}]
output: {trace: full}
"""
FORKS = "[{at_s: 3, depth: 1}, {at_s: 150, depth: 3}, {at_s: 154, depth: 2}, {at_s: 161, depth: 3}]"


@cache
def live(*changes):
    world = build(loads(TEXT, "forks", changes).scenario)
    return world, world.run()


def test_a_run_with_forks_ends_in_the_model_of_the_run_without():
    """Attack: make a fork after which peers end the wrong phase for ever."""
    world, result = live(f"chain.reorgs={FORKS}")
    _, plain = live()
    assert result.completed
    assert result.summary["distinct_models"] == 1
    assert np.array_equal(result.params, plain.params)
    assert [(r["peer"], r["kind"]) for r in result.removals] == [(r["peer"], r["kind"]) for r in plain.removals]
    assert result.removals
    check_conservation(world.chain.job)
    assert (result.summary["reorganisations"], result.summary["stale_blocks"]) == (4, 9)


def test_secrets_stay_closed_until_no_fork_can_undo_their_lock():
    world, result = live(f"chain.reorgs={FORKS}")
    locked, opened = {}, 0
    for block in world.chain.blocks:
        for event in block.events:
            if event.name == "Locked":
                locked[event.fields["output"]] = block.number
            elif event.name == "Revealed":
                assert block.number > locked[event.fields["output"]] + 3
                opened += 1
    assert opened >= result.summary["steps"] * len(world.honest)
