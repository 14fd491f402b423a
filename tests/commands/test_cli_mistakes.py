"""Every mistake ends with status 2 and one sentence; nothing is written, nothing is computed."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import pytest
from command_line import QUICK

from simdfl import cli
from simdfl.simulation import build

FILES = [
    (None, "no scenario given; try: simdfl run byzantine_30pct"),
    ("missing.yaml", "missing.yaml: there is no such file; give the path of a scenario"),
    (".", ".: this is a folder; give a scenario file in it"),
    (b"", "x.yaml: the file is empty; write at least a line 'name: …'"),
    (b"name: x\npeers:\n\tcount: 6\n", "x.yaml:3: a tab indents this line; use spaces"),
    (
        b"name: x\npeers: {count: 6\n",
        "x.yaml:3: this is not YAML (expected ',' or '}', but got '<stream end>'); "
        "check the indentation, colons and quotes",
    ),
    (
        b"name: x\nseed: three\n",
        "x.yaml:2 seed: got 'three'; allowed is a whole number of at least 0",
    ),
    (b"name: x\nnetwork: 6\n", "x.yaml:2 network: got 6; allowed is a mapping"),
    (b"name: x\nprotocl: {}\n", "x.yaml:2 protocl: unknown key (did you mean 'protocol'?); known keys: name, "),
    (
        b"name: x\npeers: {cont: 6}\n",
        "x.yaml:2 peers.cont: unknown key (did you mean 'count'?); known keys: count",
    ),
]

NAMES = [
    (
        "protocol.name=verifed",
        "protocol.name: unknown name 'verifed' (did you mean 'verified'?); known names: all_r",
    ),
    (
        "peers.device=laptop",
        "peers.device: unknown name 'laptop' (did you mean 'laptop_cpu'?); known names: gpu_h",
    ),
    ("topology.name=rnd", "topology.name: unknown name 'rnd'; known names: barabasi_albert, complete"),
    ("network.latency=moon", "network.latency: unknown name 'moon'; known names: aws_2025"),
    ("network.shares=moon", "network: unknown share table 'moon'; known: bitcoin_2015"),
    ("network.bandwidth=moon", "network: unknown bandwidth table 'moon'; known: gervais2016"),
    ("learning.dataset.name=digit", "learning.dataset.name: unknown name 'digit' (did you mean 'digits'?)"),
    (
        "learning.model.name=mlpp",
        "learning.model.name: unknown name 'mlpp' (did you mean 'mlp'?); known names: cnn",
    ),
    (
        "learning.optimiser.name=adm",
        "learning.optimiser.name: unknown name 'adm' (did you mean 'adam'?); known names: adam",
    ),
    (
        "adversaries=[{name: sign_flp, count: 1}]",
        "adversaries.0.name: unknown name 'sign_flp' (did you mean 'sign_flip'?)",
    ),
    (
        "adversaries=[{name: 'no_such_module:Mine', count: 1}]",
        "adversaries.0.name: module 'no_such_module' cannot be imported; start in its folder",
    ),
    (
        "adversaries=[{name: 'json:Mine', count: 1}]",
        "adversaries.0.name: json: unknown name 'Mine'; known names: ",
    ),
    ("chain.profile=app", "chain.profile: unknown name 'app'"),
    (
        "protocol={name: all_reduce, rule: {name: mdian}}",
        "protocol.rule.name: unknown name 'mdian' (did you mean 'med",
    ),
]

PARAMS = [
    ("topology.params.degre=3", "topology.params: unknown parameter 'degre'; there are none"),
    (
        "learning.model.params.hiden=[3]",
        "learning.model.params: unknown parameter 'hiden' (did you mean 'hidden'?)",
    ),
    ("learning.dataset.params.size=3", "learning.dataset.params: unknown parameter 'size'"),
    (
        "learning.optimiser.params.bta=0.5",
        "learning.optimiser.params: unknown parameter 'bta' (did you mean 'beta'?)",
    ),
    (
        "learning.optimiser.params.beta=2",
        "learning.optimiser.params: beta: must be at least 0 and below 1, got 2",
    ),
    (
        "adversaries=[{name: sign_flip, count: 1, params: {scal: 1}}]",
        "adversaries.0.params: unknown parameter 'scal' (did you mean 'scale'?); known parameters: scale",
    ),
    (
        "adversaries=[{name: sign_flip, count: 1, params: {scale: big}}]",
        "adversaries.0.params.scale: must be a number, got 'big'",
    ),
    (
        "protocol={name: all_reduce, rule: {name: trimmed_mean, params: {k: 1}}}",
        "protocol.rule.params: unknown parameter 'k'",
    ),
    (
        "learning.model.params.hidden=[0]",
        "learning.model.params: hidden: every number must be at least 1, got [0]",
    ),
]

WRONG_TYPES_OF_PARAMS = [
    "learning.model.params.hidden=3",
    "learning.model.params.hidden=[a]",
    "learning.model.params.lanes=x",
    "learning.optimiser.params.beta=x",
    "contracts.deposit_wei=1.5",
]

SIZES = [
    ("adversaries=[{name: sign_flip, count: 3}]", "3 leaves no honest majority (b=3 of n=6); use at most 2"),
    (
        "adversaries=[{name: sign_flip, fraction: 0.6}]",
        "0.6 leaves no honest majority (b=4 of n=6); use at most 0.3333",
    ),
    (
        "topology={name: random_regular, params: {degree: 6}}",
        "6 peers cannot have 6 neighbours each; use a degree",
    ),
    ("topology={name: watts_strogatz, params: {degree: 9}}", "topology: "),
    ("network.uplink_mbps=0", "--set network.uplink_mbps: got 0; allowed is a number of at least 0.001"),
    ("network.downlink_mbps=-3", "--set network.downlink_mbps: got -3; allowed is a number of at least 0.001"),
    (
        "protocol.validators=3",
        "3 validators and as many targets need more than 6 peers, got 6; lower validators to 2",
    ),
    (
        "contracts.assumed_byzantine=3",
        "3 Byzantine peers could be half of the contributors (n=6, validators=0); use at most 2",
    ),
    (
        "contracts={commit_s: 5, vote_s: 11}",
        "contracts.commit_s: 5 s is too short to download missing gradients and compute one (0 s) and to get "
        "transactions included (12 s), after requesting these gradients (12 s); use at least 24; "
        "contracts.vote_s: 11 s is too short",
    ),
    ("contracts.deal_s=10", "use at least 16, or leave it out, and simdfl chooses"),
    ("peers.count=3", "peers.count: got 3; allowed is a whole number of at least 4"),
    ("protocol.steps=0", "--set protocol.steps: got 0; allowed is a whole number of at least 1"),
]

OPTIONS = [
    (
        ["--set", "protocol.steps"],
        "--set protocol.steps: allowed is key.path=value, for instance protocol.steps=50",
    ),
    (["--set", "=3"], "--set =3: allowed is key.path=value"),
    (["--set", "seed=[1"], "--set seed: this is not YAML"),
    (["--set", "protocol.stepps=3"], "--set protocol.stepps: unknown key (did you mean 'steps'?)"),
    (["--set"], "argument --set: expected one argument; try: simdfl run --help"),
    (["--seed", "-1"], "--seed: got -1; allowed is a whole number of at least 0"),
    (["--seed", "x"], "argument --seed: invalid int value: 'x'; try: simdfl run --help"),
    (["--steps", "3"], "unrecognized arguments: --steps 3; try: simdfl run --help"),
    (["--protocol", "verifed"], "protocol.name: unknown name 'verifed'"),
    (["--out", ""], "--out: got ''; allowed is the path of a folder, without control characters"),
]


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Work in an empty folder; runs are assembled in this process and never started."""

    def only_build(
        scenarios: dict[str, Any], console: object, resumed: object, inherited: object
    ) -> dict[str, Any]:
        for scenario in scenarios.values():
            build(scenario)
        raise AssertionError("no mistake was found")

    monkeypatch.setattr("simdfl.execution.scenarios.run_scenarios", only_build)
    monkeypatch.chdir(tmp_path)
    return tmp_path


def check_refused(capsys: pytest.CaptureFixture[str], here: Path, arguments: list[str], sentence: str) -> None:
    before = sorted(here.rglob("*"))
    assert cli.main(["run", *arguments]) == 2
    output = capsys.readouterr()
    assert output.out == ""
    assert output.err.startswith("simdfl: ")
    assert len([line for line in output.err.splitlines() if not line.startswith("simdfl: note: ")]) == 1
    assert sentence in output.err
    assert sorted(here.rglob("*")) == before


@pytest.mark.parametrize("content, sentence", FILES)
def test_files(capsys: Any, here: Path, content: bytes | str | None, sentence: str) -> None:
    (here / "x.yaml").write_bytes(content if isinstance(content, bytes) else b"name: x\n")
    path = "x.yaml" if isinstance(content, bytes) else content
    check_refused(capsys, here, [] if path is None else [path], f"simdfl: {sentence}")


@pytest.mark.parametrize("override, sentence", [*NAMES, *PARAMS])
def test_unknown_names(capsys: Any, here: Path, override: str, sentence: str) -> None:
    check_refused(capsys, here, [QUICK, "--set", override], f"simdfl: {sentence}")


@pytest.mark.parametrize("override", WRONG_TYPES_OF_PARAMS)
def test_wrong_types_of_parameters(capsys: Any, here: Path, override: str) -> None:
    check_refused(capsys, here, [QUICK, "--set", override], override.split("=")[0].split(".")[-1])


@pytest.mark.parametrize("override, sentence", SIZES)
def test_impossible_sizes(capsys: Any, here: Path, override: str, sentence: str) -> None:
    check_refused(capsys, here, [QUICK, "--set", override], sentence)


def test_half_a_link(capsys: Any, here: Path) -> None:
    odd = ["--set", "peers.count=7", "--set", "topology={name: random_regular, params: {degree: 3}}"]
    check_refused(
        capsys, here, [QUICK, *odd], "7 peers with 3 neighbours each make half a link; make one of them even"
    )


@pytest.mark.parametrize("options, sentence", OPTIONS)
def test_options(capsys: Any, here: Path, options: list[str], sentence: str) -> None:
    check_refused(capsys, here, [QUICK, *options], f"simdfl: {sentence}")


def test_a_mistake_in_a_baseline_names_its_line(capsys: Any, here: Path) -> None:
    (here / "x.yaml").write_text("name: x\nbaselines:\n  calm:\n    protocol.stepps: 3\n")
    check_refused(capsys, here, ["x.yaml"], "simdfl: x.yaml:4 baselines.calm.protocol.stepps: unknown key")


def test_no_baselines_forgives_an_unknown_name_in_a_baseline(here: Path) -> None:
    (here / "x.yaml").write_text("name: x\nbaselines:\n  calm: {peers.device: abacus}\n")
    assert cli.main(["run", "x.yaml"]) == 2
    with pytest.raises(AssertionError, match="no mistake was found"):
        cli.main(["run", "x.yaml", "--no-baselines"])


@pytest.mark.parametrize(
    "out, words",
    [
        ("file", "is a file; choose another folder with --out"),
        ("foreign", "is not empty and holds no run; choose another folder with --out"),
        ("file/below", "cannot be written"),
        ("file/far/below", "cannot be written"),
        ("/proc/simdfl", "/proc/simdfl: cannot be written, /proc is not writable"),
        ("/proc/far/below", "cannot be written"),
        (".", "is not empty and holds no run"),
        ("empty/..", "is not empty and holds no run"),
        ("/", "is not empty and holds no run"),
    ],
)
def test_unwritable_output(capsys: Any, here: Path, out: str, words: str) -> None:
    (here / "file").write_text("in the way")
    (here / "foreign").mkdir()
    (here / "foreign" / "thesis.tex").write_text("precious")
    (here / "empty").mkdir()
    check_refused(capsys, here, [QUICK, "--out", out], words)


def test_mistakes_cross_the_process_boundary(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """With a baseline both runs are made in worker processes; one refuses, and its traceback stays hidden."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    twin = "baselines.twin={protocol.name: all_reduce}"
    assert cli.main(["run", QUICK, "--set", twin, "--set", "peers.device=abacus", "--out", "out"]) == 2
    output = capsys.readouterr()
    assert output.out == ""
    assert output.err.startswith("simdfl: ")
    assert "peers.device: unknown name 'abacus'; known names: gpu_h100" in output.err
    assert output.err.count("\n") == 1
    assert list(tmp_path.iterdir()) == []
