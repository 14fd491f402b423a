"""The roles, names and rates that optimisers get where a scenario leaves them open."""

import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.scenario import loads
from simdfl.scenario.from_python import load_given, plan_given
from simdfl.scenario.load import published
from simdfl.scenario.rates import optimisers_of, unusable_rates

OUTER, LOCAL = "learning.optimiser", "learning.local_steps.optimiser"
ROUNDS = {"learning.local_steps.count": 5}
AVERAGE, USUAL_LOCAL = ("sgd", 1), ("momentum", 0.05)
NESTEROV = {"name": "momentum", "params": {"nesterov": True}}


def loaded(base, changes=None):
    return load_given({"protocol.name": "parameter_server"} | base, changes or {}, None, None)


def recipe(scenario):
    return [(one.name, one.learning_rate) for one in optimisers_of(scenario).values()]


@pytest.mark.parametrize(
    ("stated", "expected"),
    [
        ({}, [("momentum", 0.1)]),
        ({OUTER: "adam"}, [("adam", 0.01)]),
        ({OUTER: "adam", "learning.model": "resnet18"}, [("adam", 0.001)]),
        ({OUTER: "optax:lion"}, [("optax:lion", 0.0003)]),
        ({OUTER: "adam_tools:plain"}, [("adam_tools:plain", 0.1)]),
        (ROUNDS, [USUAL_LOCAL, AVERAGE]),
        (ROUNDS | {"learning.model": "transformer"}, [("adamw", 0.001), AVERAGE]),
        (ROUNDS | {LOCAL: "sgd"}, [("sgd", 0.1), AVERAGE]),
        (ROUNDS | {LOCAL: "sgd", OUTER: "adam"}, [("sgd", 0.1), ("adam", 0.01)]),
        (ROUNDS | {LOCAL: "sgd", OUTER: "momentum"}, [("sgd", 0.1), ("momentum", 0.3)]),
        (
            ROUNDS | {LOCAL: "sgd", OUTER: {"name": "sgd", "params": {"momentum": 0.9}}},
            [("sgd", 0.1), ("sgd", 0.3)],
        ),
        (ROUNDS | {LOCAL: "sgd", OUTER: {"learning_rate": 0.5}}, [("sgd", 0.1), ("sgd", 0.5)]),
        # A lone optimiser trains the local steps,
        (ROUNDS | {OUTER: "sgd"}, [("sgd", 0.1), AVERAGE]),
        (ROUNDS | {OUTER: {"name": "adam", "learning_rate": 0.02}}, [("adam", 0.02), AVERAGE]),
        (ROUNDS | {OUTER: {"learning_rate": 0.02}}, [("momentum", 0.02), AVERAGE]),
        (ROUNDS | {OUTER: {"name": "optax:adadelta", "learning_rate": 1}}, [("optax:adadelta", 1), AVERAGE]),
        # unless it is a server's.
        (ROUNDS | {OUTER: {"name": "sgd", "learning_rate": 1}}, [USUAL_LOCAL, AVERAGE]),
        (ROUNDS | {OUTER: {"name": "sgd", "learning_rate": 0}}, [USUAL_LOCAL, ("sgd", 0)]),
        (ROUNDS | {OUTER: "fedyogi"}, [USUAL_LOCAL, ("fedyogi", 0.03)]),
        (ROUNDS | {OUTER: NESTEROV}, [("adamw", 0.01), ("momentum", 0.7)]),
        (ROUNDS | {OUTER: {"learning_rate": 0.4, "params": {"beta": 0.5}}}, [("adamw", 0.01), ("momentum", 0.4)]),
    ],
)
def test_what_is_left_open_suits_the_optimiser_and_its_role(stated, expected):
    scenario = loaded(stated).scenario
    assert recipe(scenario) == expected
    assert not list(unusable_rates(scenario))


def test_a_lone_optimiser_takes_its_parameters_and_its_schedule_along():
    lone = {"name": "sgd", "params": {"momentum": 0.5}, "schedule": lambda step, initial: initial / (step + 1)}
    local, outer = optimisers_of(loaded(ROUNDS | {OUTER: lone, "protocol.steps": 2}).scenario).values()
    assert (local.params, local.schedule.params) == ({"momentum": 0.5}, {"factors": [1, 0.5]})
    assert (outer.params, outer.schedule.name) == ({}, "constant")


def test_a_mistake_in_a_lone_optimiser_has_its_line():
    with pytest.raises(UserError, match=r"x\.yaml:6 "):
        loads(
            "name: x\nlearning:\n  local_steps: {count: 2}\n  optimiser:\n    name: sgd\n    params: 3", "x.yaml"
        )


@pytest.mark.parametrize(
    ("own", "changed", "expected"), [(1, 0.1, [USUAL_LOCAL, ("sgd", 0.1)]), (0.1, 0.5, [("sgd", 0.5), AVERAGE])]
)
def test_a_changed_rate_keeps_the_optimisers_role(own, changed, expected):
    text = f"name: x\nlearning: {{local_steps: 5, optimiser: {{name: sgd, learning_rate: {own}}}}}"
    assert recipe(loads(text, overrides=[f"{OUTER}.learning_rate={changed}"]).scenario) == expected


def swept(stated, vary):
    base = {"name": "x", "protocol.name": "parameter_server", "baselines": {"small": {"peers.count": 4}}}
    return plan_given(base | ROUNDS | stated, {"name": "s", "grid": vary, "twins": ["small"]})


@pytest.mark.parametrize(
    ("stated", "key"),
    [({}, LOCAL), ({OUTER: "sgd"}, LOCAL), ({OUTER: {"name": "sgd", "learning_rate": 1}}, OUTER)],
)
def test_a_sweep_over_the_rate_varies_one_optimiser_in_all_its_runs(stated, key):
    runs = [
        run for run in swept(stated, {f"{OUTER}.learning_rate": [0.1, 0.5]}).runs if run.run in ("main", "small")
    ]
    assert [optimisers_of(run.scenario)[key].learning_rate for run in runs] == [0.1, 0.1, 0.5, 0.5]


def test_a_grid_of_names_and_rates_is_refused_where_the_role_would_change():
    names = {f"{OUTER}.name": ["sgd", "momentum"]}
    assert swept({}, names | {f"{OUTER}.learning_rate": [0.01, 0.1]}).runs
    with pytest.raises(UserError, match="would be the server's"):
        swept({}, names | {f"{OUTER}.learning_rate": [0.1, 0.5]})
    both = ROUNDS | {f"{OUTER}.name": "sgd", f"{OUTER}.learning_rate": 1}
    assert recipe(loaded({}, both).scenario) == [USUAL_LOCAL, AVERAGE]


def test_defaults_follow_changes_and_baselines():
    base = {OUTER: "sgd", "baselines": {"adaptive": {f"{OUTER}.name": "adam"}, "rounds": ROUNDS}}
    assert recipe(loaded(base, {f"{OUTER}.name": "adamw"}).scenario) == [("adamw", 0.01)]
    baselines = loaded(base).baselines
    assert recipe(baselines["adaptive"]) == [("adam", 0.01)]
    assert recipe(baselines["rounds"]) == [("sgd", 0.1), AVERAGE]


@pytest.mark.parametrize("main", [{}, ROUNDS, ROUNDS | {OUTER: "sgd"}])
def test_a_stored_scenario_gives_the_same_baselines(main):
    changes = {"a": {f"{OUTER}.name": "adam"}, "b": {"learning.local_steps": None}, "c": ROUNDS}
    first = loaded(main | {"baselines": changes})
    again = loads(published(first.scenario, first.derived))
    for name, baseline in first.baselines.items():
        assert again.baselines[name].learning == baseline.learning


@pytest.mark.extended
@pytest.mark.parametrize("protocol", ["parameter_server", "gossip_sgd"])
def test_five_local_steps_learn_more_than_one_gradient(protocol):
    def run(changes):
        return simdfl.simulate({"peers.count": 6, "protocol": {"name": protocol, "steps": 20}}, changes)

    rounds = run(ROUNDS)
    assert rounds.figures["accuracy"] > max(0.91, run({}).figures["accuracy"])
    assert not [notice for notice in rounds.notices if notice.key.startswith("learning")]
