"""Settings that no run uses are refused: their result would look like that of a comparison."""

from __future__ import annotations

from pathlib import Path

import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.peers.behaviour import Byzantine
from simdfl.scenario import load
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.sweeps.points import load_plan
from simdfl.simulation.effects import check_effects

LIAR = "adversaries=[{name: %s, count: 1}]"
RULE = "protocol.rule.name=krum"


@pytest.mark.parametrize(
    "overrides",
    [
        (RULE,),
        ("protocol.rule.name=no_such_rule",),
        ("protocol.max_deviation=2",),
        ("protocol.name=btard", RULE),
        ("protocol.name=parameter_server", "protocol.gossip.order=adapt_then_combine"),
        ("protocol.name=all_reduce", LIAR % "bad_share"),
        ("protocol.name=all_reduce", "membership=[{leave_step: 2}]"),
    ],
)
def test_what_the_protocol_ignores_is_refused(overrides: tuple[str, ...]) -> None:
    with pytest.raises(UserError, match=r"has no effect in the protocol '\w+'; leave it out, or use \w+"):
        check_effects([load("quick", overrides).scenario])


@pytest.mark.parametrize(
    "overrides",
    [("protocol.name=all_reduce", RULE), (LIAR % "bad_share",), ("protocol.name=all_reduce", LIAR % "sign_flip")],
)
def test_what_it_uses_is_not(overrides: tuple[str, ...]) -> None:
    check_effects([load("quick", overrides).scenario])


class OfSumsAndCourt(Byzantine):
    def sends_aggregate(self, *arguments):
        return False

    def sends_vote(self, *arguments):
        return False


def test_an_attack_that_no_protocol_knows_as_it_is_gets_only_the_key_as_its_cure() -> None:
    with pytest.raises(UserError, match=r"leave it out, or use protocol\.exchange: partitioned$"):
        check_effects([load("quick", [LIAR % f"'{__name__}:OfSumsAndCourt'"]).scenario])


def test_runs_and_studies_are_refused_before_they_begin() -> None:
    with pytest.raises(UserError, match="has no effect"):
        simdfl.simulate("quick", {"protocol.rule.name": "krum"})
    with pytest.raises(UserError, match="has no effect"):
        simdfl.vary("quick", {"protocol.rule.name": ["mean", "krum"]})


def test_a_comparison_may_set_what_one_of_its_protocols_ignores() -> None:
    check_effects(load("quick", [f"protocol.name={name}", RULE]).scenario for name in ("verified", "all_reduce"))


@pytest.mark.parametrize("path", sorted(SHIPPED.glob("*.yaml")), ids=lambda path: path.stem)
def test_shipped_scenarios_set_nothing_in_vain(path: Path) -> None:
    loaded = load(path)
    check_effects([loaded.scenario, *loaded.baselines.values()])


@pytest.mark.parametrize("path", sorted((SHIPPED / "sweeps").glob("*.yaml")), ids=lambda path: path.stem)
def test_shipped_sweeps_set_nothing_in_vain(path: Path) -> None:
    check_effects(run.scenario for run in load_plan(path).runs)
