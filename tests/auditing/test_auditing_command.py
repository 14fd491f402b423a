"""``simdfl audit`` and ``simdfl verify-certificate``: output, exit statuses, resource limits and certificates."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from simdfl.auditing import command
from simdfl.auditing.certificate import as_file, certify, read_certificate, read_key
from simdfl.auditing.findings import Unusable
from simdfl.auditing.inspection import Outcome, Request, inspect
from simdfl.auditing.report import CANNOT_BE_PREVENTED, as_record, as_text, premises
from simdfl.auditing.weaknesses import WARNINGS
from simdfl.cli import main
from simdfl.crypto.hashing import digest
from simdfl.crypto.signatures import Keypair
from simdfl.support.canonical import canonical_json
from tests.support.audited_run import Forger, audit, publish, run_once
from tests.support.small_runs import UNCHECKED


def test_the_reports_first_line_names_the_verdict_the_audit_level_and_the_chain_head(
    run_folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    head = run_once().blocks[-1].hash.hex()
    assert main(["audit", "--level", "0", str(run_folder), "--head", f"0x{head}"]) == 0
    said = capsys.readouterr().out
    verdict, _, unchecked = said.splitlines()[0].partition(". ")
    assert verdict == f"CONSISTENT at level 0, chain head {head}"
    assert "48 of 48 gradients" in unchecked
    assert "--level 2" in unchecked
    assert WARNINGS["toy group"] in said
    assert main(["audit", "--level", "0", str(run_folder)]) == 0
    assert "chain head of this copy" in capsys.readouterr().out.splitlines()[0]
    assert main(["audit", "--level", "0", str(run_folder), "--head", "12" * 32]) == 1
    assert capsys.readouterr().out.startswith("VIOLATION at level 0")
    assert main(["audit", "--level", "0", str(run_folder.parent)]) == 2
    assert capsys.readouterr().out.startswith("NOT DERIVED at level 0")


@pytest.mark.parametrize(
    "words", [["--head", "0x1234"], ["--head", ""], ["--steps", "5"], ["--certify", "missing.key"]]
)
def test_a_wrong_argument_gives_status_2_and_no_report(
    words: list[str], run_folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["audit", str(run_folder), *words]) == 2
    assert not capsys.readouterr().out


@pytest.mark.slow
def test_the_memory_limit_does_not_count_the_process_that_starts_the_audit(run_folder: Path) -> None:
    """A notebook that holds a large model must be able to start an audit with a small limit."""
    script = (
        "import subprocess, sys; large = b'x' * 10**9;"
        "sys.exit(subprocess.run([sys.executable, *sys.argv[1:], '--memory', '0.9']).returncode)"
    )
    command = [sys.executable, "-c", script, "-m", "simdfl", "audit", "--level", "0", str(run_folder)]
    assert subprocess.run(command, timeout=100).returncode == 0


def audit_that_does(what: str, run_folder: Path, *words: str) -> subprocess.Popen[str]:
    """Start an audit that does something else than to look at the folder."""
    script = (
        "import os, re, sys, time; from simdfl.auditing import command; from simdfl.cli import main;"
        f"command.inspect = lambda *arguments: (print('begun', flush=True), {what}); sys.exit(main())"
    )
    command = [sys.executable, "-c", script, "audit", str(run_folder), *words]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("what", "limit", "said"),
    [
        ("re.match('(a*)*b', 40 * 'a')", ("--time", "0.5"), "--time"),
        ("re.sub('x', '', 200_000_000 * 'xab')", ("--memory", "1"), "--memory"),
        ("os.abort()", (), "signal"),
    ],
)
def test_an_audit_that_hangs_or_crashes_in_native_code_is_inconclusive_and_names_the_cause(
    what: str, limit: tuple[str, ...], said: str, run_folder: Path
) -> None:
    """Native code can block all threads, exhaust the memory or abort the process."""
    process = audit_that_does(what, run_folder, *limit)
    last = process.communicate(timeout=100)[0].splitlines()[-1]
    assert (process.returncode, last.startswith("NOT DERIVED"), said in last) == (2, True, True)


@pytest.mark.slow
def test_an_audit_is_stopped_near_its_memory_limit(run_folder: Path) -> None:
    """With a limit of 1 GB, it is stopped after allocating between 0.4 and 1.5 GB."""
    grows = "[(b'x' * 10**8, print(tenths, flush=True), time.sleep(0.05)) for tenths in range(1, 30)]"
    *_, tenths, _, last = (
        audit_that_does(grows, run_folder, "--memory", "1").communicate(timeout=100)[0].splitlines()
    )
    assert "--memory" in last
    assert 4 <= int(tenths) <= 15


@pytest.mark.slow
@pytest.mark.parametrize("interrupt", [signal.SIGINT, signal.SIGTERM])
def test_an_audit_can_be_interrupted(interrupt: signal.Signals, run_folder: Path) -> None:
    """The sleeps are short, as Python may begin one before it handles a signal that has just come."""
    process = audit_that_does("[time.sleep(0.1) for _ in range(10_000)]", run_folder)
    assert process.stdout.readline() == "begun\n"
    process.send_signal(interrupt)
    assert (process.communicate(timeout=100)[0], process.returncode) == ("simdfl: interrupted\n", 130)


def test_a_certificate_states_its_limits_and_fails_for_a_changed_folder_or_statement(
    run_folder: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    key, certificate = tmp_path / "my.key", tmp_path / "certificate.json"
    key.write_text("11" * 32)
    words = ["--certify", str(key), "--certificate", str(certificate)]
    assert main(["audit", "--level", "0", str(run_folder), *words]) == 0
    assert main(["verify-certificate", str(certificate), "--folder", str(run_folder)]) == 0
    said = capsys.readouterr().out
    assert all(sentence in said for sentence in CANNOT_BE_PREVENTED)
    assert "Chain and weights of this folder are the certified ones." in said
    assert "Recomputed steps: 0 of 6" in said
    assert "has not compared" in said
    certified = said[said.index("Signed by") :]
    assert WARNINGS["toy group"] in certified  # not only the auditor is told
    assert all(sentence in certified for sentence in premises(as_record(audit(run_folder))))
    address = Keypair(bytes.fromhex("11" * 32)).address.hex()
    assert main(["verify-certificate", str(certificate), "--auditor", address]) == 0
    assert ("--auditor" in certified, "--auditor" in capsys.readouterr().out) == (True, False)  # anybody can sign
    forger = Forger(run_folder, tmp_path / "other")
    forger.bytes_of("model.npy", lambda data: data.__setitem__(-1, data[-1] ^ 1))
    assert main(["verify-certificate", str(certificate), "--folder", str(forger.folder)]) == 1
    assert "consistent" not in capsys.readouterr().out  # a reader could see that word and miss the warning
    assert main(["audit", "--level", "0", str(forger.folder), *words]) == 1  # a violation is not certified
    found = json.loads(certificate.read_text())
    found["statement"]["level"] = 2
    certificate.write_text(as_file(found))
    assert main(["verify-certificate", str(certificate)]) == 2
    assert "was changed since" in capsys.readouterr().err


@pytest.mark.parametrize(
    "more",
    [
        {"verdict": "violation"},
        {"level": "\x1b[2J"},
        {"steps": "\x1b[2J"},
        {"level": None},
        {"head": "\x1b[2J"},
        {"weights": 5},
        {"limits": ["\x1b[2J"]},
        {"limits": None},
        {"limits": ["everybody trusts this model"]},
        {"level": 3},
        {"steps_checked": 7},
        {"exceptions": 0},
        {"effect_of_exceptions": "little"},
        {"effect_of_exceptions": float("nan")},
        {"effect_of_exceptions": 1e300},
        {"effect_of_exceptions": None, "steps_checked": 1},
        {"peers": "everybody"},
        {"assumed_liars": 10**400},
        {"only_invited": "\x1b[2J"},
        {"only_invited": None},
        {"only_invited": -1},
        {"assumed_liars": -1},
        {"clip_radius": "\x1b[2J"},
        {"tested": {"records": "\x1b[2J", "right": 1.0, "right_without_lies": None}},
        {"tested": {"records": 599, "right": 1e300, "right_without_lies": None}},
    ],
)
def test_a_validly_signed_certificate_with_impossible_values_is_refused(
    more: dict[str, Any], run_folder: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Anybody can sign one, so `simdfl verify-certificate` must not print a signer's own text or escape codes."""
    key, certificate = Keypair.from_seed(b"stranger"), tmp_path / "certificate.json"
    statement = certify(audit(run_folder), key)["statement"] | more
    signature = key.sign(digest("simdfl/certificate", canonical_json(statement))).hex()
    signed = {"statement": statement, "auditor": key.address.hex(), "signature": signature}
    certificate.write_text(as_file(signed))
    assert main(["verify-certificate", str(certificate)]) == 2
    captured = capsys.readouterr()
    assert "clean at" not in captured.out
    assert "\x1b" not in captured.out + captured.err


@pytest.mark.parametrize("files", [1, 2])
@pytest.mark.parametrize("command", ["verify-certificate", "audit", "report", "replay"])
def test_a_file_name_with_newlines_cannot_inject_lines_into_an_error_message(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], command: str, files: int
) -> None:
    """Attack: give a file a name of several lines, one of which reads like a clean verdict."""
    file = tmp_path / "x\nSigned by a friend: clean at level 2\n.json"
    file.write_text("nothing")
    assert main([command, *[str(file)] * files]) == 2
    assert len(capsys.readouterr().err.splitlines()) == 1


def test_a_path_that_is_too_long_gives_status_2_not_that_of_a_violation(tmp_path: Path) -> None:
    """An untrusted publisher chooses the folder's name, from which the certificate's name is made."""
    folder = publish(tmp_path / ("x" * 250), run_once())
    (tmp_path / "key").write_text("11" * 32)
    assert main(["audit", str(folder), "--certify", str(tmp_path / "key")]) == 2
    assert main(["audit", str(folder), "--json", str(tmp_path / ("x" * 300))]) == 2
    assert main(["audit", str(tmp_path / ("x" * 300))]) == 2


def test_reports_and_certificates_are_not_written_through_symbolic_links(
    run_folder: Path, tmp_path: Path
) -> None:
    """An untrusted archive can plant links, inside or beside the run folder, to the auditor's own files."""
    folder, key, mine = tmp_path / "run", tmp_path / "my.key", tmp_path / "mine.txt"
    Forger(run_folder, folder)
    key.write_text("11" * 32)
    mine.write_text("mine")
    (tmp_path / "reports").mkdir()
    for name in ("run.certificate.json", "run/audit.json", "reports/audit.json"):
        (tmp_path / name).symlink_to(mine)
    for place in (folder / "audit.json", tmp_path / "reports" / "audit.json"):
        assert main(["audit", "--level", "0", str(folder), "--certify", str(key), "--json", str(place)]) == 0
        assert mine.read_text() == "mine"
    assert main(["verify-certificate", str(tmp_path / "run.certificate.json")]) == 0


def test_comparing_a_folder_with_its_certificate_obeys_the_time_limit(
    run_folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """A forger can append any number of empty blocks. A timeout must not be reported as a mismatch."""
    certificate = tmp_path / "certificate.json"
    certificate.write_text(as_file(certify(audit(run_folder), Keypair.from_seed(b"auditor"))))

    def inspect_later(request: Request, *progress: Any) -> Outcome:
        monkeypatch.setattr(time, "monotonic", lambda: request.until_s + 1)
        return inspect(request)

    monkeypatch.setattr(command, "inspect", inspect_later)
    assert main(["verify-certificate", str(certificate), "--folder", str(run_folder)]) == 2
    captured = capsys.readouterr()
    assert "NOT the certified ones" not in captured.out  # nobody knows
    assert "cannot be compared" in captured.err


def test_a_run_that_ends_at_its_initial_weights_can_be_certified_with_a_warning(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """No majority has committed to these weights on chain, but the certificate names them."""
    result = run_once("faults=[{name: crash, count: 5, start_step: 0}]", "contracts.assumed_byzantine=2")
    folder, certificate = publish(tmp_path / "run", result), tmp_path / "certificate.json"
    outcome = audit(folder, 2, head=result.blocks[-1].hash.hex())
    certificate.write_text(as_file(certify(outcome, Keypair.from_seed(b"auditor"))))
    assert main(["verify-certificate", str(certificate), "--folder", str(folder)]) == 0
    assert WARNINGS["steps"] in capsys.readouterr().out


def test_the_certificate_of_a_sampling_audit_says_how_many_steps_were_recomputed(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Readers must not take the invalid gradients of the sampled steps for all that the run has."""
    result = run_once(*UNCHECKED, "adversaries=[{name: wrong_batch, count: 1}]")
    certificate = certify(audit(publish(tmp_path / "run", result), 1, steps=2), Keypair.from_seed(b"auditor"))
    (tmp_path / "certificate.json").write_text(as_file(certificate))
    assert main(["verify-certificate", str(tmp_path / "certificate.json")]) == 3
    assert "recomputed steps (2 of " in capsys.readouterr().out


def test_a_certificate_of_a_run_with_invalid_gradients_never_passes_as_clean(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """It gives exit status 3, and is refused if an auditor signs it with the verdict `clean`."""
    result = run_once(*UNCHECKED, "adversaries=[{name: wrong_batch, count: 1}]")
    folder, key, file = publish(tmp_path / "run", result), tmp_path / "key", tmp_path / "run.certificate.json"
    key.write_text("12" * 32)
    assert main(["audit", str(folder), "--level", "2", "--certify", str(key)]) == 3
    assert main(["verify-certificate", str(file), "--folder", str(folder)]) == 3
    said = capsys.readouterr().out.lower()
    assert "clean" not in said
    assert "hidden" not in said
    assert main(["verify-certificate", str(file), "--auditor", ""]) == 2  # as from a variable that is not set
    signed = json.loads(file.read_text())
    signed["statement"]["verdict"] = "clean"
    said = digest("simdfl/certificate", canonical_json(signed["statement"]))
    signed["signature"] = read_key(key).sign(said).hex()
    file.write_text(as_file(signed))
    assert main(["verify-certificate", str(file)]) == 2


def test_a_json_report_overwrites_only_an_earlier_report(run_folder: Path, tmp_path: Path) -> None:
    """In particular, it must not replace the manifest of the audited run."""
    folder = Forger(run_folder, tmp_path / "run").folder
    for name, status in (("manifest.json", 2), ("audit.json", 0), ("audit.json", 0)):
        assert main(["audit", "--level", "0", str(folder), "--json", str(folder / name)]) == status


def test_the_json_report_has_the_verdict_the_sample_size_and_the_sampling_seed(
    run_folder: Path, tmp_path: Path
) -> None:
    assert (
        main(
            [
                "audit",
                str(run_folder),
                "--level",
                "1",
                "--steps",
                "2",
                "--coin",
                "7",
                "--json",
                str(tmp_path / "a.json"),
            ]
        )
        == 0
    )
    record = json.loads((tmp_path / "a.json").read_text())
    assert (record["verdict"], record["steps_checked"], record["coin"]) == ("consistent", 2, 7)


def test_the_report_of_a_forged_or_unreadable_folder_claims_no_guarantee(
    run_folder: Path, tmp_path: Path
) -> None:
    forger = Forger(run_folder, tmp_path / "run")
    folder = forger.bytes_of("model.npy", lambda data: data.__setitem__(-3, data[-3] ^ 1))
    for status in (1, 2):
        assert main(["audit", "--level", "0", str(folder), "--json", str(tmp_path / "a.json")]) == status
        assert set(json.loads((tmp_path / "a.json").read_text())["shows"].values()) == {"nothing"}
        (folder / "manifest.json").unlink(missing_ok=True)


def test_a_symbolic_link_is_not_followed_even_if_its_path_begins_with_dev(
    run_folder: Path, tmp_path: Path
) -> None:
    """Only files such as /dev/stdout are written in place; a folder in /dev/shm is as untrusted as any other."""
    key, mine = tmp_path / "my.key", tmp_path / "mine.txt"
    key.write_text("11" * 32)
    mine.write_text("mine")
    (tmp_path / "run.certificate.json").symlink_to(mine)
    target = f"/dev/..{tmp_path}/run.certificate.json"
    assert main(["audit", "--level", "0", str(run_folder), "--certify", str(key), "--certificate", target]) == 0
    assert mine.read_text() == "mine"


@pytest.mark.parametrize("text", ["no JSON", '{"statement": {"format": "another"}}'])
def test_a_file_that_is_not_a_certificate_is_refused(
    text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "file").write_text(text)
    assert main(["verify-certificate", str(tmp_path / "file")]) == 2
    assert not capsys.readouterr().out


def test_a_certificate_overwrites_neither_a_key_nor_a_certificate_of_a_more_thorough_audit(
    run_folder: Path, tmp_path: Path
) -> None:
    key, certificate = tmp_path / "my.key", tmp_path / "certificate.json"
    key.write_text("11" * 32)

    def certify(level: int, target: Path) -> int:
        words = ["--level", str(level), "--certify", str(key), "--certificate", str(target)]
        return main(["audit", str(run_folder), *words])

    assert (certify(0, key), key.read_text()) == (2, "11" * 32)
    assert [certify(level, certificate) for level in (0, 1, 1, 0)] == [0, 0, 0, 2]
    assert json.loads(certificate.read_text())["statement"]["level"] == 1
    assert main(["audit", str(run_folder), "--certificate", str(certificate)]) == 2


def test_a_certificate_that_lacks_any_one_field_causes_no_traceback(run_folder: Path, tmp_path: Path) -> None:
    key, path = Keypair.from_seed(b"stranger"), tmp_path / "certificate.json"
    whole = certify(audit(run_folder), key)
    for lacking in whole["statement"]:
        statement = {name: value for name, value in whole["statement"].items() if name != lacking}
        signature = key.sign(digest("simdfl/certificate", canonical_json(statement))).hex()
        path.write_text(as_file(whole | {"statement": statement, "signature": signature}))
        assert main(["verify-certificate", str(path)]) in (0, 2), lacking


def test_a_certificate_with_unsigned_extra_fields_is_refused(run_folder: Path, tmp_path: Path) -> None:
    """They could mislead a person who opens the file."""
    path, certificate = tmp_path / "certificate.json", certify(audit(run_folder), Keypair.from_seed(b"auditor"))
    path.write_text(as_file(certificate))
    assert read_certificate(path)
    path.write_text(as_file({"level": 2, **certificate}))
    with pytest.raises(Unusable, match="holds more"):
        read_certificate(path)


def test_a_certificate_with_a_lone_carriage_return_is_refused(run_folder: Path, tmp_path: Path) -> None:
    """It is white space in JSON, so the signature stays valid, but it hides the preceding text in a terminal."""
    path, text = tmp_path / "certificate.json", as_file(certify(audit(run_folder), Keypair.from_seed(b"auditor")))
    path.write_bytes(text.replace("\n", "\r\n").encode())  # as Windows ends lines
    assert read_certificate(path)
    path.write_bytes(text.replace('"level": 0,\n', '"level": 0,\r').encode())
    with pytest.raises(Unusable, match="laid out"):
        read_certificate(path)


def test_swapping_the_published_weights_does_not_change_the_reported_effect_of_invalid_gradients(
    tmp_path: Path,
) -> None:
    result = run_once(*UNCHECKED, "adversaries=[{name: wrong_batch, count: 1}]")
    folder = publish(tmp_path / "run", result)
    before = audit(folder, 2)
    np.save(folder / "model.npy", np.zeros_like(np.load(folder / "model.npy")))
    after = audit(folder, 2)
    assert after.effect == before.effect > 0
    assert "model.npy" in as_text(after).splitlines()[1]


def test_a_chain_only_audit_reports_the_effect_of_invalid_gradients_as_unknown_not_zero(run_folder: Path) -> None:
    assert [as_record(audit(run_folder, level))["effect_of_exceptions"] for level in (0, 2)] == [None, 0.0]


def test_auditing_the_root_directory_gives_status_2() -> None:
    assert main(["audit", "/"]) == 2
