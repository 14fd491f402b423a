"""What a run shows of its recipe, the checks of its rates, and the clipping and batches of local steps."""

import re
from pathlib import Path

import numpy as np
import pytest
import yaml

import simdfl
from simdfl.cli import main
from simdfl.errors import UserError
from simdfl.learning.sampling import Batching
from simdfl.notices import RECIPE_CHECKS
from simdfl.results.text.data_sheet import recipe_sheet
from simdfl.scenario import load
from simdfl.scenario.from_python import load_given
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.rates import unusable_rates
from simdfl.scenario.sweeps.points import load_plan
from simdfl.simulation.analysis.data_overview import overview_of
from simdfl.simulation.assembly.recipe import early_ends
from simdfl.simulation.build import build
from simdfl.studies.matrix import all_cells

OUTER, LOCAL = "learning.optimiser", "learning.local_steps.optimiser"
ADAPTIVE = ("fedadam", "fedyogi", "fedadagrad", "adam", "optax:yogi", "optax:adan", "optax:amsgrad", "optax:lamb")


def scenario_of(base, changes):
    return load_given(base, changes, None, ()).scenario


def doubts(scenario):
    notices = [*unusable_rates(scenario), *early_ends(scenario)]
    return [(notice.code, notice.key) for notice in notices]


@pytest.mark.parametrize(
    ("key", "optimiser", "is_usable"),
    [
        *[(OUTER, {"name": name, "learning_rate": 1}, False) for name in ADAPTIVE],
        *[(OUTER, {"name": name}, True) for name in ADAPTIVE],
        (OUTER, {"name": "fedadam", "learning_rate": 0.1}, True),
        (OUTER, {"learning_rate": 0.05}, False),
        (OUTER, {"name": "momentum", "learning_rate": 0.4}, True),
        (OUTER, {"learning_rate": 0.1, "schedule": {"name": "table", "params": {"factors": [10] * 60}}}, True),
        (LOCAL, {"name": "adam"}, False),
        (LOCAL, {"name": "adam", "learning_rate": 0.01}, True),
    ],
)
def test_a_rate_must_suit_its_optimiser_and_its_role(key, optimiser, is_usable):
    expected = [] if is_usable else [("unusable_rate", f"{key}.learning_rate")]
    assert doubts(scenario_of("fedavg", {key: optimiser})) == expected


@pytest.mark.parametrize("key", [OUTER, LOCAL])
@pytest.mark.parametrize(
    ("schedule", "ends_early"),
    [
        ({"name": "step", "params": {"every": 7}}, True),
        ({"name": "step", "params": {"every": 1, "factor": 0.9}}, True),
        ({"name": "cosine", "params": {"steps": 30}}, True),
        (lambda step, initial: initial * 0.7**step, True),
        ({"name": "milestones", "params": {"at": [6, 12]}}, True),
        ({"name": "milestones", "params": {"at": [30]}}, True),
        ({"name": "milestones", "params": {"at": [30], "factor": 0.5}}, False),
        ({"name": "milestones", "params": {"at": [100]}}, False),
        ({"name": "milestones", "params": {"at": [100, 200]}}, False),
        ({"name": "cosine"}, False),
        (lambda step, initial: initial / (step + 1), False),
    ],
)
def test_a_schedule_that_ends_learning_early_gets_a_notice(key, schedule, ends_early):
    scenario = scenario_of("fedavg", {f"{key}.schedule": schedule, "protocol.steps": 300})
    assert doubts(scenario) == [("schedule_ends_early", f"{key}.schedule")] * ends_early


@pytest.mark.extended
def test_no_shipped_scenario_and_no_scenario_of_the_manual_has_a_doubtful_rate():
    loaded = [load_given(file.stem, {}, None, None) for file in SHIPPED.glob("*.yaml")]
    for page in (Path(simdfl.__file__).parents[1] / "docs").rglob("*.md"):
        for block in re.findall(r"```yaml\n(.*?)```", page.read_text("utf-8"), flags=re.S):
            learning = (tree if isinstance(tree := yaml.safe_load(block), dict) else {}).get("learning", {})
            recipe = {key: learning[key] for key in ("optimiser", "local_steps") if key in learning}
            if recipe and "torch" not in block:
                loaded.append(load_given({"learning": recipe}, {}, None, ()))
    scenarios = [scenario for one in loaded for scenario in (one.scenario, *one.baselines.values())]
    assert len(scenarios) > 60
    assert {scenario.name: doubts(scenario) for scenario in scenarios if doubts(scenario)} == {}


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(file.stem for file in (SHIPPED / "sweeps").glob("*.yaml")))
def test_no_shipped_sweep_has_a_doubtful_rate(name):
    assert not [doubt for run in load_plan(name).runs for doubt in doubts(run.scenario)]


@pytest.mark.slow
def test_no_setting_of_the_matrix_has_an_unusable_rate_or_schedule():
    keys = ("learning", "protocol.name", "protocol.steps")
    recipes = {tuple(change for change in cell.overrides if change.startswith(keys)) for cell in all_cells()}
    assert len(recipes) > 5
    codes = {code for changes in recipes for code, _ in doubts(load("matrix", changes).scenario)}
    assert not codes


def test_the_recipe_has_roles_rates_epochs_and_moments():
    local = {"name": "momentum", "schedule": {"name": "step", "params": {"every": 25, "factor": 0.5}}}
    changes = {LOCAL: local, "learning.local_steps": {"count": None, "epochs": 2}}
    for moments, words in [("auto", "keep their moments"), ("reset", "without moments")]:
        world = build(scenario_of("fedavg", changes | {"learning.local_steps.moments": moments}))
        sheet = recipe_sheet(overview_of(world, is_private=True).withheld().figures)
        assert [(row[0], *row[2:]) for row in sheet.rows] == [
            ("each peer", "momentum", "0.1", "0.025"),
            ("server", "sgd", "1", "1"),
        ]
        assert "covers 24 epochs" in sheet.note  # 60 rounds, a fifth of the clients, two epochs
        assert words in sheet.note
    assert recipe_sheet({"samples": {}}) is None


@pytest.mark.extended
def test_a_run_prints_its_recipe_and_one_notice_on_a_rate():
    changes = {
        "protocol": {"name": "fedbuff", "steps": 2, "params": {"buffer_size": 3}},
        OUTER: {"name": "fedadam", "learning_rate": 1},
    }
    run = simdfl.simulate("fedavg", changes | {"learning.model": "logistic"}, baselines=False)
    assert "With 3 updates in each of 2 steps" in " ".join(repr(run).split())
    assert [notice.code for notice in run.notices if notice.code in RECIPE_CHECKS] == ["unusable_rate"]


@pytest.mark.extended
def test_show_prints_the_recipe_and_each_doubt_once(capsys):
    changes = [
        "--set",
        f"{OUTER}={{name: fedadam, learning_rate: 1}}",
        "--set",
        f"{LOCAL}.schedule={{name: step, params: {{every: 2}}}}",
    ]
    main(["run", "fedavg", "--show", "--no-baselines", *changes])
    printed = capsys.readouterr().err
    assert "covers 25 epochs" in " ".join(printed.split())
    assert (printed.count(f"note: {OUTER}.learning_rate"), printed.count(f"note: {LOCAL}.schedule")) == (1, 1)


def test_a_pass_drops_the_end_of_its_own_shuffle():
    whole, dropping = Batching(4, 2, True), Batching(4, 2, True, True)
    assert dropping.sizes(10).tolist() == [4] * dropping.steps(10) == [4] * 4
    assert dropping.records(10) == 16
    assert (
        dropping.indices(b"seed", 10).tolist() == np.delete(whole.indices(b"seed", 10), [8, 9, 18, 19]).tolist()
    )


def test_a_dropped_batch_takes_no_time():
    changes = {"learning.local_steps": {"count": None, "epochs": 1, "drop_last": True}}
    engine = build(scenario_of("fedavg", changes)).training.engine
    peers = [peer for peer in range(50) if engine.samples_of(peer) >= 10]
    of_a_batch = [engine.flops_of(peer) / (engine.samples_of(peer) // 10) for peer in peers]
    assert of_a_batch == pytest.approx([10 * engine.model.flops_per_sample] * len(peers))


@pytest.mark.extended
@pytest.mark.parametrize(
    "changes",
    [
        {},  # sampled clients, whose rounds are fused unless they clip
        {"protocol.arithmetic": "portable"},
        {"learning.local_steps": {"count": None, "epochs": 1}, "learning.batch_size": "full"},
        {"learning.privacy": {"data": "private", "dp": {"unit": "sample", "noise_multiplier": 1.0}}},
    ],
)
def test_a_clipped_step_has_the_length_of_rate_times_norm(changes):
    base = {"peers.count": 2, "protocol": {"name": "parameter_server", "steps": 1, "participation": 0.5}}
    base["learning"] = {"model": "logistic", "optimiser": {"name": "sgd", "learning_rate": 1.0}}
    base["learning.local_steps"] = {"count": 1, "clip": 0.1, "optimiser": {"name": "sgd", "learning_rate": 0.5}}
    begun = build(scenario_of(base, changes)).training.genesis.params
    reached = np.concatenate([one.ravel() for one in simdfl.simulate(base, changes).weights.values()])
    assert np.linalg.norm(reached - begun) == pytest.approx(0.05, rel=1e-4)


@pytest.mark.parametrize(
    "key", ["max_grad_norm", "learning.clip_grad_norm", "learning.local_steps.clip_norm", "learning.clip", "clip"]
)
def test_asking_to_clip_is_not_answered_with_noise(key):
    with pytest.raises(UserError, match=r"local_steps\.clip") as raised:
        simdfl.simulate("fedavg", {key: 10, "protocol.steps": 1}, baselines=False)
    assert "noise_multiplier" not in str(raised.value)
