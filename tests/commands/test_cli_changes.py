"""A change on the command line does what it says, or gets a sentence before anything runs."""

from __future__ import annotations

import random
from pathlib import Path
from typing import Any

import pytest

from simdfl import cli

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


@pytest.mark.parametrize("seed", range(3))
def test_slips_pass_or_get_at_most_two_lines_each(seed: int, capsys: Any) -> None:
    draw = random.Random(seed)
    for _ in range(12):
        typed = [drawn_slip(draw) for _ in range(draw.choice([1, 2, 3]))]
        status = cli.main(shown("small.yaml", *typed))
        lines = capsys.readouterr().err.splitlines()
        assert status == 0 or (status == 2 and 0 < len(lines) <= 2 * len(typed)), typed


def test_show_imports_no_protocol_to_look_for_notes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(Path.cwd())
    Path("strangers_protocol.py").write_text("open('imported', 'w').close()")
    assert (
        cli.main(shown("quick", "protocol.name=strangers_protocol:Node", "topology=ring", "network.loss=1%")) == 0
    )
    assert not Path("imported").exists()


def test_the_note_comes_before_the_run(capsys: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_: Any, **named: Any) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("simdfl.execution.scenarios.run_scenarios", interrupt)
    assert cli.main(["run", "small.yaml", "--set", "peers.count=12"]) == 130
    assert "(contracts.assumed_byzantine), so it guarantees nothing; raise that to 3." in capsys.readouterr().err
