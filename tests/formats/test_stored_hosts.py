"""A scenario that was stored before hosts took time keeps its free hosts, and its rollup as it was."""

from pathlib import Path

import pytest
import yaml

from simdfl.network.hosts import HOSTS
from simdfl.scenario import load, loads, show
from simdfl.simulation.assembly.chains import given_profile

RELEASES = Path(__file__).parents[1] / "releases"


def stored_before_hosts(*overrides):
    """Load a scenario as revision 0.10.0.dev3 wrote it out."""
    settings = yaml.safe_load(show(load("quick", overrides).scenario))
    del settings["network"]["host"], settings["chain"]["edition"], settings["protocol"]["overlap"]
    return loads(yaml.safe_dump(settings))


@pytest.mark.parametrize("file", sorted(RELEASES.glob("*/*/scenario.yaml")), ids=lambda file: file.parts[-3])
def test_the_hosts_of_a_stored_scenario_are_those_that_it_states_or_else_ideal(file):
    stated = yaml.safe_load(file.read_text())["network"].get("host", {"name": "ideal"})
    assert load(file).scenario.network.host.name == stated["name"]


def test_a_scenario_that_is_written_out_today_keeps_todays_hosts_and_chain():
    again = loads(show(load("quick", ["chain.profile=base"]).scenario)).scenario
    assert HOSTS[again.network.host.name].rate_bps < float("inf")
    assert given_profile(again.chain).block_time_s == 0.2


@pytest.mark.parametrize(
    ("name", "rule"),
    [
        ("optimism", (2.0, 6, 250, 0, 10**7)),
        ("base", (2.0, 6, 125, 5 * 10**6, 10**7)),
        ("arbitrum", (0.25, 2, 8, 10**7, 10**7)),
    ],
)
def test_a_stored_rollup_keeps_its_rules(name, rule):
    stored = stored_before_hosts(f"chain.profile={name}").scenario
    chain = given_profile(stored.chain)
    found = chain.block_time_s, chain.elasticity, chain.denominator, chain.min_base_fee_wei, chain.base_fee_wei
    assert (found, stored.network.host.name) == (rule, "ideal")


def test_a_stored_baseline_keeps_its_rollup_too():
    loaded = stored_before_hosts("baselines={rollup: {chain.profile: base}}")
    assert given_profile(loaded.baselines["rollup"].chain).block_time_s == 2.0
    assert stored_before_hosts().scenario.chain.edition == "current"
