"""The two flagship scenarios show what the manual says of them."""

import pytest

import simdfl
from simdfl.scenario import load
from simdfl.scenario.inert_keys import DERIVED_KEYS, inert_notices
from simdfl.scenario.load import show
from simdfl.simulation import build


@pytest.mark.slow
def test_checkers_remove_a_seldom_backdoor_from_a_job_that_is_worth_distributing(tmp_path):
    run = simdfl.simulate("open_training")
    assert run.figures["attack_success"] < 0.02
    assert run.baselines["attack_free"].figures["speed_up"] >= 3
    assert run.baselines["unverified"].figures["speed_up"] >= 5
    assert simdfl.audit(run.save(tmp_path / "run"), level=2, head=run.head).verdict == "clean"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("name", "changes"),
    [
        ("byzantine_30pct", ["learning.privacy.data=private", "protocol.validators=0"]),
        ("byzantine_30pct", ["protocol.arithmetic.name=tolerant"]),
        ("byzantine_30pct", ["protocol.name=btard"]),
        ("byzantine_30pct", ["learning.compression.name=top_k"]),
        ("open_training", ["contracts.absence=penalise"]),
    ],
)
def test_their_derived_keys_follow_a_change_without_a_notice(name, changes):
    notices = build(load(name, changes).scenario).notices
    assert not DERIVED_KEYS & {key for notice in notices for key in (notice.key or "").split()}


@pytest.mark.extended
def test_a_deadline_that_is_too_short_for_open_training_grows_with_a_notice():
    notices = build(load("open_training", ["contracts.commit_s=100"]).scenario).notices
    assert "contracts.commit_s" in {notice.key for notice in notices}


@pytest.mark.parametrize(
    "change",
    [
        *("protocol.checks=0", "protocol.canary_permille=50"),
        *("protocol.name=committee", "protocol.name=btard"),
    ],
)
def test_validators_return_where_checkers_cannot_replace_them_unless_the_user_wants_none(change):
    loaded = load("open_training", [change])
    assert (loaded.scenario.protocol.validators, loaded.notices) == (2, ())
    assert load("open_training", [change, "protocol.validators=0"]).scenario.protocol.validators == 0


@pytest.mark.parametrize("name", ["open_training", "contribution"])
def test_shipped_without_validators_they_stay_so(name):
    loaded = load(name)
    assert (loaded.scenario.protocol.validators, loaded.notices) == (0, ())


@pytest.mark.extended
@pytest.mark.parametrize("name", ["byzantine_30pct", "open_training"])
def test_as_shipped_they_have_no_key_without_effect(name):
    assert not inert_notices(load(name).scenario)


def test_a_shown_copy_keeps_the_validators_that_a_baseline_got(tmp_path):
    changes = [
        "baselines.sampling={protocol.checks: 0}",
        "baselines.none={protocol: {checks: 0, validators: 0}}",
    ]
    loaded = load("open_training", changes)
    (tmp_path / "copy.yaml").write_text(show(loaded.scenario))
    assert [loaded.baselines[name].protocol.validators for name in ("sampling", "none")] == [2, 0]
    assert load(tmp_path / "copy.yaml").baselines == loaded.baselines
