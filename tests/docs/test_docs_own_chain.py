"""The page about own blockchain schemes runs as it stands, and shows what it says."""

import re
from pathlib import Path

import pytest

import simdfl

PAGE = (Path(__file__).parents[2] / "docs" / "extend" / "own-chain-scheme.md").read_text("utf-8")


def names_after(*headings):
    """Run the cells of these sections, which must need no other, and return what they define."""
    sections = "".join(part for part in PAGE.split("\n## ") if part.partition("\n")[0] in headings)
    names = {"__name__": "__main__"}
    for cell in re.findall(r"```\{code-cell\}\n(.*?)```", sections, flags=re.S):
        exec(cell, names)
    return names


@pytest.mark.extended
def test_commitments_hold_under_compression_and_stakes_return_with_the_reward():
    names = names_after("Contracts")
    assert set(names["run"].steps["updates_used"]) == {6}
    assert (
        names["staked"].accounts[["deposit_out_wei", "reward_wei"]].map(int).to_numpy().tolist()
        == [[500, 20]] * 6
    )


@pytest.mark.extended
def test_drawn_validators_ban_the_attacker_at_once_and_false_ones_ban_honest_peers():
    names = names_after("Validators")
    assert names["run"].removals[["step", "peer"]].to_numpy().tolist() == [[2, 4]]
    slander = {"adversaries": [{"name": "false_attestation", "count": 5}], "beacon.group": "ideal"}
    assert simdfl.simulate(names["scenario"], slander, twin=False).figures["honest_banned"] == 3


@pytest.mark.extended
def test_a_rating_server_pays_half_of_the_miners_and_never_the_attacker():
    rewards_wei = names_after("A store for updates")["run"].accounts["reward_wei"].map(int)
    assert rewards_wei[4] == 0
    assert rewards_wei.sum() == 8 * 3 * 10**15


@pytest.mark.slow
def test_all_four_schemes_remove_the_attacker_and_solidity_changes_only_the_gas():
    runs = names_after("Solidity and Vyper", "A whole scheme")["study"].runs.set_index("variants.scheme")
    assert runs[["byzantine_removed", "honest_banned"]].to_numpy().tolist() == [[1, 0]] * 4
    assert runs["accuracy"]["on Solidity"] == runs["accuracy"]["committee"]
    assert runs["gas"]["on Solidity"] > runs["gas"]["committee"]
