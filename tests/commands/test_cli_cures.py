"""A new user's edits of the demo run at once, or are refused with their line and what to write instead."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

import simdfl
from simdfl import cli
from simdfl.errors import UserError
from simdfl.scenario import load
from simdfl.scenario.load import SHIPPED
from simdfl.simulation import build

pytestmark = pytest.mark.extended
DEMO = re.sub(r" *#.*", "", (SHIPPED / "byzantine_30pct.yaml").read_text())
DEMO = DEMO.replace("  steps: 120\n", "  steps: 120\n  validators: 2\n")
DEMO += "contracts:\n  assumed_byzantine: 6\n  deposit_wei: 32_000_000_000_000_000_000\n"
"""The demo, with some keys of verification that users edit."""
SMALL = "name: small\npeers: {count: 6}\nprotocol: {name: all_reduce, steps: 2}\n"
FILE = Path("mine.yaml")


def under(section: str, line: str) -> dict[str, str]:
    return {f"\n{section}:\n": f"\n{section}:\n  {line}\n"}


ACCEPTED = {
    "40_percent": {"fraction: 0.3": "fraction: 0.4"},
    "alie": {"name: sign_flip": "name: alie"} | {"    params:\n      scale: 1000\n": ""},
    "backdoor": {"name: sign_flip": "name: backdoor"} | {"    params:\n      scale: 1000\n": ""},
    "krum": under("protocol", "aggregator: krum"),
    "non_iid": under("learning", "partition: {name: dirichlet, params: {alpha: 0.1}}"),
    "50_peers": {"count: 20": "count: 50"},
    "slow_blocks": {"block_time_s: 2": "block_time_s: 12"},
    "no_validators": {"validators: 2": "validators: 0"},
    "rounds": {"steps: 120": "rounds: 50"},
    "adam": {"name: momentum": "name: Adam"},
    "btard": {"name: verified": "name: btard"},
    "topk": under("learning", "compression: topk"),
    "every": {"    start_step: 20\n": "    start_step: 20\n    every: 5\n"},
    "gossip_of_12": {"name: verified": "name: gossip_sgd", "count: 20": "count: 12"},
    "private": under("learning", "privacy: {data: private}"),
}
REFUSED = {
    "half": ({"fraction: 0.3": "fraction: 0.5"}, "use at most 0.45"),
    "percent": ({"fraction: 0.3": "fraction: 30"}, "write 30%"),
    "old_parameter": ({"name: sign_flip": "name: label_flip"}, "unknown parameter 'scale'"),
    "bandwidth": ({"bandwidth: simblock_2019": "bandwidth: 1"}, "network.downlink_mbps: 1"),
    "mbps": ({"bandwidth: simblock_2019": "bandwidth: 100 Mbps"}, "network.uplink_mbps: 100 Mbps"),
    "latency": ({"  latency: simblock_2019\n": "  latency: 50ms\n"}, "network.latency_ms: 50ms"),
    "ethereum": ({"profile: app_chain": "profile: ethereum"}, "did you mean 'ethereum_l1'"),
    "fedavg": ({"name: verified": "name: fedavg"}, "protocol.rule: weighted_mean"),
    "krum_as_protocol": ({"name: verified": "name: krum"}, "protocol.rule.name: krum"),
    "crash": ({"name: sign_flip": "name: crash"}, "faults: [{name: crash"),
    "degree": ({"degree: 6": "degree: 25"}, "use a degree from 2 to 19"),
    "short_rollback": (under("protocol", "rollback_steps: 5\n  checks: 0"), "use auto"),
    "two_devices": ({"device: laptop_cpu": "device: [laptop_cpu, raspberry_pi]"}, "peers.table"),
}


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def edited(replacements: dict[str, str]) -> str:
    text = DEMO
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, new, 1)
    return text


def refusal(text: str, capsys: Any, *options: str) -> str:
    FILE.write_text(text)
    assert cli.main(["run", str(FILE), *options]) == 2
    return capsys.readouterr().err.removeprefix("simdfl: ")


def assert_it_runs() -> None:
    assert build(load(FILE, ["protocol.steps=2"]).scenario).run().completed


@pytest.mark.slow
@pytest.mark.parametrize("name", ACCEPTED)
def test_the_first_try_runs(name: str) -> None:
    FILE.write_text(edited(ACCEPTED[name]))
    assert cli.main(["run", str(FILE), "--show"]) == 0
    assert_it_runs()


@pytest.mark.parametrize("name", REFUSED)
def test_a_refusal_is_one_line_with_its_place_and_cure(name: str, capsys: Any) -> None:
    edits, cure = REFUSED[name]
    [sentence] = refusal(edited(edits), capsys, "--show").splitlines()
    assert re.match(r"mine.yaml:\d+ \w", sentence)
    assert sentence.count(cure) == 1


def test_a_refusal_of_the_assembly_has_the_line_of_its_name(capsys: Any) -> None:
    text = SMALL + "network:\n  loss: 0\n  shares: moon\n"
    assert refusal(text, capsys, "--show").startswith("mine.yaml:6 network.shares: ")


def test_a_refused_option_is_not_blamed_on_the_file(capsys: Any) -> None:
    text = SMALL + "learning: {model: {params: {hidden: [3]}}}"
    message = refusal(text, capsys, "--show", "--set", "learning.model.params.hiden=[4]")
    assert message.startswith("learning.model.params: unknown parameter 'hiden'")


def test_a_shipped_file_is_named_without_its_folder(capsys: Any) -> None:
    assert cli.main(["run", "byzantine_30pct", "--set", "peers.count=5"]) == 2
    assert capsys.readouterr().err.startswith("simdfl: byzantine_30pct.yaml:")


def test_the_places_that_are_offered_to_adversaries_cut_nobody_off(capsys: Any) -> None:
    text = "name: x\npeers: 8\ntopology: ring\nfaults: [{name: late, peers: [0, 4]}]\n"
    text += "adversaries: [{name: zero, peers: [1, 5]}]"
    [places] = re.findall(r"such as (\[.*?\])", refusal(text, capsys, "--show"))
    FILE.write_text(text.replace("[1, 5]", places))
    assert cli.main(["run", str(FILE), "--show"]) == 0


@pytest.mark.slow
def test_show_a_run_in_workers_and_python_tell_the_same(capsys: Any) -> None:
    text = SMALL + "baselines:\n  other: {learning.model: {name: logistic, params: {hidden: [3]}}}\n"
    shown = refusal(text, capsys, "--show")
    assert refusal(text, capsys).endswith(shown)
    with pytest.raises(UserError) as refused:
        simdfl.simulate(FILE)
    assert f"{refused.value}\n" == shown
    assert shown.startswith("mine.yaml:5 baselines.other.learning.model.params: ")


@pytest.mark.parametrize(
    ("command", "text"),
    [
        ("live", "name: x\nseed: 1\npeers.count: many\nchurn: 1\n"),
        ("sweep", "name: x\nbase: quick\nset: {churn: 1}\ngrid: {peers.count: [many]}\n"),
        ("sweep", "name: x\nbase: quick\ngird: {}\nseeds: many\n"),
    ],
)
def test_sweeps_and_live_runs_list_their_conflicts_too(
    command: str, text: str, capsys: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("simdfl.commands.live.require", lambda: None)
    FILE.write_text(text)
    assert cli.main([command, str(FILE)]) == 2
    assert re.findall(r"mine.yaml:(\d)", capsys.readouterr().err) == ["3", "4"]


@pytest.mark.parametrize("line", ["topology: 'strangers:graph'", "learning: {dataset: cifar10}"])
def test_show_neither_imports_nor_downloads(line: str, capsys: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SIMDFL_DATA", str(Path.cwd()))
    monkeypatch.setattr("simdfl.learning.datasets.find_copy", lambda *_: None)
    monkeypatch.setattr("simdfl.data.files.published_files.download", lambda *_: pytest.fail("downloads"))
    monkeypatch.syspath_prepend(Path.cwd())
    Path("strangers.py").write_text("open('imported', 'w').close()")
    FILE.write_text(SMALL + line)
    assert cli.main(["run", str(FILE), "--show"]) == 0
    assert "only in a run" in capsys.readouterr().err
    assert not Path("imported").exists()


def test_list_says_under_which_key_a_name_goes(capsys: Any) -> None:
    for name, key in {"churn": "faults", "krum": "protocol.rule", "laptop_cpu": "peers.device"}.items():
        assert cli.main(["list", name]) == 0
        assert key in capsys.readouterr().out


@pytest.mark.parametrize("options", [[], ["--checkpoint-every", "1"], ["--resume"]])
def test_an_interrupt_names_resume_where_checkpoints_are_kept(
    options: list[str], capsys: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt(*_: Any, **named: Any) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("simdfl.execution.scenarios.run_scenarios", interrupt)
    assert cli.main(["run", "quick", *options]) == 130
    assert ("--resume" in capsys.readouterr().err) == bool(options)


def test_the_doctor_reports_wrong_cores_and_goes_on(capsys: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SIMDFL_CORES", "all")
    monkeypatch.setenv("JAX_ENABLE_COMPILATION_CACHE", "false")
    monkeypatch.setattr("simdfl.commands.doctor.MODELS", {})
    assert cli.main(["doctor"]) == 1
    printed = capsys.readouterr().out
    assert "Problem: SIMDFL_CORES" in printed
    assert "float32 products" in printed
