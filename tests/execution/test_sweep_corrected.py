"""A dry run refuses what the runs would, and a sweep with failed runs leaves its folder to its correction."""

import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.execution.sweep import check_folder, failure, open_folder
from simdfl.results.sweeps.sweep_tables import collect_sweep, write_sweep
from simdfl.scenario.from_python import plan_given
from tests.execution.sweeping import BASE, run_sweep

FEEDBACK = "{name: int8, error_feedback: 0.5}"
SMALL = f"name: mine\n{BASE}set: {{protocol.steps: 1, peers.count: 6, learning.model: logistic}}\n"


@pytest.mark.parametrize(
    ("varied", "named"),
    [
        ("grid: {peers.device: [gpu_a100], network.uplink_mbps: [10, 100]}", "gpu_a100"),
        ("grid: {network.uplink_mbps: [10, 100], peers.device: [gpu_h100, gpu_a100]}", "gpu_a100"),
        ("variants: {chain: {usual: {}, mine: {chain.profile: etherium}}}", "etherium"),
        ("grid: {protocol.name: [all_reduce], adversaries: [[{name: bias_beacon, count: 1}]]}", "bias_beacon"),
        ("grid: {protocol.name: [all_reduce, verified], adversaries: [[{name: withhold_reveal, count: 1}]]}", ""),
        (f"grid: {{protocol.name: [btard, all_reduce], learning.compression: [{FEEDBACK}, none]}}", ""),
    ],
)
def test_a_dry_run_refuses_a_value_only_if_every_run_with_it_would_fail(tmp_path, varied, named):
    (tmp_path / "mine.yaml").write_text(SMALL + varied)
    ended = run_sweep("mine.yaml", "--dry-run", cwd=tmp_path)
    assert ended.returncode == (2 if named else 0)
    assert named in ended.stderr
    assert not (tmp_path / "sweeps").exists()


def planned(*devices, name="mine"):
    return plan_given({"protocol": {"name": "all_reduce"}}, {"name": name, "grid": {"peers.device": devices}})


def store(folder, plan):
    """Leave the tables of a sweep in which the device "typo" has failed."""
    open_folder(folder, plan).close()
    outcomes = {key: "failed" if job.peers.device == "typo" else "completed" for key, job in plan.jobs.items()}
    done = {key: failure("all_reduce", "") | {"outcome": outcome} for key, outcome in outcomes.items()}
    write_sweep(folder, collect_sweep(plan, done))


@pytest.mark.parametrize("before", [["typo"], ["server_cpu", "typo"]])
def test_a_corrected_sweep_takes_over_the_folder_but_not_its_tables(tmp_path, before):
    store(tmp_path, planned(*before))
    open_folder(tmp_path, planned(*before)).close()
    assert len(simdfl.load(tmp_path).runs) == len(before)
    open_folder(tmp_path, planned("server_cpu", "gpu_h100")).close()
    with pytest.raises(UserError, match="unfinished"):
        simdfl.load(tmp_path)


@pytest.mark.parametrize(
    ("before", "name"), [(["laptop_cpu", "typo"], "mine"), (["server_cpu"], "mine"), (["typo"], "other")]
)
def test_any_other_sweep_keeps_its_folder(tmp_path, before, name):
    store(tmp_path, planned(*before, name=name))
    with pytest.raises(UserError, match="another sweep"):
        check_folder(tmp_path, planned("server_cpu", "gpu_h100"))
