"""A change on the command line does what it says: at once, or by the one command that simdfl advises."""

from __future__ import annotations

import random
import re
import shlex
import subprocess
from pathlib import Path
from typing import Any

import pytest

from simdfl import cli
from simdfl.scenario import Scenario, load
from simdfl.scenario.load import SHIPPED
from simdfl.simulation import build
from tests.commands.first_edits import EDITS

pytestmark = pytest.mark.extended
SMALL = """name: small
protocol: {steps: 4, validators: 1}
peers: {count: 8}
adversaries: [{name: sign_flip, fraction: 0.25, start_step: 2, params: {scale: 10}}]
topology: {name: random_regular, params: {degree: 4}}
learning: {model: logistic, optimiser: {learning_rate: 0.2}}
chain: {block_time_s: 2}
contracts: {assumed_byzantine: 2}
beacon: {group: ideal}
"""
SLIPS = {
    "rounds clients peers.cout f epochs degree stake validators epsilon peers.count protocol.steps server.rounds "
    "learning.model.params network.jitter min_fit_clients": "1 2 3 5 30",
    "lr alpha loss fraction_fit churn adversaries.fraction attackers topk": "0.1 0.5 40% 30",
    "latency rtt network.jitter block_time": "10ms 2s 5",
    "strategy aggregator protocol.rule": "fedavg krum bulyan gossip",
    "attack": "alie lable_flip crash",
    "optimizer": "adam sgd",
    "topology": "ring star torus",
    "chain": "ethereum arbitrum",
    "dp pre_aggregator model compression": "true nnm cnn topk",
}
"""Keys, and values that suit most of them."""
UNSUITED = ["0", "none", "true", "[1, 2]", "{a: 1}", "{}", "''", "x"]


def drawn_slip(draw: random.Random) -> str:
    keys, values = draw.choice(list(SLIPS.items()))
    return f"{draw.choice(keys.split())}={draw.choice(UNSUITED if draw.random() < 0.15 else values.split())}"


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("small.yaml").write_text(SMALL)


def shown(scenario: str, *settings: str) -> list[str]:
    return ["run", scenario, "--show", *(word for setting in settings for word in ("--set", setting))]


def advice_in(printed: str) -> list[str] | None:
    commands = re.findall(r"^  simdfl (.*)", printed, re.MULTILINE)
    assert len(commands) <= 1
    return shlex.split(commands[0]) if commands else None


def scenario_of(words: list[str]) -> Scenario:
    return load(words[1], [words[at + 1] for at, word in enumerate(words) if word == "--set"]).scenario


def followed(words: list[str], capsys: Any) -> list[str]:
    """Return the command that passes without a note: this one, or the one that it advises."""
    status = cli.main(words)
    printed = capsys.readouterr().err
    if advised := advice_in(printed):
        words, status = advised, cli.main(advised)
        printed = capsys.readouterr().err
    assert status == 0, printed
    assert not re.search(r"^simdfl: (?!note: Names and parameters)", printed, re.MULTILINE)
    return words


def setting(scenario: Any, key: str) -> Any:
    for part in key.split("."):
        scenario = scenario[int(part)] if part.isdecimal() else getattr(scenario, part)
    return scenario


@pytest.mark.slow
@pytest.mark.parametrize(("name", "typed", "meant"), EDITS, ids=[f"{edit[0]} {edit[1]}" for edit in EDITS])
def test_a_first_edit_does_what_was_meant_after_one_message(
    name: str, typed: str, meant: dict[str, Any], capsys: Any
) -> None:
    scenario = scenario_of(followed(shown(name, *typed.split()), capsys))
    assert {key: setting(scenario, key) for key in meant} == meant


@pytest.mark.parametrize("seed", range(3))
def test_advice_is_never_refused_and_leads_to_no_further_advice(seed: int, capsys: Any) -> None:
    draw, advised = random.Random(seed), []
    for _ in range(12):
        typed = [drawn_slip(draw) for _ in range(draw.choice([1, 2, 3]))]
        assert cli.main(shown("small.yaml", *typed)) in (0, 2)
        if words := advice_in(capsys.readouterr().err):
            status = cli.main(words)
            assert (status, advice_in(capsys.readouterr().err)) == (0, None), typed
            advised.append(words)
    assert len(advised) >= 3
    assert build(scenario_of(advised[0])).run().completed


def test_advice_holds_for_the_runs_that_are_asked_for(capsys: Any) -> None:
    Path("small.yaml").write_text(SMALL + "baselines: {server: {protocol.name: parameter_server}}")
    words = followed([*shown("small.yaml", "aggregator=median"), "--no-baselines"], capsys)
    assert "--no-baselines" in words
    assert scenario_of(words).protocol.name == "parameter_server"


def test_a_baseline_that_is_left_out_does_not_prevent_advice(capsys: Any) -> None:
    Path("small.yaml").write_text(SMALL + "baselines: {broken: {peers.device: abacus}}")
    words = followed([*shown("small.yaml", "num_rounds=3"), "--no-baselines"], capsys)
    assert scenario_of(words).protocol.steps == 3


def test_a_cure_that_would_be_refused_is_not_advised(capsys: Any) -> None:
    """A sidechain of eight peers cannot be set for three attackers."""
    assert cli.main(shown("small.yaml", "protocol.anchoring=epoch", "adversaries.count=3")) == 0
    printed = capsys.readouterr().err
    assert "contracts.assumed_byzantine" in printed
    assert advice_in(printed) is None


def test_a_shipped_file_is_never_to_be_edited(capsys: Any) -> None:
    assert cli.main(shown("quick", "peers.count=2", "num_rounds=3")) == 2
    printed = capsys.readouterr().err
    assert advice_in(printed)
    assert str(SHIPPED) not in printed


def test_a_mistake_in_the_own_file_is_cured_there(capsys: Any) -> None:
    Path("small.yaml").write_text(SMALL + "churn: 0.25\n")
    assert cli.main(shown("small.yaml", "seed=3")) == 2
    printed = capsys.readouterr().err
    assert advice_in(printed) is None
    assert "remove churn" in printed


def test_no_command_is_advised_while_a_mistake_is_left(capsys: Any) -> None:
    assert cli.main(shown("small.yaml", "num_rounds=3", "zeal=2")) == 2
    assert advice_in(capsys.readouterr().err) is None


def test_a_shell_reads_the_command_as_it_is_meant(capsys: Any) -> None:
    text, out = "it's $HOME; `x` & *", "my runs/a"
    typed = ["run", "small.yaml", "--set=rounds=3", "--set", "latency=5", "--seed", "7", "--out", out]
    typed += ["--protocol", "btard", "--set", f"description={text}"]
    assert cli.main(typed) == 2
    [line] = re.findall(r"^  simdfl (.*)", capsys.readouterr().err, re.MULTILINE)
    split = subprocess.run(["sh", "-c", f"printf '%s\\n' {line}"], capture_output=True, text=True, check=True)
    words = split.stdout.splitlines()
    scenario = scenario_of(words)
    assert words[:6] == ["run", "small.yaml", "--seed", "7", "--out", out]
    assert (scenario.description, scenario.protocol.name, scenario.protocol.steps) == (text, "btard", 3)


def test_a_value_that_is_stated_again_stays(capsys: Any) -> None:
    typed = shown("small.yaml", "chain.profile=ethereum", "chain.block_time_s=2")
    assert scenario_of(followed(typed, capsys)).chain.block_time_s == 2


def test_show_imports_no_protocol_to_look_for_notes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(Path.cwd())
    Path("strangers_protocol.py").write_text("open('imported', 'w').close()")
    assert (
        cli.main(shown("quick", "protocol.name=strangers_protocol:Node", "topology=ring", "network.loss=1%")) == 0
    )
    assert not Path("imported").exists()


def test_the_note_comes_before_the_run(capsys: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_: Any) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("simdfl.execution.scenarios.run_scenarios", interrupt)
    assert cli.main(["run", "small.yaml", "--set", "peers.count=12"]) == 130
    assert scenario_of(advice_in(capsys.readouterr().err)).contracts.assumed_byzantine == 3
