"""A new user's edits of the demo run at once, or after the edits that the first refusal prints."""

from __future__ import annotations

import re
from functools import reduce
from operator import getitem
from pathlib import Path
from typing import Any

import pytest
import yaml

import simdfl
from simdfl import cli
from simdfl.errors import UserError
from simdfl.scenario import Loaded, load
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.review import ALL_CURED, SOME_CURED
from simdfl.scenario.sweeps.points import load_plan
from simdfl.simulation import build

pytestmark = pytest.mark.extended
DEMO = re.sub(r" *#.*", "", (SHIPPED / "byzantine_30pct.yaml").read_text())
DEMO = DEMO.replace("  steps: 120\n", "  steps: 120\n  validators: 2\n")
DEMO += "contracts:\n  assumed_byzantine: 6\n  deposit_wei: 32_000_000_000_000_000_000\n"
"""The demo, with some keys of verification that users edit."""
SMALL = "name: small\npeers: {count: 6}\nprotocol: {name: all_reduce, steps: 2}\n"
FILE = Path("mine.yaml")
EDIT = re.compile(r"  (add|change|remove) +([\w.]+)(?:: (.*?))?(?:  # mine.yaml:(\d+))?")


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
    "half": {"fraction: 0.3": "fraction: 0.5"},
    "label_flip": {"name: sign_flip": "name: label_flip"},
    "ring": {"name: random_regular": "name: ring"},
    "10_peers": {"count: 20": "count: 10"},
    "bandwidth": {"bandwidth: simblock_2019": "bandwidth: 1"},
    "churn": under("peers", "churn: 0.1"),
    "ethereum": {"profile: app_chain": "profile: ethereum"},
    "fedavg": {"name: verified": "name: fedavg"},
    "gossip": {"name: verified": "name: gossip"},
    "cnn": {"name: mlp": "name: cnn"},
    "epsilon": under("learning", "privacy: {epsilon: 8}"),
    "packet_loss": under("network", "packet_loss: 0.1"),
    "lr": under("learning", "lr: 0.01"),
    "epochs": under("learning", "local_epochs: 5"),
    "fedprox": {"name: verified": "name: fedprox"},
    "krum_as_protocol": {"name: verified": "name: krum"},
    "star": {"name: random_regular": "name: star"},
    "degree": {"degree: 6": "degree: 25"},
    "odd_degree": {"degree: 6": "degree: 5"} | {"count: 20": "count: 21"},
    "4_peers": {"count: 20": "count: 4"},
    "percent": {"fraction: 0.3": "fraction: 30"},
    "latency": {"  latency: simblock_2019\n": "  latency: 50\n"},
    "mbps": {"bandwidth: simblock_2019": "bandwidth: 100 Mbps"},
    "validators": {"validators: 2": "validators: 25"},
    "bulyan": under("protocol", "rule: bulyan") | {"name: verified": "name: parameter_server"},
    "secure_aggregation": under("protocol", "secure_aggregation: true"),
    "gpu": {"laptop_cpu": "gpu"},
    "crash": {"name: sign_flip": "name: crash"},
    "stragglers": under("peers", "stragglers: 0.2"),
    "stake": {"deposit_wei: 32_000_000_000_000_000_000": "stake: 32"},
    "assumed": {"assumed_byzantine: 6": "assumed_byzantine: 10"},
    "alpha": under("learning", "alpha: 0.1"),
    "rollback": under("protocol", "rollback: true"),
    "churn_at_top": {"seed: 1\n": "seed: 1\nchurn: 0.1\n"},
    "scale": {"    params:\n      scale: 1000\n": "    scale: 10\n"},
    "partitioned_tolerant": under("protocol", "exchange: partitioned") | {"name: portable": "name: tolerant"},
    "short_rollback": under("protocol", "rollback_steps: 5\n  checks: 0"),
    "pause": under("contracts", "pause: true"),
    "partitioned": under("protocol", "partitioned: true"),
    "not_iid": under("learning", "iid: false"),
    "churn_group": under("peers", "churn: {fraction: 0.1}"),
    "two_peers": {"count: 20": "count: 2"},
    "seldom": {"    start_step: 20\n": "    start_step: 20\n    probability: 0.2\n"},
    "seldom_in_params": {"      scale: 1000\n": "      scale: 1000\n      probability: 0.25\n"},
    "top_tenth": under("learning", "compression: {name: topk, params: {ratio: 0.1}}"),
    "two_devices": {"device: laptop_cpu": "device: [laptop_cpu, raspberry_pi]"},
    "two_bandwidths": {"bandwidth: simblock_2019": "bandwidth: [10, 100]"},
    "list_of_one": {"validators: 2": "validators: [3]"},
    "logistic": {"name: mlp": "name: logistic_regression"},
    "one_width": {"hidden: [64]": "hidden: 128"},
    "weight_decay": under("learning", "weight_decay: 0.001"),
    "clients": {"count: 20\n  device: laptop_cpu": "clients: 30\n  device: raspberry_pi"},
    "cohort": under("protocol", "clients_per_round: 10"),
    "no_schedule": {"name: cosine": "name: none"},
    "robust_fedavg": {"name: verified": "name: fedavg\n  rule: median"},
    "three_at_once": {"count: 20": "cout: 12"}
    | {"name: sign_flip": "name: lable_flip"}
    | {"profile: app_chain": "profile: ethereum"},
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


def follow(message: str) -> Loaded:
    """Edit the file from the printed text alone; a line to add is pasted at its end."""
    conflicts, heading, edits = message.partition(ALL_CURED + "\n")
    assert heading, message
    assert all(re.match(r"mine.yaml:\d+ \w", line) for line in conflicts.splitlines()), message
    text = FILE.read_text()
    data = yaml.safe_load(text)
    pasted = ""
    for edit in edits.splitlines():
        verb, key, value, line = EDIT.fullmatch(edit).groups()
        *above, last = (int(part) if part.isdecimal() else part for part in key.split("."))
        if verb == "add":
            pasted += f"{key}: {value}\n"
            continue
        assert ("- " if isinstance(last, int) else f"{last}:") in text.splitlines()[int(line) - 1]
        holder = reduce(getitem, above, data)
        if verb == "change":
            holder[last] = yaml.safe_load(value)
        else:
            del holder[last]
            assert holder, "a heading without lines would be left"
    FILE.write_text(yaml.safe_dump(data) + pasted)
    assert cli.main(["run", str(FILE), "--show"]) == 0
    return load(FILE)


def assert_it_runs() -> None:
    assert build(load(FILE, ["protocol.steps=2"]).scenario).run().completed


@pytest.mark.slow
@pytest.mark.parametrize("name", ACCEPTED)
def test_the_first_try_runs(name: str) -> None:
    FILE.write_text(edited(ACCEPTED[name]))
    assert cli.main(["run", str(FILE), "--show"]) == 0
    assert_it_runs()


@pytest.mark.slow
@pytest.mark.parametrize("name", REFUSED)
def test_the_second_try_runs(name: str, capsys: Any) -> None:
    follow(refusal(edited(REFUSED[name]), capsys, "--show"))
    assert_it_runs()


@pytest.mark.parametrize(
    ("name", "key", "value"),
    [
        ("half", "byzantine_count", 9),
        ("ring", "byzantine_count", 6),
        ("bandwidth", "network.downlink_mbps", 1),
        ("epsilon", "learning.privacy.dp.epsilon", 8),
        ("fedavg", "protocol.rule.name", "weighted_mean"),
        ("krum_as_protocol", "protocol.name", "parameter_server"),
        ("stake", "contracts.deposit_wei", 32 * 10**18),
        ("pause", "contracts.absence", "pause"),
        ("partitioned", "protocol.exchange", "partitioned"),
        ("not_iid", "learning.partition.name", "dirichlet"),
        ("three_at_once", "peers.count", 12),
        ("top_tenth", "learning.compression.params", {"chunk": 1000, "keep": 100}),
        ("no_schedule", "learning.optimiser.schedule.name", "constant"),
        ("list_of_one", "protocol.validators", 3),
        ("weight_decay", "learning.optimiser.params", {"decay": 0.001}),
        ("clients", "peers.device", "raspberry_pi"),
        ("cohort", "sampled_count", 10),
        ("robust_fedavg", "protocol.rule.name", "median"),
    ],
)
def test_a_cure_keeps_what_was_meant(name: str, key: str, value: Any, capsys: Any) -> None:
    scenario = follow(refusal(edited(REFUSED[name]), capsys, "--show")).scenario
    assert reduce(getattr, key.split("."), scenario) == value


@pytest.mark.parametrize("line", ["seeds: [1, 2]", "peers.byzantine: some", "learning.dp: 3"])
def test_no_edit_writes_a_value_that_is_refused(line: str, capsys: Any) -> None:
    message = refusal(SMALL + line, capsys)
    assert "allowed is" in message
    assert not EDIT.search(message)


@pytest.mark.parametrize(("name", "period"), [("seldom", 5), ("seldom_in_params", 4)])
def test_a_probability_becomes_a_period(name: str, period: int, capsys: Any) -> None:
    [group] = follow(refusal(edited(REFUSED[name]), capsys, "--show")).scenario.adversaries
    assert (group.period, group.params) == (period, {"scale": 1000})


def test_a_probability_that_is_no_period_is_not_rounded_to_one(capsys: Any) -> None:
    odd = {old: new.replace("0.2", "0.7") for old, new in REFUSED["seldom"].items()}
    assert "period: 1" not in refusal(edited(odd), capsys, "--show")


def test_a_cohort_beyond_the_peers_becomes_no_small_share(capsys: Any) -> None:
    scenario = follow(refusal(edited(under("protocol", "clients_per_round: 50")), capsys, "--show")).scenario
    assert (scenario.peers.count, scenario.protocol.participation) == (50, 1)


def test_a_list_of_bandwidths_goes_to_the_peers_in_turn(capsys: Any) -> None:
    world = build(follow(refusal(SMALL + "network:\n  uplink_mbps: [10, 100]\n", capsys)).scenario)
    assert list(world.network.conditions.up_bps[:6]) == [1e7, 1e8] * 3


@pytest.mark.parametrize(
    ("line", "column", "values"),
    [
        ("seed: [4, 5]", "seed", [4, 5]),
        ("seeds: [4, 5]", "seed", [4, 5]),
        ("learning.batch_size: [4, 8]", "learning.batch_size", [4, 8]),
        ("protocol.rule: [mean, median]", "protocol.rule.name", ["mean", "median"]),
        ("topology.params.degree: [2, 4]", "topology.params", [{"degree": 2}, {"degree": 4}]),
    ],
)
def test_a_list_leads_to_a_sweep_of_its_values(line: str, column: str, values: Any, capsys: Any) -> None:
    sweep = re.search(r"\{name: compare.*\}", refusal(SMALL + line, capsys))[0]
    FILE.write_text(SMALL)
    Path("compare.yaml").write_text(sweep)
    found = [reduce(getattr, column.split("."), run.scenario) for run in load_plan("compare.yaml").runs]
    assert [value for place, value in enumerate(found) if value not in found[:place]] == values


@pytest.mark.parametrize(
    "line", ["learning: {early_stopping: true}", "adversaries: [{name: sign_flip, count: 1, params: {zeal: 2}}]"]
)
def test_no_edit_drops_what_has_no_place(line: str, capsys: Any) -> None:
    assert not EDIT.search(refusal(SMALL + line, capsys, "--show"))


@pytest.mark.parametrize(("name", "hint"), [("sign_flip", "scale"), ("mine:Attack", "under params")])
def test_an_unknown_key_is_told_what_params_can_take(name: str, hint: str, capsys: Any) -> None:
    assert hint in refusal(SMALL + f"adversaries: [{{name: '{name}', count: 1, zeal: 2}}]", capsys)


def test_a_cure_leaves_no_value_where_the_protocol_ignores_it(capsys: Any) -> None:
    loaded = follow(refusal("name: x\nbaselines:\n  other: {rule: krum}\n", capsys, "--show"))
    other = loaded.baselines["other"].protocol
    assert (loaded.scenario.protocol.name, other.name, other.rule.name) == (
        "verified",
        "parameter_server",
        "krum",
    )


def test_a_new_fault_joins_those_that_are_there(capsys: Any) -> None:
    text = SMALL + "faults:\n  - {name: late, count: 1}\nchurn: 0.5\n"
    faults = follow(refusal(text, capsys)).scenario.faults
    assert [(group.name, group.size(6)) for group in faults] == [("late", 1), ("churn", 3)]


@pytest.mark.parametrize(
    "text",
    [
        SMALL + "network:\n  bandwidth: 5\n",
        SMALL + "network:\n",
        SMALL + "network:\n  shares: bitcoin_2091\n",
        "name: x\nprotocol: krum\n",
        "name: x\npeers: 8\n"
        "protocol:\n  name: all_reduce\n  rule: bulyan\nadversaries: [{name: zero, count: 2}]\n",
    ],
)
def test_edits_fit_short_forms_and_leave_no_empty_section(text: str, capsys: Any) -> None:
    follow(refusal(text, capsys))


@pytest.mark.parametrize("block", ["{peers: {churn: 0.5}}", "{protocol: fedavg}", "{protocol: btard, peers: 4}"])
def test_a_baseline_is_cured_in_its_own_block(block: str, capsys: Any) -> None:
    scenario = follow(refusal(SMALL + f"baselines:\n  other: {block}\n", capsys, "--show")).scenario
    FILE.write_text(SMALL)
    assert scenario.model_copy(update={"baselines": {}}) == load(FILE).scenario


@pytest.mark.slow
def test_show_a_run_in_workers_and_python_tell_the_same(capsys: Any) -> None:
    text = SMALL + "baselines:\n  other: {learning.model: {name: logistic, params: {hidden: [3]}}}\n"
    shown = refusal(text, capsys, "--show")
    assert refusal(text, capsys).endswith(shown)
    with pytest.raises(UserError) as refused:
        simdfl.simulate(FILE)
    assert f"{refused.value}\n" == shown
    follow(shown)


def test_conflicts_without_a_cure_are_all_listed(capsys: Any) -> None:
    message = refusal(SMALL + "seed: many\ntopology: zzz\nlearning: {batch_size: -1}\nchurn: 1\n", capsys)
    assert sorted(re.findall(r"^mine.yaml:(\d)", message, re.MULTILINE)) == list("4567")
    assert SOME_CURED in message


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


def test_conflicts_of_the_scenario_and_of_a_baseline_are_cured_each_in_its_place(capsys: Any) -> None:
    loaded = follow(refusal(SMALL + "churn: 1\nbaselines:\n  other: {network.packet_loss: 0.1}", capsys))
    assert loaded.scenario.network.loss == 0
    assert loaded.baselines["other"].network.loss == 0.1


def test_adversaries_are_not_placed_at_peers_with_a_fault(capsys: Any) -> None:
    groups = "adversaries:\n- {name: zero, peers: [1, 5]}\nfaults: [{name: late, peers: [0, 4]}]"
    follow(refusal("name: x\npeers: 8\ntopology: ring\n" + groups, capsys))


def test_the_dropout_of_a_model_is_not_taken_for_a_fault(capsys: Any) -> None:
    assert "faults" not in refusal(SMALL + "learning: {dropout: 0.5}", capsys)


def test_a_misplaced_name_in_a_malformed_list_is_refused(capsys: Any) -> None:
    assert "adversaries.0: got a list" in refusal(SMALL + "adversaries: [[{name: crash}]]", capsys)


def test_a_conflict_without_a_cure_hides_no_other_across_sections(capsys: Any) -> None:
    text = (
        SMALL.replace("all_reduce", "gossip_sgd")
        + "faults: [{name: late, peers: [9]}]\ntopology: {params: {degree: 7}}"
    )
    assert re.findall(r"^mine.yaml:(\d)", refusal(text, capsys), re.MULTILINE) == ["5", "4"]


def test_the_cure_for_a_copy_of_the_demo_holds_once_that_is_edited(capsys: Any) -> None:
    text = edited(under("learning", "privacy: {dp: {epsilon: 8, unit: sample}}"))
    assert follow(refusal(text, capsys)).scenario.protocol.arithmetic.name == "exact"


@pytest.mark.parametrize("line", ["topology: 'strangers:graph'", "learning: {dataset: cifar10}"])
def test_show_neither_imports_nor_downloads(line: str, capsys: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SIMDFL_DATA", str(Path.cwd()))
    monkeypatch.setattr("simdfl.learning.datasets.find_copy", lambda *_: None)
    monkeypatch.setattr("simdfl.learning.loaders.published_files.download", lambda *_: pytest.fail("downloads"))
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
    def interrupt(*_: Any) -> None:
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
