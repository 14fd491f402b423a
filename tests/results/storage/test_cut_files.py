"""A file of a run or a sweep that is cut short gets one sentence: no traceback, and no violation."""

import io
import shutil
from contextlib import suppress

import numpy as np
import pytest

import simdfl
from simdfl.auditing.codes import Code
from simdfl.auditing.findings import Damaged
from simdfl.auditing.reading import require_whole_state
from simdfl.errors import UserError
from simdfl.execution.result_cache import ResultCache
from simdfl.learning.optimisation.optimisers import OPTIMISERS, make_optimiser
from tests.support.audited_run import audit, publish, run_once

LIAR = "adversaries=[{name: sign_flip, count: 1}]"
SERVER = {"protocol": {"name": "parameter_server", "steps": 1}, "learning.model": "logistic"}


def cuts(file, places=4):
    """Leave ever more of a file, and at last all of it again."""
    content = file.read_bytes()
    for end in np.linspace(0, len(content) - 3, places, dtype=int) if content else ():
        file.write_bytes(content[:end])
        yield end
    file.write_bytes(content)


@pytest.mark.parametrize("name", OPTIMISERS)
def test_every_cut_of_a_shipped_optimisers_state_is_damage(name):
    optimiser = make_optimiser(name, {}, 0.1)
    state = optimiser.state_bytes(optimiser.init(np.ones(3, np.float32)))
    require_whole_state("it", io.BytesIO(state), name)
    for end in range(len(state)):
        with pytest.raises(Damaged):
            require_whole_state("it", io.BytesIO(state[:end]), name)


@pytest.mark.extended
@pytest.mark.parametrize("policy", ["step", pytest.param("epoch", marks=pytest.mark.slow)])
def test_an_audit_finds_damage_and_no_violation(policy, tmp_path):
    folder = publish(tmp_path / "run", run_once(LIAR, f"protocol.anchoring.policy={policy}"))
    for file in sorted(folder.iterdir()):
        for end in cuts(file):
            outcome = audit(folder, 2)
            assert outcome.verdict == "not derived", (file.name, end)
            may_be_whole = file.name == "exceptions.bin" and end == 0
            assert may_be_whole or Code.DAMAGED_FILE in outcome.findings.not_derived_codes, (file.name, end)


def test_kept_results_are_right_or_refused(tmp_path):
    results = {str(key): {"steps": [key] * 700} for key in range(6)}
    with ResultCache(tmp_path / "kept") as kept:
        for key, result in results.items():
            kept.keep(key, result, {})
    refused = 0
    for _ in cuts(tmp_path / "kept", 100):
        try:
            with ResultCache(shutil.copyfile(tmp_path / "kept", tmp_path / "copy")) as kept:
                assert all(results[key] == result for key, result in kept.find(results).items())
                assert kept.keys() <= results.keys()
        except UserError:
            refused += 1
    assert refused > 90


@pytest.mark.extended
def test_a_stored_run_is_as_it_was_or_refused(tmp_path):
    def content():
        run = simdfl.load(folder)
        return repr((run.figures, run.steps, run.peers, run.weights))

    folder = simdfl.simulate(SERVER).save(tmp_path / "run")
    whole = content()
    for file in sorted(folder.iterdir()):
        for _ in cuts(file):
            with suppress(UserError):
                assert content() == whole
    text = (folder / "scenario.yaml").read_text()
    (folder / "scenario.yaml").write_text(text[: text.index("  batch_size")])
    with pytest.raises(UserError, match="cut short"):
        content()
