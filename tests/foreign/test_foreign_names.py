"""Another library's name in a scenario does what it does in that library."""

import json
import sys
from importlib.util import find_spec

import networkx as nx
import numpy as np
import optax
import pytest

import topologies
from adversaries import make_adversary, make_attack
from simdfl.aggregation import make_rule
from simdfl.aggregation.contract import RuleContext, aggregate
from simdfl.errors import UserError
from simdfl.learning.losses import make_loss
from simdfl.learning.optimisation.schedules import cosine
from simdfl.learning.partitioning.partitioners import PARTITIONS
from simdfl.learning.poison import Relabel
from simdfl.notices import collecting
from simdfl.peers.behaviour import Coalition, Turn
from simdfl.plugins.foreign import CURES, FOREIGN, PARAMETERS
from simdfl.plugins.spelling import match
from simdfl.rng import Rng
from simdfl.scenario.catalogue import KINDS_AT, names_at
from simdfl.scenario.from_python import load_given, plan_given
from simdfl.scenario.load import loads, show
from tests.foreign import cases, record
from tests.foreign.cases import ROWS, F, key

RECORDED = json.loads(record.FILE.read_text())
SERVER = {"protocol.name": "parameter_server", "peers.count": 13}


def scenario(changes):
    return load_given(SERVER, changes, None, ()).scenario


def attackers(name, **params):
    return {"adversaries": [{"name": name, "count": F, "params": params}]}


def assert_recorded(found, name, rtol=1e-4):
    np.testing.assert_allclose(found, RECORDED[name], rtol=rtol, atol=1e-5)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("library", record.LIBRARIES)
def test_the_record_is_what_the_library_gives(library):
    if library not in sys.modules and find_spec(library) is None:
        pytest.skip(f"{library} is not installed")
    for name, value in record.LIBRARIES[library]():
        assert_recorded(value, name)


@pytest.mark.parametrize(("name", "params"), cases.ATTACKS)
def test_attacks(name, params):
    [group] = scenario(attackers(name, **params)).adversaries
    for attack in (make_attack(name, **params), make_attack(group.name, **group.params)):
        assert_recorded(attack(ROWS[:-F], F, np.random.default_rng(1))[0], key(name, params))


def test_gaussian_takes_mu_and_sigma():
    noise = make_attack("Gaussian", mu=3.0, sigma=2.0)(np.zeros((2, 20_000)), 1, np.random.default_rng(1))
    assert (noise.mean(), noise.std()) == pytest.approx((3, 2), abs=0.05)


def test_label_flipping_sends_the_mean_of_the_honest_peers_flipped_gradients():
    def gradient_of(peer, poison=None):
        return ROWS[peer] * (poison == Relabel((2, 1, 0)))

    attack = make_adversary("LabelFlipping", {}, coalition=Coalition(frozenset({0}), 13, 3, Rng(1)))
    sent = attack.gradient(Turn(0, 0, range(13), range(13), gradient_of))
    np.testing.assert_allclose(sent, ROWS[1:].mean(axis=0), rtol=1e-5)


@pytest.mark.parametrize(("name", "params"), cases.AGGREGATORS + cases.PRE_AGGREGATORS + cases.STRATEGIES)
def test_aggregators_also_with_inputs_missing(name, params):
    typed = (
        cases.CONVERTED[name]
        if name in cases.CONVERTED and (name, params) in cases.AGGREGATORS
        else (name, params)
    )
    then = {"then": "Average"} if (name, params) in cases.PRE_AGGREGATORS else {}
    chosen = scenario({"protocol.rule": {"name": typed[0], "params": typed[1], **then}}).protocol.rule
    rule, results = make_rule(chosen.name, chosen.params, 13, F, chosen.then), [None]
    assert rule == make_rule(*typed, 13, F, chosen.then)
    for scale, n in cases.STEPS:
        context = RuleContext(previous=results[-1], samples=cases.samples_of(name))
        results.append(aggregate(rule, scale * ROWS, np.float32(np.arange(13) < n), context).value)
    assert_recorded(results[1:], key(name, params))


@pytest.mark.parametrize(("name", "params"), cases.PARTITIONS)
def test_partitions_are_as_skewed(name, params):
    chosen = scenario({"learning.partition": {"name": name, "params": params}}).learning.partition
    split = PARTITIONS[chosen.name]
    with collecting():
        found = cases.skew(
            lambda seed: split(cases.LABELS, cases.PEERS, np.random.default_rng(seed), **chosen.params)
        )
    assert_recorded(found, key(name, params), rtol=0.08)


def test_flowers_partitioners_keep_their_guarantees():
    def split(name, **params):
        chosen = scenario({"learning.partition": {"name": name, "params": params}}).learning.partition
        return PARTITIONS[chosen.name](cases.LABELS, cases.PEERS, np.random.default_rng(1), **chosen.params)

    for mode, fixed in (("deterministic", 2), ("first-deterministic", 1)):
        for peer, part in enumerate(split("PathologicalPartitioner", class_assignment_mode=mode)):
            assert set(cases.LABELS[part]) >= {(peer + ahead) % 5 for ahead in range(fixed)}
    with pytest.raises(UserError, match="at least 10"):
        split("DirichletPartitioner", alpha=0.001)


@pytest.mark.parametrize("name", cases.LOSSES)
def test_losses(name):
    loss = make_loss(scenario({"learning.loss": name}).learning.loss)
    assert_recorded(loss.mean(ROWS, cases.LOSSES[name]), name)


def test_cosine_schedules():
    def rates(name, params):
        chosen = scenario({"learning.optimiser.schedule": {"name": name, "params": params}}).learning.optimiser
        return list(map(cosine(0.1, **chosen.schedule.params), range(7)))

    assert_recorded(rates("CosineAnnealingLR", cases.COSINE), "CosineAnnealingLR")
    theirs = optax.cosine_decay_schedule(0.1, decay_steps=4)(np.arange(7))
    np.testing.assert_allclose(rates("cosine_decay_schedule", {"decay_steps": 4}), theirs, atol=1e-7)


@pytest.mark.parametrize(
    ("name", "params"),
    [
        *((f"{name}_graph", {}) for name in ("complete", "cycle", "star")),
        ("watts_strogatz_graph", {"k": 4, "p": 0.3}),
        ("barabasi_albert_graph", {"m": 2}),
        ("random_regular_graph", {"d": 4}),
        ("erdos_renyi_graph", {"p": 0.5}),
        ("gnp_random_graph", {"p": 0.7}),
        ("random_geometric_graph", {"radius": 0.7}),
    ],
)
def test_graphs_have_the_links_and_clustering_of_networkx(name, params):
    def measures(draw):
        return np.mean([(graph.size(), nx.transitivity(graph)) for graph in map(draw, range(100))], axis=0)

    chosen = scenario({"topology": {"name": name, "params": params}}).topology
    ours = measures(lambda seed: topologies.build(chosen.name, 13, np.random.default_rng(seed), **chosen.params))
    make = getattr(nx, name)
    theirs = measures(lambda seed: make(n=13, seed=seed, **params) if params else make(range(13)))
    np.testing.assert_allclose(ours, theirs, rtol=0.1)


def test_a_name_that_is_ours_too_keeps_our_meaning():
    assert make_rule("MultiKrum", {}, 13, F).m == 8
    assert scenario(attackers("Gaussian")) == scenario(attackers("gaussian"))


def test_stated_parameters_replace_the_foreign_defaults():
    assert make_rule("CenteredClipping", {"eps": 0.1}, 13, F) == make_rule("centered_clip", {"eps": 0.1}, 13, F)
    assert make_rule("FedTrimmedAvg", {"nb_byz": 1}, 13, F) == make_rule("trimmed_mean", {"f": 1}, 13, F)
    assert scenario(attackers("ALittleIsEnough", z=1)) == scenario(attackers("alie", z=1))
    assert scenario(attackers("sign-flipping", Scale=4)).adversaries[0].params == {"of": "mean", "scale": 4}


def test_a_scenario_is_stored_in_our_terms():
    loaded = load_given(SERVER, attackers("ALittleIsEnough", tau=2), None, ())
    assert "ALittle" not in show(loaded.scenario)
    assert loads(show(loaded.scenario)).digest == loaded.digest


def test_a_sweep_varies_foreign_names_and_parameters():
    def runs(base, key, values):
        plan = plan_given(SERVER | base, {"name": "s", "grid": {f"adversaries.0.{key}": values}})
        return [(*run.varied.values(), run.scenario.adversaries[0].params) for run in plan.runs]

    theirs = "InnerProductManipulation"
    assert runs(attackers(theirs), "name", [theirs, "ipm"]) == [(theirs, {"epsilon": 2}), ("ipm", {})]
    assert runs(attackers(theirs, epsilon=1), "params.tau", [3]) == [(3, {"epsilon": 3})]
    assert runs(attackers("ALittleIsEnough", tau=1), "params.tau", [3]) == [(3, {"z": -3, "ddof": 1})]


def test_an_optimal_attack_aims_at_the_scenarios_aggregator():
    name, params = cases.ATTACKS[-2]
    search = {key: params[key] for key in ("delta", "start", "ratio")}
    [group] = scenario(
        attackers(name, **search) | {"protocol.rule": {"name": "NNM", "then": "TrMean"}}
    ).adversaries
    sent = make_attack(group.name, **group.params)(ROWS[:-F], F, np.random.default_rng(1))
    assert_recorded(sent[0], key(name, params))


@pytest.mark.parametrize(
    ("changes", "named"),
    [
        (attackers("SignFlipping", f=3), "count"),
        (attackers("alie", tau=1), "ALittleIsEnough"),
        (attackers("ALittleIsEnough", tau=1, z=1), "keep one"),
        (attackers("ALittleIsEnough", tau="much"), "tau"),
    ],
)
def test_a_parameter_without_an_equal_is_refused_with_its_cure(changes, named):
    with pytest.raises(UserError, match=named):
        scenario(changes)


def test_the_tables_agree_with_the_catalogue():
    for names in map(names_at, KINDS_AT):
        for theirs, meaning in FOREIGN.items():
            assert meaning.name not in names or match(theirs, names) == meaning.name
        for name, offered in names.items():
            for theirs, ours in PARAMETERS.get(name, {}).items():
                assert theirs not in offered
                assert ours.partition(".")[0] in offered
            assert not any(name in some.split() and match(theirs, offered) for some, theirs, _ in CURES)
