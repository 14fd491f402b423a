"""A run tells its settings in effect, what became of its updates, and whether its training went wrong."""

import json

import numpy as np
import pandas as pd
import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.execution.result_cache import ResultCache
from simdfl.execution.sweep import run_one
from simdfl.peers.tally import FATES
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build

BASE = {"peers": 10, "protocol": {"name": "parameter_server", "steps": 6}, "learning": {"model": "logistic"}}
ATTACK = {"adversaries": [{"name": "sign_flip", "peers": [8, 9]}]}
OFFLINE = {"protocol.name": "all_reduce", "peers.table": {"offline": ["0-", *[""] * 9]}}
SAMPLED = {"peers.count": 100, "protocol.rule": "trimmed_mean", "adversaries": [{"name": "ipm", "count": 10}]}
FEDAVG = {"learning.optimiser": {"name": "sgd", "learning_rate": 1}}


def crash(*peers, step=2):
    return {"faults": [{"name": "crash", "peers": list(peers), "start_step": step}]}


def world(changes):
    return build(load_given(BASE, changes, None, ()).scenario)


def run(changes):
    return world(changes).run()


def counts(row):
    return tuple(row[name] for name in FATES)


def says(result, words):
    return any(words in notice for notice in result.summary["notices"])


@pytest.mark.parametrize("protocol", ["parameter_server", "all_reduce", "gossip_sgd"])
def test_updates_of_crashed_peers_and_those_that_are_not_finite_are_skipped(protocol):
    result = run(
        {"protocol.name": protocol, "topology": "complete", "adversaries": [{"name": "inf", "peers": [5]}]}
        | crash(0)
    )
    assert counts(result.peers[0]) == (2, 0, 4)
    assert counts(result.peers[1]) == (6, 0, 0)
    assert counts(result.steps[-1]) == (8, 0, 2)
    assert not says(result, "updates_late")
    assert not says(result, "partition")


@pytest.mark.parametrize("protocol", ["verified", "btard"])
def test_validators_owe_no_update(protocol):
    result = run({"protocol.name": protocol, "beacon.group": "ideal"} | crash(0, step=5))
    own = sum(row["gradients_computed"] - row["validations"] for row in result.peers)
    assert counts(result.summary)[:2] == (own, 0)
    assert result.summary["updates_skipped"] == result.peers[0]["updates_skipped"] == 1


def test_updates_that_miss_the_deadline_are_counted_by_peer():
    slow = {"peers.table": {"speed": [*[1] * 8, 0.0002, 0.0002]}, "learning.nominal_parameters": "25M"}
    result = run(slow | {"contracts.reveal_s": 120})
    assert [row["updates_late"] for row in result.peers] == [*[0] * 8, 6, 6]
    assert says(result, "12 updates")


def test_the_model_is_that_of_most_peers_also_for_a_callback():
    made, seen = world(OFFLINE | {"learning.evaluate_every": 1}), []
    made.observer.on_evaluation = lambda row: seen.append(row["loss"])
    result = made.run()
    crashed = run({"protocol.name": "all_reduce", "learning.evaluate_every": 1} | crash(0, step=0))
    np.testing.assert_array_equal(result.params, crashed.params)
    assert seen == [row["loss"] for row in result.steps] == [row["loss"] for row in crashed.steps]
    assert counts(result.summary) == (54, 6, 0)
    assert says(result, "9 of 10")
    assert not says(crashed, "different models")


@pytest.mark.parametrize("protocol", ["parameter_server", "all_reduce", "gossip_sgd"])
def test_too_few_inputs_for_f_get_a_notice(protocol):
    krum = ATTACK | {"protocol.name": protocol, "protocol.rule": "krum", "topology": "complete"}
    assert [says(run(krum | crash(*range(count))), "f = 2") for count in (3, 4)] == [False, True]


@pytest.mark.parametrize(("share", "f"), [(0.21, 6), (0.1, 4), (0.05, 2)])
def test_f_suits_the_sample(share, f):
    assert run(SAMPLED | {"protocol.participation": share}).settings["protocol.rule.params.f"] == f


def test_a_stated_f_that_does_not_suit_the_sample_names_participation():
    with pytest.raises(UserError, match=r"protocol\.participation"):
        world(SAMPLED | {"protocol.participation": 0.1, "protocol.rule.params.f": 5})
    assert says(run(SAMPLED | {"protocol.participation": 0.5, "protocol.rule.params.f": 1}), "participation")


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({}, None),
        ({"learning.optimiser.learning_rate": 1000}, "exploded"),
        (ATTACK, "adversaries"),
        ({"learning.optimiser.learning_rate": 1e-9}, "no better"),
        ({"learning.optimiser.learning_rate": 1e-9} | ATTACK, None),
        ({"learning.local_steps": 5}, None),
        ({"learning.local_steps": 5, "learning.optimiser.learning_rate": 0.1}, None),
        ({"learning.local_steps": {"count": 5, "moments": "reset", "optimiser": "adamw"}} | FEDAVG, None),
    ],
)
def test_the_check_after_a_run(changes, words):
    assert [words in notice for notice in run(changes).summary["notices"]] == [True] * bool(words)


def test_a_low_outer_rate_beside_a_local_optimiser_is_named():
    changes = {"learning.local_steps": {"count": 5, "optimiser": "sgd"}, "learning.optimiser.learning_rate": 0.1}
    assert [notice.code for notice in run(changes).summary["notices"]] == ["unusable_rate"]


def test_settings_have_defaults_and_derived_values_and_no_idle_keys():
    rounds = {"count": 2, "optimiser": {"name": "optax:adam", "params": {"beta1": 0.5}}}
    rule = {"name": "bucketing", "params": {"size": 1}, "then": "multi_krum"}
    result = run(ATTACK | {"protocol.rule": rule, "learning.local_steps": rounds})
    expected = {
        "protocol.rule.then.params.f": 2,
        "protocol.rule.then.params.m": 6,
        "learning.optimiser.params.momentum": 0.0,
        "learning.local_steps.optimiser.params.b1": 0.5,
        "learning.local_steps.optimiser.params.b2": 0.999,
        "learning.local_steps.moments": "kept",
        "adversaries.0.params.scale": 1000,
        "contracts.reveal_s": result.summary["deadlines"]["reveal_s"],
    }
    assert {key: result.settings[key] for key in expected} == expected
    assert not [key for key in result.settings if key.startswith(("beacon", "chain", "contracts.vote"))]
    assert json.loads(json.dumps(result.settings, allow_nan=False)) == result.settings


@pytest.mark.extended
def test_settings_are_stored_and_shown(tmp_path):
    made = simdfl.simulate(
        BASE | ATTACK | {"baselines": {"open": {"protocol.rule": "mean"}}}, {"protocol.rule": "krum"}
    )
    loaded = simdfl.load(made.save(tmp_path / "run"))
    assert loaded.settings == made.settings != loaded.baselines["open"].settings
    assert "f = 2" in " ".join(repr(loaded).split())
    assert (len(loaded.notices), len(loaded.baselines["open"].notices)) == (0, 1)


@pytest.mark.parametrize(("rule", "share", "is_told"), [("FedTrimmedAvg", 0.6, False), ("median", 0.02, True)])
def test_sampled_attackers_are_measured_against_what_the_rule_tolerates(rule, share, is_told):
    result = run(SAMPLED | {"protocol.rule": rule, "protocol.participation": share, "protocol.steps": 20})
    assert says(result, "Byzantine clients") == is_told


def test_a_round_without_updates_is_skipped():
    result = run({"protocol.participation": 0.1, "protocol.steps": 12} | crash(0, 1, 2, 3, step=0))
    assert result.summary["skipped_steps"] == sum(not row["updates_used"] for row in result.steps) > 0


@pytest.mark.parametrize("until_s", [1000, 86400])
def test_a_sampled_clients_outage_neither_aborts_a_run_nor_reverses_its_clock(until_s):
    result = run({"protocol.participation": 0.5, "peers.table": {"offline": [f"0-{until_s}"] * 2 + [""] * 8}})
    assert result.completed
    assert all(np.diff([0, *(row["finished_s"] for row in result.steps), until_s]) > 0)


def test_a_client_that_crashed_while_idle_stays_away_after_a_turn():
    crashed = {"protocol.participation": 0.2, "protocol.steps": 12} | crash(1, 2, 3)
    turns = [{"peer": peer, "step": 3, "becomes": "sign_flip"} for peer in (1, 2, 3)]
    np.testing.assert_array_equal(run(crashed | {"turns": turns}).params, run(crashed).params)


def regression(rate):
    table = pd.DataFrame(Rng(1).stream("table").normal(size=(200, 3)), columns=["a", "b", "label"])
    learning = {"dataset": table.assign(label=table.a - table.b), "loss": "squared_error", "model": "mlp"}
    return {
        "learning": learning | {"optimiser": {"learning_rate": rate}, "evaluate_every": 1},
        "protocol.steps": 12,
    }


def test_a_regression_must_beat_the_mean():
    slow, sound = run(regression(1e-5)), run(regression(0.003))
    assert slow.accuracy < 0 < sound.accuracy
    assert [says(result, "guessing") for result in (slow, sound)] == [True, False]


def test_a_sweep_can_keep_a_run_whose_loss_is_not_finite():
    with ResultCache() as kept:
        done = kept.keep("run", run_one(load_given(BASE, regression(10), None, ()).scenario), {})
    assert done["outcome"] == "aborted"
    assert done["steps"][-1]["loss"] is None


def test_a_classifier_that_has_only_sunk_to_guessing_gets_a_notice():
    decay = {"name": "adamw", "learning_rate": 1e-6, "params": {"weight_decay": 5e5, "eps": 1e6}}
    result = run({"learning.optimiser": decay, "protocol.steps": 12})
    assert result.loss == pytest.approx(np.log(10), rel=1e-3)
    assert says(result, "guessing")


def test_an_update_that_the_contracts_leave_out_is_not_used():
    made = world({"protocol.name": "verified", "beacon.group": "ideal", "protocol.steps": 12} | ATTACK)
    steps, history = made.run().steps, made.chain.history
    assert history.posted != history.counted
    assert [row["updates_used"] for row in steps] == [len(included) for included in history.counted.values()]
