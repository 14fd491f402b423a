"""The protocol ``committee`` on the Solidity contract of the manual.

Run as a program, it prints the gas of both contracts in the scenario ``committee``; arguments change its keys.
"""

import sys
from collections import Counter
from pathlib import Path

import yaml

from simdfl.protocols.committee import Committee
from simdfl.protocols.node import Compiled
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build

FOLDER = Path(__file__).parents[2] / "docs" / "extend" / "committee"
TERMS = ("run", "members", "steps", "validators", "deposit_wei", "reward_wei", "reveal_s")
TROUBLED = {
    "peers.count": 8,
    "protocol.validators": 3,
    "protocol.steps": 7,
    "adversaries": [{"name": "sign_flip", "peers": [1]}],
    "faults": [{"name": "crash", "peers": [2], "start_step": 2}],
}
"""A small run with low scores and missed deadlines."""


class SolidityCommittee(Committee):
    contracts = {
        "committee": Compiled.load(
            FOLDER / "Committee.json", lambda terms: [getattr(terms, name) for name in TERMS]
        )
    }


def committee_world(protocol, changes):
    return build(load_given("committee", {"protocol.name": protocol, **changes}, None, ()).scenario)


def gas_by_function(world):
    gas = Counter()
    for receipt in (receipt for block in world.chain.blocks for receipt in block.receipts):
        gas[receipt.function] += receipt.gas_used
    return gas


if __name__ == "__main__":
    changes = {key: yaml.safe_load(value) for key, value in (word.split("=") for word in sys.argv[1:])}
    worlds = [committee_world(protocol, changes) for protocol in (Committee, SolidityCommittee)]
    for world in worlds:
        world.run()
    python, solidity = ({**gas, "all": gas.total()} for gas in map(gas_by_function, worlds))
    for function, gas in solidity.items():
        print(f"{function:<10}{python[function]:>14,}{gas:>14,}{python[function] / gas - 1:>+9.1%}")
    print(f"{'deployment':<24}{worlds[1].chain.job.creation_gas['committee']:>14,}")
