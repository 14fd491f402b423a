"""Compilers' real outputs load and run, and a bad one gets one sentence."""

import json

import pytest

from simdfl.errors import UserError
from simdfl.protocols.node import Compiled
from tests.support.compiled import ARTIFACTS, Stage

HARDHAT = json.loads((ARTIFACTS / "hardhat.json").read_text())
ABI = HARDHAT["abi"]
CODE = HARDHAT["bytecode"]
TOOLS = ["solc-standard", "hardhat", "foundry", "vyper-combined", "vyper-standard"]


def count(path, **more):
    return Stage({"counter": Compiled.load(path, [41], **more)}).read("count")


@pytest.mark.parametrize("name", [*(f"{tool}.json" for tool in TOOLS), "vyper-lines.txt"])
def test_each_tools_artifact_runs_with_or_without_the_contracts_name(name):
    assert count(f"artifacts/{name}") == count(ARTIFACTS / name, contract="Counter") == 42


@pytest.mark.parametrize("tool", TOOLS)
def test_another_name_is_refused(tool):
    with pytest.raises(UserError, match="did you mean 'Counter'"):
        count(ARTIFACTS / f"{tool}.json", contract="Countr")


@pytest.mark.parametrize("abi", [ABI, json.dumps(ABI)], ids=["list", "text"])
def test_one_of_several_contracts_in_combined_json_must_be_chosen(tmp_path, abi):
    contracts = {"a.sol:Counter": {"abi": [], "bin": "00"}, "b.sol:Counter": {"abi": abi, "bin": CODE[2:]}}
    path = tmp_path / "combined.json"
    path.write_text(json.dumps({"contracts": contracts, "version": "0.8.30"}), "utf-16")  # as PowerShell writes
    assert count(path, contract="b.sol:Counter") == 42
    for contract in (None, "Counter"):
        with pytest.raises(UserError, match=r"a.sol:Counter, b.sol:Counter.*contract="):
            count(path, contract=contract)


@pytest.mark.parametrize(
    "code", [CODE, CODE[2:] + "\n", CODE.encode(), bytes.fromhex(CODE[2:]), {"object": CODE}], ids=range(5)
)
def test_bytecode_may_be_text_or_bytes(code):
    assert Compiled(ABI, code).bytecode.hex() == CODE[2:]


def test_an_artifact_is_found_in_the_working_folder_too(monkeypatch):
    monkeypatch.chdir(ARTIFACTS)
    assert count("foundry.json") == 42


def test_apes_artifact_and_manifest_load(tmp_path):
    artifact = {"contractName": "Counter", "abi": ABI, "deploymentBytecode": {"bytecode": CODE}}
    artifact["runtimeBytecode"] = {"bytecode": HARDHAT["deployedBytecode"]}
    for content in (artifact, {"manifest": "ethpm/3", "contractTypes": {"Counter": artifact}}):
        (tmp_path / "ape.json").write_text(json.dumps(content))
        assert count(tmp_path / "ape.json", contract="Counter") == 42


@pytest.mark.parametrize(("name", "content"), [("a.json", ABI), ("a.abi", ABI), ("a.json", {"abi": ABI})])
def test_an_abi_alone_is_enough_for_a_contract_that_is_not_deployed(tmp_path, name, content):
    (tmp_path / name).write_text(json.dumps(content))
    assert Compiled.load(tmp_path / name, deploy=False).abi == Compiled(ABI, CODE).abi
    with pytest.raises(UserError, match="submit"):
        Compiled.load(tmp_path / name, [41], deploy=False)


def test_a_loaded_contract_keeps_its_value():
    probe = Compiled.load(ARTIFACTS / "Probe_sol_Probe.bin", ["probe", 1], value_wei=77)
    assert Stage({"probe": probe}).balance("probe") == 77


def test_an_artifact_beyond_the_limit_is_refused_by_its_size(tmp_path):
    with (tmp_path / "huge.json").open("wb") as file:
        file.truncate(200_000_001)
    with pytest.raises(UserError, match=r"huge.json: .*the limit is 200"):
        Compiled.load(tmp_path / "huge.json")


def test_either_file_of_a_pair_brings_the_other():
    by_abi, by_bin = (Compiled.load(ARTIFACTS / f"Probe_sol_Bank.{suffix}") for suffix in ("abi", "bin"))
    assert vars(by_abi) == vars(by_bin)
    assert Stage({"bank": by_abi}).read("held", "bank") == 0


@pytest.mark.parametrize(
    ("content", "told"),
    [
        ("", "line 1 is not JSON"),
        ('{\n"abi": [', "line 2 is not JSON"),
        (ABI, "no contract with an ABI and bytecode"),
        ({"errors": [{"severity": "error", "message": "Expected\n';'"}]}, "has failed .Expected ';'"),
        ({"abi": ABI}, "no creation bytecode"),
        ({"abi": ABI, "bytecode": "0x"}, "abstract"),
        ({"abi": ABI, "bytecode": CODE[:-1]}, "not hexadecimal"),
        ({"abi": ABI, "bytecode": 60}, "not hexadecimal"),
        ({"abi": None, "bytecode": CODE}, "not a JSON list"),
        ({"abi": [{"name": "count "}], "bytecode": CODE}, "entry 1"),
        ({"abi": ["function count()"], "bytecode": CODE}, "entry 1"),
        ({"abi": [*ABI, {"name": "f", "inputs": [{"type": "uint7"}]}], "bytecode": CODE}, "entry 3"),
        ({"abi": [{"name": "f", "outputs": [{"type": "tuple"}]}], "bytecode": CODE}, "entry 1"),
        ({"abi": [{"name": "f", "inputs": [{"type": "bool" + "[]" * 65}]}], "bytecode": CODE}, "entry 1"),
        ({"abi": ABI, "bytecode": {"bytecode": CODE, "linkReferences": [{"offsets": [1]}]}}, "link reference"),
        pytest.param('{"a":' * 10**6, "nested", id="deep artifact"),
        pytest.param({"abi": "[" * 10**6, "bytecode": CODE}, "nested", id="deep ABI"),
    ],
)
def test_a_bad_artifact_is_refused_with_its_file(tmp_path, content, told):
    path = tmp_path / "bad.json"
    path.write_text(content if isinstance(content, str) else json.dumps(content))
    with pytest.raises(UserError, match=rf"\A.*bad.json: .*{told}.*\Z"):
        Compiled.load(path)


@pytest.mark.parametrize(
    ("name", "told"),
    [
        ("Counter.sol", "does not compile"),
        ("hardhut.json", "did you mean 'hardhat.json'"),
        ("", "is a folder"),
    ],
)
def test_a_file_that_cannot_be_deployed_is_refused(name, told):
    with pytest.raises(UserError, match=told):
        Compiled.load(ARTIFACTS / name)
