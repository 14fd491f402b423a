"""The two flagship scenarios show what the manual says of them."""

import pytest

import simdfl
from simdfl.scenario import load
from simdfl.scenario.inert_keys import inert_notices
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
    ("name", "changes", "noticed"),
    [
        (
            "byzantine_30pct",
            ["learning.privacy.data=private", "protocol.validators=0"],
            "protocol.rollback_steps",
        ),
        ("byzantine_30pct", ["protocol.arithmetic.name=tolerant"], "protocol.checks"),
        ("byzantine_30pct", ["protocol.name=btard"], "protocol.checks"),
        ("open_training", ["learning.compression.name=top_k"], "protocol.checks"),
        ("open_training", ["contracts.commit_s=100"], "contracts.commit_s"),
    ],
)
def test_a_change_that_leaves_one_of_their_keys_without_effect_gets_a_notice(name, changes, noticed):
    notices = build(load(name, changes).scenario).notices
    assert noticed in {key for notice in notices for key in (notice.key or "").split()}


@pytest.mark.extended
@pytest.mark.parametrize("name", ["byzantine_30pct", "open_training"])
def test_as_shipped_they_have_no_key_without_effect(name):
    assert not inert_notices(load(name).scenario)
