"""The audit of a partitioned exchange. Patched arithmetic stands for a forger that holds all keys."""

import os
import subprocess
import sys
from dataclasses import replace

import pytest

from simdfl.aggregation.checked_sum import Plan, make_plan
from spec.checker import derive
from tests.machines.test_machines import OTHER_CPU
from tests.support.audited_run import Forger, audit, build_run, found, left_open, publish, run_once
from tests.support.small_runs import NO_ROLLBACKS, PARTITIONED, attack

pytestmark = pytest.mark.extended
PORTABLE = (PARTITIONED, "protocol.arithmetic.name=portable", "protocol.clip_radius=0.3")
TOP_K = "learning.compression={name: top_k, params: {chunk: 16, keep: 4}}"


def test_an_honest_run_in_portable_arithmetic_is_clean_when_audited_with_another_instruction_set(tmp_path):
    folder = publish(tmp_path / "run", run_once(*PORTABLE))
    other = OTHER_CPU | {"OPENBLAS_CORETYPE": "Nehalem", "SIMDFL_COMPILATION_CACHE": "off"}
    command = [sys.executable, "-m", "simdfl", "audit", str(folder), "--level", "2"]
    assert subprocess.run(command, env=os.environ | other, capture_output=True).returncode == 0


@pytest.mark.parametrize("more", [(), (TOP_K,), (attack("withhold_report", 1),)])
def test_an_independent_implementation_reproduces_the_final_weights_bit_for_bit(more, tmp_path):
    """`spec.checker` recomputes a published run in which peers aggregate partitions of the gradients."""
    result = run_once(*PORTABLE, NO_ROLLBACKS, "protocol.replay_steps=0", *more)  # it covers neither
    derived = derive(publish(tmp_path / "run", result))
    assert (derived.weights.tobytes(), derived.invalid, derived.unmet) == (result.params.tobytes(), 0, 0)


def flip(data):
    data[20] ^= 1


@pytest.mark.parametrize(
    ("name", "verdict", "code"),
    [
        ("aggregates.f32", "violation", "wrong_aggregate"),
        ("headers.bin", "not derived", "damaged_file"),
        ("sketches.bin", "not derived", "unpublished_gradient"),
    ],
)
def test_the_audit_detects_a_flipped_bit_in_the_published_aggregates_headers_or_sketches(
    name, verdict, code, tmp_path
):
    folder = publish(tmp_path / "run", run_once(NO_ROLLBACKS, PARTITIONED, attack("sign_flip", 1)))
    assert audit(folder, 2).verdict == "derived with lies"
    outcome = audit(Forger(folder, tmp_path / "copy").bytes_of(name, flip), 2)
    assert outcome.verdict == verdict
    assert code in found(outcome) + left_open(outcome)


@pytest.mark.parametrize(
    ("more", "shift", "code"),
    [((), 1e-6, "wrong_aggregate"), ((attack("sign_flip", 1), NO_ROLLBACKS), 0.2, "unexplained_aggregate")],
)
def test_a_false_aggregate_is_a_violation_even_if_all_peers_have_endorsed_it(
    more, shift, code, monkeypatch, tmp_path
):
    decode = Plan.decode
    with monkeypatch.context() as patch:
        patch.setattr(Plan, "decode", lambda plan, total: decode(plan, total) + shift)
        result = build_run(PARTITIONED, *more).run()
    assert code in found(audit(publish(tmp_path / "run", result), 2))


def test_aggregation_weights_that_wrongly_give_one_contributor_zero_are_a_violation(monkeypatch, tmp_path):
    def skewed(firsts, radius):
        plan = make_plan(firsts, radius)
        return replace(plan, factors=(0.0, *plan.factors[1:]))

    monkeypatch.setattr("simdfl.protocols.verified.partitioned.summing.make_plan", skewed)
    result = build_run(PARTITIONED, "protocol.clip_radius=10").run()
    assert set(found(audit(publish(tmp_path / "run", result), 2))) == {"wrong_plan"}
