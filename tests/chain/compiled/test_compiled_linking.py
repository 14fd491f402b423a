"""External libraries are linked by name, whatever form a tool gives their placeholders."""

import json

import pytest

from simdfl.errors import UserError
from simdfl.protocols.node import Compiled
from tests.support.compiled import ARTIFACTS, Stage

ABI = json.loads((ARTIFACTS / "Linked_sol_Linked.abi").read_text())
CODE = (ARTIFACTS / "Linked_sol_Linked.bin").read_text()
OFFSET = CODE.index("__") // 2
PLACEHOLDER = CODE[2 * OFFSET :][:40]
REFERENCES = {"Linked.sol": {"Numbers": [{"start": OFFSET, "length": 20}]}}
SEVEN = Compiled([], "6760075f5260205ff35f5260086018f3")
"""Stands in for the library, and answers every call with 7."""


def with_placeholder(text):
    return CODE.replace(PLACEHOLDER, text)


ARTIFACT_OF = {
    "hardhat": {"abi": ABI, "bytecode": f"0x{CODE}", "linkReferences": REFERENCES},
    "foundry": {"abi": ABI, "bytecode": {"object": f"0x{CODE}", "linkReferences": REFERENCES}},
    "combined": {
        "contracts": {
            "Linked.sol:Linked": {"abi": ABI, "bin": CODE},
            "Linked.sol:Numbers": {"abi": [], "bin": ""},
        }
    },
    "remark": {"abi": ABI, "bin": f"{CODE}\n\n// {PLACEHOLDER[2:-2]} -> Linked.sol:Numbers\n"},
    "truffle": {"abi": ABI, "bytecode": with_placeholder("__Numbers".ljust(40, "_"))},
    "solc 0.4": {"abi": ABI, "bin": with_placeholder("__src/Linked.sol:Numbers".ljust(40, "_"))},
    "ape": {
        "abi": ABI,
        "deploymentBytecode": {
            "bytecode": with_placeholder("0" * 40),
            "linkReferences": [{"name": "Numbers", "offsets": [OFFSET], "length": 20}],
        },
    },
}


@pytest.mark.parametrize("tool", ARTIFACT_OF)
def test_a_library_is_the_contract_with_its_name(tmp_path, tool):
    path = tmp_path / "linked.json"
    path.write_text(json.dumps(ARTIFACT_OF[tool]))
    linked = Compiled.load(path)
    assert Stage({"Numbers": SEVEN, "linked": linked}).read("count", to="linked") == 7
    with pytest.raises(UserError, match="needs the library Numbers;"):
        Stage({"other": SEVEN, "linked": linked})


def test_a_placeholder_that_nothing_explains_takes_the_librarys_full_name():
    linked = Compiled.load(ARTIFACTS / "Linked_sol_Linked.bin")
    assert Stage({"Linked.sol:Numbers": SEVEN, "linked": linked}).read("count", to="linked") == 7
    with pytest.raises(UserError, match=r"File\.sol:Name"):
        Stage({"Numbers": SEVEN, "linked": linked})


def test_two_libraries_of_one_name_are_not_taken_for_each_other():
    other = {"Other.sol": {"Numbers": []}}
    second = "__Other.sol:Numbers".ljust(40, "_")
    linked = Compiled(ABI, {"object": CODE + second, "linkReferences": REFERENCES | other})
    with pytest.raises(UserError, match=r"File\.sol:Name"):
        Stage({"Numbers": SEVEN, "linked": linked})


@pytest.mark.parametrize("kind", ["Numbers.Kind", "uint256[] storage"])
def test_a_librarys_function_that_the_abi_cannot_encode_is_left_out(kind):
    function = {"type": "function", "name": "f", "inputs": [{"type": kind}], "outputs": []}
    assert Compiled([*ABI, function], "00").abi == Compiled(ABI, "00").abi
