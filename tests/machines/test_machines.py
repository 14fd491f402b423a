"""What `spec/` holds is met with other instruction sets, threads, forms and libraries, and on arm64."""

import json
import os
import subprocess
import sys

import pytest

from tests.learning.portable.vectors import MODELS, ROUNDS
from tests.machines.install import LIBRARIES, ROOT, Missing, machine, oldest
from tests.support.audited_run import build_run, publish
from tests.support.small_runs import UNCHECKED

OTHER_CPU = {"XLA_FLAGS": "--xla_cpu_max_isa=SSE4_2", "NPROC": "4", "PJRT_NPROC": "4"}


def probe(python, variables, *arguments):
    """Return what a machine says of itself, if it has derived everything."""
    variables = os.environ | {"SIMDFL_COMPILATION_CACHE": "off"} | variables
    command = [*python, "-m", "tests.machines.probe", *arguments]
    done = subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    assert found["audits"] == [["derived with lies", 5]] * (1 + ("--runs" in arguments))
    assert found["wrong_vectors"] == found["wrong_gradients"] == []
    return found


@pytest.fixture(scope="module")
def everything(tmp_path_factory):
    """The probe's arguments for all models, and for a run made here, with rounds and a partition."""
    settings = ("protocol.arithmetic.name=portable", "protocol.steps=5", "learning.partition={name: dirichlet}")
    folder = publish(tmp_path_factory.mktemp("machines") / "run", build_run(*UNCHECKED, *settings, *ROUNDS).run())
    return "--models", *MODELS, "--runs", str(folder)


def installed(name):
    try:
        return machine(name)
    except Missing as lack:
        pytest.skip(str(lack))


@pytest.mark.extended
def test_another_instruction_set_and_four_threads():
    found = probe([sys.executable], OTHER_CPU)["environment"]
    assert (found["threads"], found["xla_flags"]) == ("4", OTHER_CPU["XLA_FLAGS"])


@pytest.mark.parametrize(
    "variables", [OTHER_CPU, {"SIMDFL_PORTABLE_FORM": "int8"}], ids=["SSE4.2 and four threads", "without float64"]
)
@pytest.mark.slow
def test_all_models_with_other_settings(variables, everything):
    probe([sys.executable], variables, *everything)


@pytest.mark.slow
def test_the_oldest_libraries(everything):
    found = probe(*installed("oldest"), *everything)["environment"]
    assert {f"{name}=={found[name].removesuffix('.0')}" for name in ("jax", "numpy")} <= {*map(oldest, LIBRARIES)}


@pytest.mark.slow
def test_the_newest_libraries(everything):
    probe(*installed("newest"), *everything)


@pytest.mark.slow
def test_arm64(everything):
    assert probe(*installed("arm64"), *everything)["environment"]["machine"] == "aarch64"
