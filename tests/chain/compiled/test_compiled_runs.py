"""Compiled contracts in whole runs: on every chain, in sweeps, and as part of a run's identity."""

import os
import subprocess
import sys
from importlib import import_module

import pytest

from simdfl.chain.sources import SOURCES
from simdfl.cli import main
from simdfl.execution.checkpoints import Checkpoints
from simdfl.execution.shipping import Installed, gather
from simdfl.plugins.own_code import changed_sources, forget_named, import_named, loaded_sources
from simdfl.protocols.node import Compiled, Node
from simdfl.scenario.from_python import load_given
from simdfl.scenario.schema import scenario_digest
from tests.support.compiled import ARTIFACTS, probe_and_bank
from tests.support.conservation import check_conservation
from tests.support.nodes import BASE, world_of

N = 4
STEPS = 4
SMALL = {"peers.count": N, "protocol.steps": STEPS, "contracts.reward_wei": 30}
CHAINS = {
    **{source: {"chain.source": source} for source in SOURCES},
    "censored function": {
        "chain.source": {
            "name": "shared_sequencer",
            "params": {"malicious": 0.4, "functions": ["post"], "peers": [1]},
        }
    },
    "fee market": {"chain.demand": {"load": 1.5}},
    "reorganisation": {"chain.reorgs": [{"at_s": 5, "depth": 2}, {"at_s": 11, "depth": 2}]},
}


class Poster(Node):
    pattern = "all"
    contracts = probe_and_bank(lambda terms: ["bank", terms.reward_wei])

    def run(self):
        for step in range(self.steps):
            self.submit("probe", "post", step, value_wei=100)
            yield from self.events("Posted", N, timeout_s=1e4)
            self.finish(self.initial_weights)


@pytest.mark.extended
@pytest.mark.parametrize("name", CHAINS)
def test_every_chain_executes_each_transaction_once_and_conserves_money(name):
    world = world_of(Poster, SMALL, CHAINS[name])
    world.run()
    chain = world.chain
    job = chain.job
    check_conservation(job)
    assert chain.tree.reorganisations or name != "reorganisation"
    assert job.wallets.of(job.addresses["bank"]) == 70 * N * STEPS
    for member in job.terms.members:
        fees_wei = sum(one.fee_wei for block in chain.blocks for one in block.receipts if one.sender == member)
        assert job.balances[member] - job.wallets.of(member) == 70 * STEPS + fees_wei
    paid_wei = job.balances[job.terms.owner] - job.wallets.of(job.terms.owner)
    assert paid_wei - 30 * N * STEPS == sum(chain.creation_fees_wei.values()) > 0
    for parent, block in zip(chain.blocks, chain.blocks[1:]):
        header = {
            "number": block.number,
            "time": job.terms.genesis_timestamp_s + block.timestamp_s,
            "fee": block.base_fee_wei,
            "parent": parent.hash,
        }
        assert all(header.items() <= event.fields.items() for event in block.events if event.name == "Posted")


def scenario_of(protocol):
    return load_given(BASE, {"protocol.name": protocol, **SMALL}, None, ()).scenario


def test_bytecode_abi_and_arguments_enter_the_digest_of_a_class():
    def digest(*arguments):
        class Mine(Poster):
            contracts = {"one": Compiled(*arguments)}

        return scenario_digest(scenario_of(Mine))

    variants = [([], "00"), ([], "01"), ([{"name": "f"}], "00"), ([], "00", [1])]
    assert len({digest(*arguments) for arguments in variants * 2}) == len(variants)


MODULE = """
from simdfl.protocols.node import Compiled, Node

class Counting(Node):
    contracts = {"counter": Compiled.load("out/Counter.json", lambda terms: [terms.deposit_wei])}

    def run(self):
        for _ in range(self.steps):
            self.submit("counter", "count")
            yield from self.events("Never", timeout_s=10)
            self.finish(self.initial_weights)
"""
NAME = "counting:Counting"


@pytest.fixture
def compile_with(tmp_path, monkeypatch):
    """A user's module on the path; the function replaces its artifact by another tool's."""
    home = tmp_path / "home"
    (home / "out").mkdir(parents=True)
    (home / "counting.py").write_text(MODULE)
    os.utime(home / "counting.py", (1e9, 1e9))
    monkeypatch.syspath_prepend(home)

    def write(tool):
        (home / "out" / "Counter.json").write_bytes((ARTIFACTS / f"{tool}.json").read_bytes())

    write("hardhat")
    return write


def loaded_code():
    return import_named("counting").Counting.contracts["counter"].bytecode


def test_a_changed_artifact_makes_results_stale_and_is_loaded_again(compile_with):
    code = loaded_code()
    sources = loaded_sources()
    assert "out/Counter.json" not in changed_sources(sources)
    compile_with("foundry")
    assert "out/Counter.json" in changed_sources(sources)
    assert loaded_code() != code


def test_results_stay_stale_while_a_module_that_the_user_imported_holds_the_old_artifact(compile_with):
    import_module("counting")
    try:
        code = loaded_code()
        compile_with("foundry")
        assert loaded_code() == code
        assert changed_sources(loaded_sources()) == ["out/Counter.json"]
    finally:
        del sys.modules["counting"]


def test_a_changed_artifact_empties_the_checkpoints(compile_with, tmp_path):
    checkpoints = Checkpoints(tmp_path, 1, resume=True)
    found = []
    for tool in ("hardhat", "hardhat", "foundry"):
        compile_with(tool)
        store = checkpoints.open("run", scenario_of(NAME))
        found.append(store.find("test", [b"key"]))
        store.keep("test", [b"key"], b"kept")
        checkpoints.flush(store)
        store.close()
    assert found == [None, b"kept", None]


def test_a_worker_on_another_machine_gets_the_artifact(compile_with, tmp_path):
    modules = gather([scenario_of(NAME)])
    code = loaded_code()
    forget_named()
    (tmp_path / "home").rename(tmp_path / "elsewhere")
    worker = Installed()
    try:
        worker.replace(modules)
        assert loaded_code() == code
    finally:
        worker.release()


def test_a_bad_artifact_ends_the_command_with_one_sentence(compile_with, tmp_path, capsys):
    (tmp_path / "home" / "out" / "Counter.json").write_text("{}")
    (tmp_path / "mine.yaml").write_text(f"name: mine\nprotocol: {{name: '{NAME}'}}")
    assert main(["run", str(tmp_path / "mine.yaml"), "--out", str(tmp_path / "run")]) == 2
    [sentence] = capsys.readouterr().err.splitlines()
    assert "protocol.name: out/Counter.json" in sentence


@pytest.mark.slow
def test_a_sweep_in_worker_processes_is_kept_until_the_artifact_changes(compile_with, tmp_path):
    home = tmp_path / "home"
    (home / "base.yaml").write_text(
        f"{{name: base, protocol: {{name: '{NAME}', steps: 2}}, learning: {{model: logistic}}}}"
    )
    (home / "sweep.yaml").write_text("{name: mine, base: base.yaml, grid: {peers.count: [4, 5]}}")
    command = [sys.executable, "-m", "simdfl", "sweep", "sweep.yaml", "--out", "swept", "--workers", "2"]
    for tool, kept in (("hardhat", 0), ("hardhat", 2), ("foundry", 0)):
        compile_with(tool)
        done = subprocess.run(command, cwd=home, capture_output=True, text=True, check=True)
        assert f"{kept} of them done" in done.stdout + done.stderr
