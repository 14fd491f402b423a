"""Every honest run can be audited at level 2, however its data and code were given, and wherever it lies."""

import subprocess
import sys

import numpy as np
import pytest

import simdfl

JOB = {"peers.count": 4, "protocol.steps": 3, "beacon.group": "ideal", "learning.model.name": "logistic"}
OWN_OPTIMISER = """import optax


def heavy(learning_rate):
    return optax.sgd(learning_rate, 0.5)
"""


def known_fault(reason):
    return pytest.mark.xfail(strict=True, raises=AssertionError, reason=reason)


def verdict_on(changes, folder, **options):
    run = simdfl.simulate(JOB | changes, baselines=False, twin=False)
    return simdfl.audit(run.save(folder), head=run.head, **options).verdict


@known_fault("A run's folder lacks public data that were given as arrays.")
def test_a_run_on_arrays_is_clean(tmp_path):
    samples = np.random.default_rng(0).normal(size=(200, 5))
    labels = (samples[:, 0] > 0).astype(int)
    assert verdict_on({"learning.dataset": (samples, labels)}, tmp_path / "run") == "clean"


@known_fault("The audit takes an optimiser of optax for the run's own code, which the manifest does not bind.")
def test_a_run_with_an_optimiser_of_optax_is_clean(tmp_path, own_sources):
    assert verdict_on({"learning.optimiser.name": "optax:lion"}, tmp_path / "run") == "clean"


@known_fault("The manifest binds no code that lies outside the working folder.")
def test_a_run_with_an_optimiser_from_a_package_is_clean_once_that_is_trusted(tmp_path, monkeypatch, own_sources):
    package = tmp_path / "src" / "audited_lab"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "steps.py").write_text(OWN_OPTIMISER)
    monkeypatch.syspath_prepend(package.parent)
    changes = {"learning.optimiser.name": "audited_lab.steps:heavy"}
    assert verdict_on(changes, tmp_path / "run", trust_code=package / "steps.py") == "clean"


@known_fault("`python -m simdfl audit` imports libraries from the working folder.")
def test_an_audit_that_is_started_as_a_module_takes_no_library_from_the_folder(tmp_path):
    marker = tmp_path / "imported.txt"
    for library in ("numpy", "pandas", "yaml", "rich"):
        (tmp_path / f"{library}.py").write_text(f"open({str(marker)!r}, 'w').close()\nraise SystemExit(9)\n")
    ended = subprocess.run([sys.executable, "-m", "simdfl", "audit", "."], cwd=tmp_path, capture_output=True)
    assert not marker.exists()
    assert ended.stdout.startswith(b"NOT DERIVED")  # the folder holds no run
