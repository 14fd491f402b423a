"""The page about own blockchain schemes runs as it stands, and shows what it says."""

import re
from pathlib import Path

import pytest

import simdfl

FOLDER = Path(__file__).parents[2] / "docs" / "extend"
PAGE = (FOLDER / "own-chain-scheme.md").read_text("utf-8")


def names_after(*headings):
    """Run the cells of these sections, which must need no other, and return what they define."""
    sections = "".join(part for part in PAGE.split("\n## ") if part.partition("\n")[0] in headings)
    return names_in(sections)


def names_in(text):
    names = {"__name__": "__main__"}
    for cell in re.findall(r"```\{code-cell\}\n(.*?)```", text, flags=re.S):
        exec(cell, names)
    return names


@pytest.mark.extended
def test_commitments_hold_under_compression_and_stakes_return_with_the_reward():
    names = names_after("Contracts")
    assert names["administered"].calls.set_index("function").loc["open", ["calls", "failed"]].tolist() == [1, 0]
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
def test_all_schemes_remove_the_attacker_and_solidity_changes_only_the_gas():
    names = names_after("A whole scheme")
    runs = names["study"].runs.set_index("variants.scheme")
    assert runs[["byzantine_removed", "honest_banned"]].to_numpy().tolist() == [[1, 0]] * 3
    compiled = {
        "on Solidity": {"protocol.name": names_in((FOLDER / "solidity.md").read_text("utf-8"))["OnSolidity"]}
    }
    solidity = simdfl.vary("committee", variants={"scheme": compiled}, set=names["small"], seeds=1).runs.iloc[0]
    assert (solidity["byzantine_removed"], solidity["honest_banned"]) == (1, 0)
    assert solidity["accuracy"] == runs["accuracy"]["committee"]
    assert solidity["gas"] > runs["gas"]["committee"]
