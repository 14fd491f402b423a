"""A fine-tuning run from its summary to its audit, its export, and the audit of that."""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file, save_file

import simdfl
from simdfl.auditing.codes import Code
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.provided import Provided
from simdfl.cli import main
from tests.support.tiny_bases import fine_tuning, write_base

pytestmark = pytest.mark.extended
ADAPTER, CONFIG, STATEMENT = "adapter_model.safetensors", "adapter_config.json", "statement.intoto.json"


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    return tmp_path_factory.mktemp("tuned")


@pytest.fixture(scope="module")
def base(place):
    return write_base(place / "tiny-base")


@pytest.fixture(scope="module")
def run(place, base):
    (place / "own.txt").write_text("Größe: the peers agree. " * 200, encoding="utf-16")
    changes = {"learning.dataset.params.file": place / "own.txt", "learning.dataset.params.prompts": ["Q: the"]}
    run = simdfl.simulate(fine_tuning(base), changes)
    run.save(place / "run")
    return run


@pytest.fixture(scope="module")
def export(place, base, run):
    assert (
        main(
            ["export", "--level", "0", str(place / "run"), str(place / "out"), "--base", base, "--head", run.head]
        )
        == 0
    )
    return place / "out"


def audit(place, base, level=0, model=None):
    return inspect(Request(place / "run", level, provided=Provided(base), model=model))


def codes(outcome):
    return [found.code for found in outcome.findings.violations] + outcome.findings.not_derived_codes


def test_the_summary_shows_loss_and_perplexity_from_the_first_weights_on_and_generated_text(place, run):
    first, [sample] = run.figures["initial_loss"], run.figures["samples"]
    assert run.figures["loss"] < run.steps["loss"][0] < first
    assert sample["prompt"] == "Q: the"
    assert 0 < len(sample["text"]) <= 16
    summary = repr(simdfl.load(place / "run"))
    assert all(text in summary for text in (f"{first:.3f}", f"{np.exp(first):.4g}", "Q: the"))


def test_an_audit_derives_the_run_with_the_same_base_only(place, base, run, tmp_path, monkeypatch):
    declared = json.loads((place / "run" / "manifest.json").read_text())["base"]
    assert declared == {file.name: hashlib.sha256(file.read_bytes()).hexdigest() for file in Path(base).iterdir()}
    assert audit(place, base, 2).verdict == "clean"
    assert codes(audit(place, write_base(tmp_path, seed=1), 2)) == [Code.OTHER_BASE]
    monkeypatch.setenv("SIMDFL_DATA", str(place))
    assert audit(place, None, 1).verdict == "clean"


def test_an_audit_neither_downloads_nor_follows_the_name_in_a_manifest(place, run, monkeypatch):
    downloads = []
    monkeypatch.setattr("huggingface_hub.hf_hub_download", lambda *given, **options: downloads.append(given))
    monkeypatch.chdir(place)
    assert codes(audit(place, None, 2)) == [Code.OTHER_BASE]
    assert not downloads


def test_the_export_is_a_peft_adapter_with_a_card_and_a_statement(place, run, export):
    tensors = load_file(export / ADAPTER)
    names = [f"base_model.model.transformer.h.{at}.attn.c_attn.lora_{ab}.weight" for at in (0, 1) for ab in "AB"]
    assert sorted(tensors) == names
    assert np.array_equal(np.concatenate([tensors[n].ravel() for n in names]), np.load(place / "run/model.npy"))
    assert all(np.array_equal(run.weights[name], tensors[name]) for name in names)
    config = json.loads((export / CONFIG).read_text())
    assert (config["r"], config["fan_in_fan_out"], config["target_modules"]) == (2, True, ["attn.c_attn"])
    _, metadata, card = (export / "README.md").read_text("utf-8").split("---\n", 2)
    assert yaml.safe_load(metadata)["library_name"] == "peft"
    assert all(text in card for text in ("**consistent**", "simulated", run.head, f"{run.figures['loss']:.6g}"))
    statement = json.loads((export / STATEMENT).read_text())
    hashes = {name: hashlib.sha256((export / name).read_bytes()).hexdigest() for name in (ADAPTER, CONFIG)}
    assert {one["name"]: one["digest"]["sha256"] for one in statement["subject"]} == hashes
    assert not any(str(place).encode() in file.read_bytes() for file in export.iterdir())


def test_an_audit_ties_the_export_to_the_chain(place, base, export, capsys):
    assert main(["audit", "--level", "0", str(place / "run"), "--model", str(export), "--base", base]) == 0
    assert "exported model" in capsys.readouterr().out


def edit_tensors(change):
    def edit(folder):
        tensors = load_file(folder / ADAPTER)
        change(tensors, min(tensors))
        save_file(tensors, folder / ADAPTER)

    return edit


def edit_text(name, old, new):
    return lambda folder: (folder / name).write_text((folder / name).read_text().replace(old, new))


def with_new_hashes(edit):
    def forge(folder):
        edit(folder)
        statement = json.loads((folder / STATEMENT).read_text())
        for one in statement["subject"]:
            one["digest"]["sha256"] = hashlib.sha256((folder / one["name"]).read_bytes()).hexdigest()
        (folder / STATEMENT).write_text(json.dumps(statement))

    return forge


CHANGES = {
    "last bit": with_new_hashes(edit_tensors(lambda all, one: all.update({one: np.nextafter(all[one], 9)}))),
    "one more tensor": with_new_hashes(edit_tensors(lambda all, one: all.update({"lm_head.weight": all[one]}))),
    "scale": with_new_hashes(edit_text(CONFIG, '"lora_alpha": 16', '"lora_alpha": 32')),
    "head": edit_text(STATEMENT, '"invocationId": "', '"invocationId": "0'),
    "subject": edit_text(STATEMENT, '"sha256": "', '"sha256": "0'),
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_changed_export_is_a_violation(place, base, export, tmp_path, change):
    copy = shutil.copytree(export, tmp_path / "copy")
    CHANGES[change](copy)
    assert codes(audit(place, base, model=copy)) == [Code.EXPORTED_MODEL]


@pytest.mark.parametrize("file", ["adapter_model.bin", ADAPTER, STATEMENT])
def test_an_export_with_other_or_damaged_files_is_not_derived(place, base, export, tmp_path, file):
    copy = shutil.copytree(export, tmp_path / "copy")
    (copy / file).write_bytes(b"anything")
    assert audit(place, base, model=copy).verdict == "not derived"


def test_nothing_is_exported_over_other_files_or_from_forged_weights(place, base, export, tmp_path):
    before = (export / "README.md").read_bytes()
    assert main(["export", str(place / "run"), str(export), "--base", base, "--level", "1"]) == 2
    assert (export / "README.md").read_bytes() == before
    forged = shutil.copytree(place / "run", tmp_path / "forged")
    np.save(forged / "model.npy", 2 * np.load(forged / "model.npy"))
    assert main(["export", "--level", "0", str(forged), str(tmp_path / "out"), "--base", base]) == 1
    assert [path.name for path in tmp_path.iterdir()] == ["forged"]


def test_training_goes_on_from_an_exported_adapter(place, base, run, export):
    changes = {"learning.dataset.params.file": place / "own.txt", "learning.initial_weights": export / ADAPTER}
    again = simdfl.simulate(fine_tuning(base), changes | {"protocol.steps": 1})
    assert again.figures["initial_loss"] == run.figures["loss"]


def tuned_at_a_server(base, folder, revision=None):
    changes = {f"learning.{key}.params.revision": revision for key in ("model", "dataset") if revision}
    scenario = fine_tuning(base, protocol={"name": "parameter_server", "steps": 1})
    (folder / "tuned.yaml").write_text(yaml.safe_dump(scenario | changes))
    command = [sys.executable, "-m", "simdfl", "run", "tuned.yaml", "--out", "run"]
    offline = os.environ | {"HF_HUB_CACHE": str(folder), "HF_HUB_OFFLINE": "1"}  # read at import, by workers too
    subprocess.run(command, cwd=folder, env=offline, check=True, capture_output=True)
    return simdfl.load(folder / "run")


def card_of(folder, *options):
    assert main(["export", "--level", "0", str(folder / "run"), str(folder / "out"), *options]) == 0
    _, metadata, card = (folder / "out" / "README.md").read_text("utf-8").split("---\n", 2)
    return yaml.safe_load(metadata), card


@pytest.mark.parametrize("revision", [None, "refs/pr/1"])
def test_an_export_keeps_to_the_trained_commit_when_the_branch_has_moved(revision, tmp_path, monkeypatch):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path))
    cache, trained, later = tmp_path / "models--some--model", "a" * 40, "b" * 40
    for seed, commit in enumerate((trained, later)):
        write_base(cache / "snapshots" / commit, seed=seed)
    branch = cache / "refs" / (revision or "main")
    branch.parent.mkdir(parents=True)
    branch.write_text(trained)
    run = tuned_at_a_server("some/model", tmp_path, revision)
    branch.write_text(later)
    metadata, card = card_of(tmp_path)
    assert metadata["base_model"] == "some/model"
    assert f'"some/model", revision="{trained}"' in card
    assert f"{run.figures['loss']:.6g}" in card


def test_a_card_does_not_take_a_folder_for_a_repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_base(tmp_path / "m" / "gpt2")
    tuned_at_a_server("m/gpt2", tmp_path)
    assert "base_model" not in card_of(tmp_path, "--base", "m/gpt2")[0]
