"""The test vectors and the run in `spec/` hold on whatever machine this is, for simdfl and for the checker."""

import gzip
import json
import re
import shutil
import subprocess
import sys
from dataclasses import replace

import numpy as np
import pytest

from contracts_model.beacon import Beacon
from contracts_model.court import Court
from contracts_model.deployment import _externals
from contracts_model.ledger import StepLedger
from contracts_model.registry import Registry
from contracts_model.treasury import Treasury
from simdfl.auditing import learning
from simdfl.auditing.report import as_text
from simdfl.crypto.hashing import keccak256
from simdfl.formats.defaults import complete_keys
from simdfl.learning.optimisation.optimisers import Optimiser
from simdfl.support.trees import value_at
from spec import checker
from tests.learning.portable.twins import OPERATIONS, by_twin
from tests.learning.portable.vectors import (
    HOST,
    MODELS,
    ROUNDS,
    SPEC,
    compute,
    gradient_digest,
    read,
    recorded,
    write,
)
from tests.support.audited_run import audit, build_run, left_open, publish

RUN, VECTORS = SPEC / "run", recorded()
CASES = VECTORS["cases"]


@pytest.fixture
def copy(tmp_path):
    return shutil.copytree(RUN, tmp_path / "run")


def test_simdfl_meets_the_vectors():
    assert {case["name"] for case in CASES} == {*OPERATIONS, *HOST}
    assert [case["name"] for case, output in zip(CASES, compute(CASES)) if output != case["output"]] == []


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_the_twin_meets_the_vectors(case):
    name, inputs = case["name"], read(case["inputs"])
    assert write(by_twin(name, *inputs) if name in OPERATIONS else HOST[name][1](*inputs)) == case["output"]


@pytest.mark.parametrize("name", MODELS)
@pytest.mark.slow
def test_models_have_the_recorded_gradients_in_any_lane(name):
    assert gradient_digest(name) == gradient_digest(name, lanes=3) == VECTORS["gradients"][name]


def test_the_published_run_is_derived_at_level_2(monkeypatch):
    monkeypatch.setattr(np, "__version__", f"{np.__version__}+another")
    outcome = audit(RUN, 2, head=VECTORS["head"])
    assert (outcome.verdict, outcome.checked, outcome.steps) == ("derived with lies", 5, 5)
    assert {lie.maker for lie in outcome.wrong} == set(outcome.banned) == {2}


@pytest.mark.extended
def test_it_is_derived_with_other_lanes(monkeypatch):
    engine = learning.GradientEngine
    monkeypatch.setattr(
        learning, "GradientEngine", lambda model, *a, **k: engine(replace(model, lanes=5), *a, **k)
    )
    assert audit(RUN, 2, head=VECTORS["head"]).verdict == "derived with lies"


def test_a_machine_that_computes_other_bits_blames_no_peer(monkeypatch):
    update = Optimiser.update
    monkeypatch.setattr(Optimiser, "update", lambda *given: update(*given[:3], given[3] * np.float32(1.001)))
    outcome = audit(RUN, 2, head=VECTORS["head"])
    assert (outcome.verdict, left_open(outcome)) == ("other arithmetic", ["other_arithmetic"])
    assert "any machine" not in as_text(outcome)


# ---- the checker


def test_the_checker_meets_every_commitment_without_simdfl_and_jax():
    code = (
        "import sys; sys.modules.update(simdfl=None, jax=None, contracts_model=None);"
        "from spec.checker import main; sys.exit(main(['spec/run']))"
    )
    done = subprocess.run([sys.executable, "-c", code], cwd=SPEC.parent, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    valid, invalid, unmet = map(int, re.findall(r"\d+", done.stdout.splitlines()[-1]))
    commitments = [words for call, words in checker.calls(RUN) if call == checker.COMMIT and words[0][-1] < 5]
    assert (valid + invalid, invalid, unmet) == (len(commitments), 2, 0)


@pytest.mark.parametrize("name", ["model.npy", "optimiser.bin", "aggregates.f32", "exceptions.bin"])
def test_the_checker_notices_one_changed_bit(copy, name):
    content = bytearray((copy / name).read_bytes())
    content[-40] ^= 1
    (copy / name).write_bytes(content)
    with pytest.raises(checker.NotDerived):
        checker.derive(copy)


def test_the_checker_says_what_it_does_not_cover_or_lacks(copy, capsys):
    lines = gzip.decompress((copy / "chain.jsonl.gz").read_bytes()).splitlines()
    (copy / "chain.jsonl.gz").write_bytes(gzip.compress(b"\n".join(lines[:2])))
    manifest = json.loads((copy / "manifest.json").read_text())
    assert checker.main([str(copy)]) == checker.main([str(copy / "none")]) == checker.main([]) == 2
    manifest["configuration"]["learning"]["model"]["name"] = "cnn"
    (copy / "manifest.json").write_text(json.dumps(manifest))
    assert checker.main([str(copy)]) == 2
    said = capsys.readouterr().err.splitlines()
    assert [word in line for word, line in zip(["ends", "none", "FOLDER", "cnn"], said, strict=True)] == [
        True
    ] * 4


@pytest.mark.parametrize(
    "settings",
    [
        [
            "learning={dataset: {name: digits}, model: {name: mlp, params: {hidden: [7, 5]}}}",
            "adversaries=[{name: sign_flip, count: 1}]",
        ],
        [
            "learning.optimiser={name: adam, learning_rate: 0.01, schedule: {name: cosine}}",
            "learning.local_steps={count: 2, optimiser: {name: momentum, learning_rate: 0.05}}",
            "learning.compression={name: int8, error_feedback: 0.5}",
        ],
        ROUNDS,
        [*ROUNDS, "learning.local_steps.moments=rescaled", "learning.local_steps.proximal=0.5"],
        ["learning.compression={name: stochastic, params: {bits: 4, chunk: 16}}"],
    ],
    ids=["digits and defaults", "adam and int8", "adamw and top_k", "rescaled", "stochastic"],
)
@pytest.mark.slow
def test_the_checker_derives_new_runs(tmp_path, settings):
    world = build_run("protocol.arithmetic.name=portable", "protocol.steps=4", *settings)
    result = world.run()
    derived = checker.derive(publish(tmp_path / "run", result))
    assert derived.weights.tolist() == result.params.tolist()
    assert derived.valid > 15
    assert world.training.packing.is_portable


# ---- the pages


def page(name):
    return (SPEC.parent / "docs" / "reference" / name).read_text("utf-8")


def test_the_defaults_of_checker_and_page_are_those_of_a_manifest_of_version_2():
    stated = dict(re.findall(r"^\| `([a-z_.]+)` \| `([\w.]+)` \|$", page("published-format.md"), re.MULTILINE))
    assert stated == {key: str(value) for key, value in checker.DEFAULTS.items()}
    settings = {"learning": {"local_steps": {"count": 1}}}
    complete_keys(settings, "job")
    assert {key: value_at(settings, key.split(".")) for key in checker.DEFAULTS} == checker.DEFAULTS


def test_the_page_has_the_signature_of_every_function():
    contracts = (Registry, Treasury, Beacon, StepLedger, Court)
    true = {f"{name}({','.join(f.abi_types)})" for contract in contracts for name, f in _externals(contract)}
    types = {"u": "uint256", "h": "bytes32", "b": "bytes"}
    stated = {
        f"{name}({','.join(types[kind] + many for kind, many in re.findall(r':([uhb])([][]*)', arguments))})"
        for name, arguments in re.findall(r"`(\w+)\(((?:\w+:[uhb][][]*,? ?)*)\)`", page("published-format.md"))
    }
    assert stated == true
    selectors = {keccak256(signature.encode())[:4]: signature.partition("(")[0] for signature in true}
    used = [selectors[each] for each in (checker.COMMIT, checker.ATTEST, checker.REVEAL, checker.RECOVER)]
    assert used == ["commit", "attest", "reveal", "recover"]
