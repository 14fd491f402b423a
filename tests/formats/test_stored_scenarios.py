"""The ``scenario.yaml`` of every stored run loads again, with its old keys translated."""

from pathlib import Path

import numpy as np
import pytest
import yaml

import simdfl
from simdfl.auditing.published import open_published
from simdfl.formats import old_keys
from simdfl.formats.manifests import upgraded
from simdfl.formats.revisions import SPARE_STEPS
from simdfl.formats.rules import Rules
from simdfl.learning.datasets import load_dataset
from simdfl.rng import Rng
from simdfl.scenario import load, loads, show
from simdfl.scenario.from_python import plan_given
from simdfl.scenario.manifest_settings import FORMAT
from simdfl.simulation import build

RELEASES = Path(__file__).parents[1] / "releases"
FIRST = RELEASES / "42a25db/run/scenario.yaml"
LAST = RELEASES / "f224f92b/bare/scenario.yaml"


def stored_with(changes, file=FIRST):
    """Load a stored scenario as if its release had written it with other values."""
    settings = yaml.safe_load(file.read_text())
    for key, value in changes.items():
        *above, last = key.split(".")
        section = settings
        for name in above:
            section = section[name]
        section[last] = value
    return loads(yaml.safe_dump(settings))


@pytest.mark.parametrize("file", sorted(RELEASES.glob("*/*/scenario.yaml")), ids=lambda file: file.parts[-3])
def test_a_stored_scenario_loads_and_takes_no_default_of_today(file):
    scenario = load(file).scenario
    stated = scenario.model_dump(exclude_unset=True)
    assert stated == scenario.model_dump()


@pytest.mark.extended
def test_with_its_draws_the_scenario_of_release_0_9_gives_its_weights_again(monkeypatch):
    stored = open_published(LAST.parent)
    monkeypatch.setattr("simdfl.simulation.setups.verified.manifest.name_run", lambda *_: stored.terms.run)
    assert build(load(LAST).scenario).run().params.tolist() == np.load(LAST.parent / "model.npy").tolist()


@pytest.mark.parametrize(
    "key", ["contracts.jury_size=0", "learning.privacy.alpha=0.1", "network.slow_start=true"]
)
def test_any_other_scenario_refuses_an_old_key(key):
    with pytest.raises(simdfl.UserError, match=key.partition("=")[0].rpartition(".")[2]):
        load("quick", [key])


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"learning.lanes": 4}, "learning.model.params.lanes=4"),
        ({"learning.model.params.name": "mine"}, "seed=1"),
        ({"output.messages": False}, "output.audit=false"),
        (
            {"learning.privacy.partition": "dirichlet"},
            "learning.partition={name: dirichlet, params: {min_samples: 0}}",
        ),
        (
            {"learning.privacy.partition": "dirichlet", "learning.privacy.alpha": 2},
            "learning.partition={name: dirichlet, params: {alpha: 2, min_samples: 0}}",
        ),
        (
            {"learning.privacy.partition": "dirichlet", "learning.partition": {"name": "iid"}},
            "learning.partition=iid",
        ),
        ({"learning.privacy.alpha": 2}, "seed=1"),
        ({"adversaries": [{"name": "bribed_juror", "count": 1}]}, "adversaries=[{name: bribed_judge, count: 1}]"),
    ],
)
def test_a_new_name_for_the_same_thing_gives_the_same_scenario(old, new):
    base = yaml.safe_load(show(load(FIRST).scenario))
    assert (stored_with(old).scenario, stored_with(old).notices) == (
        loads(yaml.safe_dump(base), overrides=[new]).scenario,
        (),
    )


def test_slow_start_names_the_transport():
    loaded = [stored_with({"network.slow_start": value}).scenario for value in (True, False)]
    assert [scenario.network.transport for scenario in loaded] == ["tcp", "ideal"]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"contracts.jury_size": 3}, {}),
        ({"protocol.anchoring.policy": "dispute"}, {"protocol.anchoring.policy": "epoch"}),
        ({"chain.source": {"name": "bft", "params": {"validators": 4}}}, {"chain.source": {"name": "slots"}}),
        (
            {"network.loss": 0.1, "network.bursts": {"every_s": 9, "for_s": 1, "loss": 0.5}},
            {"network.loss": 0.145},
        ),
        ({"network.bursts": 5}, {}),
        (
            {"network.churn": {"share": 0.2, "session_s": 10, "absence_s": 7, "after_s": 8}},
            {
                "faults": [
                    {
                        "name": "churn",
                        "fraction": 0.2,
                        "start_step": 5,
                        "period": 3,
                        "params": {"return_after_s": 7},
                    }
                ]
            },
        ),
    ],
)
def test_a_replaced_mechanism_gives_its_replacement_and_a_notice(old, new):
    loaded = stored_with(old)
    assert loaded.scenario == stored_with(new).scenario
    [notice] = loaded.notices
    assert list(old)[-1] in notice


def test_every_old_value_has_a_successor_that_loads():
    for key, values in old_keys.VALUES.items():
        sections = {"chain.source": {"name": "slots"}} if key.startswith("chain.source") else {}
        for value, old in values.items():
            assert (
                stored_with(sections | {key: value}).digest == stored_with(sections | {key: old.successor}).digest
            )


def test_a_text_is_still_found_in_the_folder_that_the_scenario_names(tmp_path):
    digests = set()
    for folder, words in (("one", "to be or not " * 400), ("two", "that is the question " * 400)):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "play.txt").write_text(words)
        dataset = {"name": "text", "folder": str(tmp_path / folder), "params": {"file": "play.txt"}}
        config = stored_with({"learning.dataset": dataset}).scenario.learning.dataset
        digests.add(load_dataset(config.name, config.params, Rng(1).stream("dataset")).merkle_root())
    assert len(digests) == 2


@pytest.mark.parametrize(
    "changes", [{"protocol.anchoring.policy": "dispute"}, {"protocol": {"anchoring.policy": "dispute"}}]
)
def test_a_baseline_is_translated_and_named(changes):
    loaded = stored_with({"baselines": {"old": changes}})
    assert loaded.scenario.protocol.anchoring.policy == "step"
    assert loaded.baselines["old"].protocol.anchoring.policy == "epoch"
    assert "baseline old" in loaded.notices[0]


def test_a_baseline_keeps_its_own_concentration_for_every_seed_of_a_sweep():
    plan = plan_given(RELEASES / "f224f92b/private/scenario.yaml", {"name": "s", "seeds": 2, "twins": ["even"]})
    assert [run.scenario.learning.partition.params["alpha"] for run in plan.runs] == [2, 100, 2, 100]


@pytest.mark.parametrize(
    ("changes", "params"),
    [
        ({"learning.privacy.alpha": 0.5}, {"alpha": 0.5, "min_samples": 0}),
        ({"learning": {"privacy": {"partition": "iid"}}}, None),
    ],
)
def test_a_baseline_can_return_to_the_defaults_of_the_older_partition(changes, params):
    loaded = stored_with({"baselines": {"usual": changes}}, RELEASES / "f224f92b/private/scenario.yaml")
    assert getattr(loaded.baselines["usual"].learning.partition, "params", None) == params


def test_deadlines_of_the_first_protocol_grow_to_what_this_one_needs():
    with pytest.raises(simdfl.UserError, match="at least"):
        build(stored_with({"contracts.commit_s": 5}, LAST).scenario)
    world = build(stored_with({"contracts.commit_s": 5}).scenario)
    assert world.job.terms.commit_s > 5
    assert any("contracts.commit_s" in notice for notice in world.notices)


def test_reset_is_the_default_only_in_a_file_from_before_the_key_proximal():
    rounds = {"count": 2, "stretches": 1, "moments": "reset"}
    read = [stored_with({"learning.local_steps": rounds | more}, LAST) for more in ({}, {"proximal": 0.0})]
    assert [one.scenario.learning.local_steps.moments for one in read] == ["auto", "reset"]
    assert [len(one.notices) for one in read] == [1, 0]


@pytest.mark.parametrize(("params", "least"), [({}, 0), ({"min_samples": 1}, 0), ({"min_samples": 2}, 2)])
def test_a_dirichlet_partition_of_an_earlier_revision_fills_empty_shares(params, least):
    def learning():
        return {"partition": {"name": "dirichlet", "params": dict(params)}}

    stored = stored_with({"learning.partition": learning()["partition"]}, LAST)
    assert stored.scenario.learning.partition.params["min_samples"] == least
    Rules(SPARE_STEPS).add_parameters(exported := learning(), {})
    assert exported["partition"]["params"]["min_samples"] == least
    for version, expected in ((SPARE_STEPS, {"min_samples": least}), (simdfl.REVISION, params)):
        configuration = {"protocol": {}, "learning": learning()}
        manifest = {"format": FORMAT, "version": version, "configuration": configuration}
        assert upgraded(manifest)["configuration"]["learning"]["partition"]["params"] == expected


def test_former_defaults_that_a_run_may_refuse_are_read_as_unstated():
    dp = {"unit": "sample", "epsilon": 2.0, "delta": 1e-5}
    changes = {"protocol.name": "parameter_server", "learning.privacy.data": "private", "learning.privacy.dp": dp}
    scenario = stored_with(changes, LAST).scenario
    assert (scenario.protocol.gossip.order, scenario.learning.privacy.dp.delta) == ("auto", None)
    gossiping = stored_with({"protocol.name": "gossip_sgd"}, LAST).scenario
    assert gossiping.protocol.gossip.order == "combine_and_adapt"
