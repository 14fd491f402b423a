"""Report, certificate and model card say "clean" only of a run whose gradients were all recomputed."""

import json
import re

import pytest

from simdfl.auditing.certificate import FORMAT, _digest, as_file
from simdfl.auditing.report import as_record, as_text
from simdfl.cli import main
from simdfl.crypto.signatures import Keypair
from tests.support.audited_run import audit

KEY = "11" * 32
LEVELS = [(0, "38 of 38 gradients"), (1, "(24|26) of 38 gradients"), (2, None)]
"""The run has eight gradients in step 0 and six in each of five more steps. Level 1 samples two steps."""


def assert_reach(text, left_out):
    says_clean = bool(re.search(r"\bclean\b", text, re.IGNORECASE))
    assert says_clean == (left_out is None)
    assert ("not recomputed" in text) == (left_out is not None)
    assert left_out is None or re.search(left_out, text)


@pytest.mark.parametrize(("level", "left_out"), LEVELS)
def test_the_report_counts_the_gradients_that_were_not_recomputed(run_folder, level, left_out):
    outcome = audit(run_folder, level, steps=2)
    assert (outcome.verdict, outcome.exit_status, as_record(outcome)["verdict"]) == ("clean", 0, "clean")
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
    for count in (39, -1, "many", 1.5):
        assert verify(record | {"gradients_recomputed": count}, tmp_path) == 2
    del record["gradients_recomputed"]
    assert verify(record, tmp_path) == 0
    assert_reach(capsys.readouterr().out, "4 of 6 steps")


@pytest.mark.parametrize(("level", "left_out"), LEVELS[::2])
def test_the_model_card_does_so_too(run_folder, level, left_out, tmp_path, capfd):
    pytest.importorskip("safetensors")
    assert main(["export", str(run_folder), str(tmp_path / "model"), "--level", str(level)]) == 0
    assert_reach(capfd.readouterr().out.replace(str(tmp_path), ""), left_out)
    assert_reach((tmp_path / "model/README.md").read_text("utf-8"), left_out)
