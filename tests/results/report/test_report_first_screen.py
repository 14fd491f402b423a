"""What a reader needs to trust a report: its set-up, the keys that matter, and charts that hide nothing."""

from itertools import pairwise

import pandas as pd
import pytest

import simdfl
from simdfl.cli import main
from simdfl.errors import UserError
from simdfl.execution import sweep
from simdfl.results.metrics.columns import FIGURES
from simdfl.results.report.drawing import canvas, cap_loss, step_start_s
from simdfl.results.storage.folder_reader import read_folder
from simdfl.results.sweeps.sweep_setup import setup_of, setup_sentences
from simdfl.results.sweeps.sweep_tables import collect_sweep, write_sweep, write_unfinished
from simdfl.scenario.from_python import plan_given
from simdfl.support.formatting import format_duration
from simdfl.units import in_one_unit
from tests.results.made_up_sweeps import picture_of, sweep_of

KEYS = ["adversaries.0.count", "chain.block_time_s"]


@pytest.fixture
def plan():
    fixed = {"peers.count": 8, "network.loss": 0.01, "adversaries": [{"name": "sign_flip", "count": 1}]}
    return plan_given(
        "quick", {"name": "two", "set": fixed, "grid": {KEYS[0]: [0, 2], KEYS[1]: [2, 12]}, "seeds": 1}
    )


def test_the_setup_has_what_is_fixed_and_nothing_that_varies(plan):
    setup = setup_of(plan)
    assert (setup["base"], setup["attacks"]) == ("quick", ["sign_flip from step 0"])
    expected = {"peers.count": "8", "network.loss": "0.01", "adversaries.0.name": "sign_flip"}
    assert expected.items() <= setup["fixed"].items()
    assert setup["fixed"].keys().isdisjoint(["seed", *KEYS])


def test_the_target_is_stated_even_without_a_recorded_setup():
    figures = {"target_reached": [1, 1], "target_loss": [2.01, 1.74], "target_accuracy": [float("nan")] * 2}
    assert "1.74 to 2.01" in setup_sentences(sweep_of(KEYS[:1], {(0,): figures}))[-1]


@pytest.mark.extended
@pytest.mark.usefixtures("blank_pictures")
def test_an_interrupted_sweep_has_a_report_that_says_so(plan, tmp_path, monkeypatch, capsys):
    figures = dict.fromkeys(FIGURES) | {"accuracy": 0.5}
    done = sweep.failure("verified", "") | {"outcome": "completed", "figures": figures}

    def interrupted(work, jobs, *, kept, **options):
        assert main(["report", str(tmp_path)]) == 2  # as after a kill, there are no tables yet
        assert "unfinished" in capsys.readouterr().err
        for run in plan.runs[:3]:
            kept.keep(run.key, done, {})
        raise KeyboardInterrupt

    monkeypatch.setattr(sweep, "run_jobs", interrupted)
    with pytest.raises(KeyboardInterrupt):
        sweep.run_sweep(plan, tmp_path)
    assert main(["report", str(tmp_path)]) == 0
    assert "3 of 4 runs" in capsys.readouterr().out
    top = (tmp_path / "report.html").read_text(encoding="utf-8").partition("<section")[0]
    assert all(words in top for words in ("3 of 4 runs", "quick", "8 peers", "sign_flip"))
    with pytest.raises(UserError, match="unfinished"):
        simdfl.load(tmp_path)
    write_sweep(tmp_path, collect_sweep(plan, {run.key: done for run in plan.runs}))
    assert len(read_folder(tmp_path, unfinished=True).runs) == 4
    assert not (tmp_path / "unfinished").exists()


def test_an_axis_with_one_finished_value_is_not_reported_as_fixed(plan, tmp_path):
    figures = dict.fromkeys(FIGURES) | {"accuracy": 0.5}
    done = sweep.failure("verified", "") | {"outcome": "completed", "figures": figures}
    write_unfinished(tmp_path, plan, {plan.runs[0].key: done})
    part = read_folder(tmp_path / "unfinished")
    assert part.runs.attrs["setup"] == collect_sweep(plan, dict.fromkeys(plan.jobs, done)).runs.attrs["setup"]


def test_each_twin_runs_right_after_its_first_run(plan):
    plan = plan.choosing_twin(True)
    order = list(plan.jobs)
    assert order[:2] == [plan.runs[0].key, plan.twins.of[plan.runs[0].key]]
    assert set(order) == {run.key for run in plan.runs} | set(plan.twins.extra)


def test_the_first_step_begins_after_the_setup():
    assert [step_start_s(pd.Series([72.0, 76.0, 80.0, 120.0]), step) for step in (0, 1, 3)] == [68, 72, 80]
    assert step_start_s(pd.Series([72.0]), 0) == 0


@pytest.mark.parametrize(("peak", "is_cut"), [(1e24, True), (9.0, False)])
def test_a_diverged_loss_does_not_flatten_the_others(peak, is_cut):
    _, [axes] = canvas()
    curves = [pd.Series([2.3, 0.2]), pd.Series([2.3, peak, float("inf")])]
    for curve in curves:
        axes.plot(curve)
    cap_loss(axes, curves)
    assert (2.3 < axes.get_ylim()[1] < 5) == bool(axes.texts) == is_cut


def test_numbers_keep_three_digits_and_columns_one_unit():
    assert format_duration(105.65 * 60) == "106 min"
    assert in_one_unit([515_729_935_000, 10**12, 0]) == ("gwei", ["516", "1,000", "0"])
    assert in_one_unit([-(10**18), 10**12, -1]) == ("ETH", ["-1.000000", "0.000001", "0.000000"])


@pytest.mark.extended
def test_the_names_of_eleven_variants_do_not_overlap():
    points = {(f"clipped, trimmed mean {k}",): {"accuracy": [1, 1]} for k in range(11)}
    figure = picture_of(sweep_of(["variants.training"], points), "accuracy").narrow.figure
    figure.draw_without_rendering()
    boxes = [name.get_window_extent() for name in figure.axes[0].get_yticklabels()]
    assert len(boxes) == 11
    assert not any(left.overlaps(right) for left, right in pairwise(boxes))
