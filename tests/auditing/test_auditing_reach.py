"""Report, certificate and model card say "clean" only of a run whose gradients were all recomputed."""

import json
import re
from pathlib import Path

import pytest

import simdfl
from simdfl.auditing import learning
from simdfl.auditing.certificate import FORMAT, _digest, as_file
from simdfl.auditing.codes import Code
from simdfl.auditing.report import as_record, as_text
from simdfl.auditing.verdicts import verdict_of_open
from simdfl.cli import main
from simdfl.crypto.signatures import Keypair
from simdfl.results.audit import Audit
from tests.support.audited_run import audit, publish, run_once

KEY = "11" * 32
ROLLED_BACK = Path(__file__).parents[1] / "releases/e16f1ee8/run"
LEVELS = [(0, "48 of 48 gradients"), (1, "32 of 48 gradients"), (2, None)]
"""The run has eight gradients in each of six steps. Level 1 samples two steps."""


def assert_reach(text, left_out):
    says_clean = bool(re.search(r"\bclean\b", text, re.IGNORECASE))
    assert says_clean == (left_out is None)
    assert ("not recomputed" in text) == (left_out is not None)
    assert left_out is None or re.search(left_out, text)


@pytest.mark.parametrize(("level", "left_out"), LEVELS)
def test_the_report_counts_the_gradients_that_were_not_recomputed(run_folder, level, left_out):
    outcome = audit(run_folder, level, steps=2)
    verdict = "consistent" if left_out else "clean"
    assert (outcome.verdict, outcome.exit_status, as_record(outcome)["verdict"]) == (verdict, 0, verdict)
    assert_reach(as_text(outcome), left_out)


def test_a_sample_of_all_steps_is_called_clean(run_folder):
    assert_reach(as_text(audit(run_folder, 1, steps=6)), None)


def verify(statement, tmp_path):
    key = Keypair(bytes.fromhex(KEY))
    statement = json.loads(json.dumps(statement | {"format": FORMAT}))
    signed = {
        "statement": statement,
        "auditor": key.address.hex(),
        "signature": key.sign(_digest(statement)).hex(),
    }
    (tmp_path / "certificate.json").write_text(as_file(signed))
    return main(["verify-certificate", str(tmp_path / "certificate.json")])


@pytest.mark.parametrize(("level", "left_out"), LEVELS)
def test_a_certificate_does_so_too(run_folder, level, left_out, tmp_path, capsys):
    assert verify(as_record(audit(run_folder, level, steps=2)), tmp_path) == 0
    assert_reach(capsys.readouterr().out, left_out)


def test_a_certificate_without_the_count_gives_the_steps_and_an_impossible_count_is_refused(
    run_folder, tmp_path, capsys
):
    record = as_record(audit(run_folder, 1, steps=2))
    for count in (49, -1, "many", 1.5):
        assert verify(record | {"gradients_recomputed": count}, tmp_path) == 2
    del record["gradients_recomputed"]
    assert verify(record, tmp_path) == 0
    assert_reach(capsys.readouterr().out, "4 of 6 steps")


@pytest.mark.parametrize(("level", "left_out"), LEVELS[::2])
def test_the_model_card_does_so_too(run_folder, level, left_out, tmp_path, capfd):
    pytest.importorskip("safetensors")
    assert main(["export", str(run_folder), str(tmp_path / "model"), *["--level", "0"] * (not level)]) == 0
    assert_reach(capfd.readouterr().out.replace(str(tmp_path), ""), left_out)
    assert_reach((tmp_path / "model/README.md").read_text("utf-8"), left_out)


def test_the_command_and_python_recompute_by_default(run_folder, capsys):
    assert main(["audit", str(run_folder)]) == 0
    assert capsys.readouterr().out.startswith("CLEAN at level 2")
    record = simdfl.audit(run_folder).record
    assert (record["verdict"], record["gradients_recomputed"]) == ("clean", record["gradients"])
    assert "verdict_at_level_0" not in record


def test_other_arithmetic_has_its_own_status_and_lists_no_gradient_that_was_undone(monkeypatch):
    monkeypatch.setattr(learning, "name_bits", lambda *arguments: b"other")
    head = json.loads((ROLLED_BACK.parent / "run.certificate.json").read_text())["statement"]["head"]
    outcome = audit(ROLLED_BACK, 2, head=head)
    assert (outcome.verdict, outcome.exit_status, outcome.wrong) == ("other arithmetic", 4, [])
    assert outcome.undoing.invalid_undone > 0
    assert outcome.verdict_at_level_0 == "consistent"
    assert list(Audit("", as_record(outcome)).findings["verdict"]) == ["other arithmetic"]
    assert audit(ROLLED_BACK, 2, head="12" * 32).verdict == "violation"


def test_other_arithmetic_hides_no_other_doubt(forger, monkeypatch):
    monkeypatch.setattr(learning.np, "__version__", "0.1")
    outcome = audit(forger.blocks(lambda lines: lines.__delitem__(slice(len(lines) // 2, None))), 2)
    assert outcome.exit_status in (1, 2)
    assert outcome.verdict_at_level_0 != "consistent"
    assert verdict_of_open([Code.OTHER_ARITHMETIC, Code.UNCONFIRMED_END]) == "not derived"


def test_a_default_audit_of_private_data_tells_what_holds_and_how_to_ask_for_it(tmp_path, capsys):
    folder = publish(tmp_path / "run", run_once("learning.privacy.data=private", "protocol.steps=2"))
    assert main(["audit", str(folder), "--json", str(tmp_path / "a.json")]) == 2
    assert re.search('"consistent".*--level 0', capsys.readouterr().out)
    assert json.loads((tmp_path / "a.json").read_text())["verdict_at_level_0"] == "consistent"
