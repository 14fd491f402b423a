"""The command: its words, its exit status, and certificates."""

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


def test_the_first_line_names_verdict_level_and_head(
    run_folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    head = run_once().blocks[-1].hash.hex()
    assert main(["audit", str(run_folder), "--head", f"0x{head}"]) == 0
    said = capsys.readouterr().out
    verdict, _, unchecked = said.splitlines()[0].partition(": ")
    assert verdict == f"CLEAN at level 0, chain head {head}"
    assert "no gradient" in unchecked
    assert "--level 2" in unchecked
    assert WARNINGS["toy group"] in said
    assert main(["audit", str(run_folder)]) == 0
    assert "chain head of this copy" in capsys.readouterr().out.splitlines()[0]
    assert main(["audit", str(run_folder), "--head", "12" * 32]) == 1
    assert capsys.readouterr().out.startswith("VIOLATION at level 0")
    assert main(["audit", str(run_folder.parent)]) == 2
    assert capsys.readouterr().out.startswith("NOT DERIVED at level 0")


@pytest.mark.parametrize(
    "words", [["--head", "0x1234"], ["--head", ""], ["--steps", "5"], ["--certify", "missing.key"]]
)
def test_a_mistyped_request_is_no_finding(
    words: list[str], run_folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["audit", str(run_folder), *words]) == 2
    assert not capsys.readouterr().out


@pytest.mark.slow
def test_who_starts_an_audit_may_have_more_memory_than_that_may_need(run_folder: Path) -> None:
    """A notebook with a large model started one, and it ended at once."""
    script = (
        "import subprocess, sys; large = b'x' * 10**9;"
        "sys.exit(subprocess.run([sys.executable, *sys.argv[1:], '--memory', '0.9']).returncode)"
    )
    command = [sys.executable, "-c", script, "-m", "simdfl", "audit", str(run_folder)]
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
def test_an_audit_ends_with_a_word_whatever_compiled_code_does(
    what: str, limit: tuple[str, ...], said: str, run_folder: Path
) -> None:
    """It can let no other thread run, or end the process, as the compiler does at arrays of impossible sizes."""
    process = audit_that_does(what, run_folder, *limit)
    last = process.communicate(timeout=100)[0].splitlines()[-1]
    assert (process.returncode, last.startswith("NOT DERIVED"), said in last) == (2, True, True)


@pytest.mark.slow
def test_an_audit_is_ended_at_the_memory_that_it_is_allowed(run_folder: Path) -> None:
    grows = "[(b'x' * 10**8, print(tenths, flush=True), time.sleep(0.05)) for tenths in range(1, 30)]"
    *_, tenths, _, last = (
        audit_that_does(grows, run_folder, "--memory", "1").communicate(timeout=100)[0].splitlines()
    )
    assert "--memory" in last
    assert 4 <= int(tenths) <= 15


@pytest.mark.slow
@pytest.mark.parametrize("interrupt", [signal.SIGINT, signal.SIGTERM])
def test_an_audit_can_be_interrupted(interrupt: signal.Signals, run_folder: Path) -> None:
    process = audit_that_does("time.sleep(1000)", run_folder)
    assert process.stdout.readline() == "begun\n"
    process.send_signal(interrupt)
    assert (process.communicate(timeout=100)[0], process.returncode) == ("simdfl: interrupted\n", 130)


def test_a_certificate_says_what_nobody_can_prevent(
    run_folder: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    key, certificate = tmp_path / "my.key", tmp_path / "certificate.json"
    key.write_text("11" * 32)
    words = ["--certify", str(key), "--certificate", str(certificate)]
    assert main(["audit", str(run_folder), *words]) == 0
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
    assert "clean" not in capsys.readouterr().out  # that was the first line, and the warning the fifteenth
    assert main(["audit", str(forger.folder), *words]) == 1  # a violation is not certified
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
def test_a_stranger_signs_what_it_likes_and_it_is_no_certificate(
    more: dict[str, Any], run_folder: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Attack: sign a certificate with words of one's own. Without the defence, `simdfl verify-certificate`
    printed them.
    """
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
def test_the_name_of_a_file_writes_no_lines_of_its_own(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], command: str, files: int
) -> None:
    """Attack: give a certificate a name of several lines, of which one says that it is clean."""
    file = tmp_path / "x\nSigned by a friend: clean at level 2\n.json"
    file.write_text("nothing")
    assert main([command, *[str(file)] * files]) == 2
    assert len(capsys.readouterr().err.splitlines()) == 1


def test_a_name_that_is_too_long_for_a_certificate_is_no_violation(tmp_path: Path) -> None:
    """A stranger names the folder. The audit crashed, with the exit status of a violation."""
    folder = publish(tmp_path / ("x" * 250), run_once())
    (tmp_path / "key").write_text("11" * 32)
    assert main(["audit", str(folder), "--certify", str(tmp_path / "key")]) == 2
    assert main(["audit", str(folder), "--json", str(tmp_path / ("x" * 300))]) == 2
    assert main(["audit", str(tmp_path / ("x" * 300))]) == 2


def test_a_link_beside_the_folder_is_not_followed(run_folder: Path, tmp_path: Path) -> None:
    """Who packs a folder can pack more than that, and links in it too."""
    folder, key, mine = tmp_path / "run", tmp_path / "my.key", tmp_path / "mine.txt"
    Forger(run_folder, folder)
    key.write_text("11" * 32)
    mine.write_text("mine")
    (tmp_path / "reports").mkdir()
    for name in ("run.certificate.json", "run/audit.json", "reports/audit.json"):
        (tmp_path / name).symlink_to(mine)
    for place in (folder / "audit.json", tmp_path / "reports" / "audit.json"):
        assert main(["audit", str(folder), "--certify", str(key), "--json", str(place)]) == 0
        assert mine.read_text() == "mine"
    assert main(["verify-certificate", str(tmp_path / "run.certificate.json")]) == 0


def test_to_compare_a_folder_with_its_certificate_takes_no_longer_than_allowed(
    run_folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Somebody can have added blocks without calls for ever."""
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


def test_a_certificate_about_the_first_weights(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """They are on no chain, but the certificate names them, and says that nobody has trained them to the end."""
    result = run_once("faults=[{name: crash, count: 5, start_step: 0}]", "contracts.assumed_byzantine=2")
    folder, certificate = publish(tmp_path / "run", result), tmp_path / "certificate.json"
    outcome = audit(folder, 2, head=result.blocks[-1].hash.hex())
    certificate.write_text(as_file(certify(outcome, Keypair.from_seed(b"auditor"))))
    assert main(["verify-certificate", str(certificate), "--folder", str(folder)]) == 0
    assert WARNINGS["steps"] in capsys.readouterr().out


def test_a_certificate_says_in_how_many_steps_lies_were_looked_for(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Those of a few steps were told as all that the run has."""
    result = run_once("protocol.validators=0", "adversaries=[{name: wrong_batch, count: 1}]")
    certificate = certify(audit(publish(tmp_path / "run", result), 1, steps=2), Keypair.from_seed(b"auditor"))
    (tmp_path / "certificate.json").write_text(as_file(certificate))
    assert main(["verify-certificate", str(tmp_path / "certificate.json")]) == 3
    assert "recomputed steps (2 of " in capsys.readouterr().out


def test_a_run_with_lies_is_certified_as_that(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """No script that asks for status 0 takes it for a clean one, and no auditor can sign it as one."""
    result = run_once("protocol.validators=0", "adversaries=[{name: wrong_batch, count: 1}]")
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


def test_a_report_replaces_no_file_but_a_report(run_folder: Path, tmp_path: Path) -> None:
    """It was written over the manifest of the run that it had just called clean."""
    folder = Forger(run_folder, tmp_path / "run").folder
    for name, status in (("manifest.json", 2), ("audit.json", 0), ("audit.json", 0)):
        assert main(["audit", str(folder), "--json", str(folder / name)]) == status


def test_the_report_as_json(run_folder: Path, tmp_path: Path) -> None:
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
    assert (record["verdict"], record["steps_checked"], record["coin"]) == ("clean", 2, 7)


def test_what_a_folder_that_is_not_clean_shows(run_folder: Path, tmp_path: Path) -> None:
    """The audit said what a clean one shows, and ended with an error of its own where nothing could be read."""
    forger = Forger(run_folder, tmp_path / "run")
    folder = forger.bytes_of("model.npy", lambda data: data.__setitem__(-3, data[-3] ^ 1))
    for status in (1, 2):
        assert main(["audit", str(folder), "--json", str(tmp_path / "a.json")]) == status
        assert set(json.loads((tmp_path / "a.json").read_text())["shows"].values()) == {"nothing"}
        (folder / "manifest.json").unlink(missing_ok=True)


def test_a_link_below_dev_is_not_followed(run_folder: Path, tmp_path: Path) -> None:
    """Every path that begins with /dev was written through links, as for a folder in /dev/shm."""
    key, mine = tmp_path / "my.key", tmp_path / "mine.txt"
    key.write_text("11" * 32)
    mine.write_text("mine")
    (tmp_path / "run.certificate.json").symlink_to(mine)
    target = f"/dev/..{tmp_path}/run.certificate.json"
    assert main(["audit", str(run_folder), "--certify", str(key), "--certificate", target]) == 0
    assert mine.read_text() == "mine"


@pytest.mark.parametrize("text", ["no JSON", '{"statement": {"format": "another"}}'])
def test_another_file_is_no_certificate(text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "file").write_text(text)
    assert main(["verify-certificate", str(tmp_path / "file")]) == 2
    assert not capsys.readouterr().out


def test_a_certificate_replaces_no_key_and_no_better_one(run_folder: Path, tmp_path: Path) -> None:
    key, certificate = tmp_path / "my.key", tmp_path / "certificate.json"
    key.write_text("11" * 32)

    def certify(level: int, target: Path) -> int:
        words = ["--level", str(level), "--certify", str(key), "--certificate", str(target)]
        return main(["audit", str(run_folder), *words])

    assert (certify(0, key), key.read_text()) == (2, "11" * 32)
    assert [certify(level, certificate) for level in (0, 1, 1, 0)] == [0, 0, 0, 2]
    assert json.loads(certificate.read_text())["statement"]["level"] == 1
    assert main(["audit", str(run_folder), "--certificate", str(certificate)]) == 2


def test_a_signed_statement_that_lacks_a_part_is_refused_or_shown(run_folder: Path, tmp_path: Path) -> None:
    """Without the effect of lies, the command said "clean" and then ended with a traceback."""
    key, path = Keypair.from_seed(b"stranger"), tmp_path / "certificate.json"
    whole = certify(audit(run_folder), key)
    for lacking in whole["statement"]:
        statement = {name: value for name, value in whole["statement"].items() if name != lacking}
        signature = key.sign(digest("simdfl/certificate", canonical_json(statement))).hex()
        path.write_text(as_file(whole | {"statement": statement, "signature": signature}))
        assert main(["verify-certificate", str(path)]) in (0, 2), lacking


def test_words_beside_the_statement_of_a_certificate(run_folder: Path, tmp_path: Path) -> None:
    """No signature covers them, and people who open the file read them first."""
    path, certificate = tmp_path / "certificate.json", certify(audit(run_folder), Keypair.from_seed(b"auditor"))
    path.write_text(as_file(certificate))
    assert read_certificate(path)
    path.write_text(as_file({"level": 2, **certificate}))
    with pytest.raises(Unusable, match="holds more"):
        read_certificate(path)


def test_a_certificate_hides_nothing_behind_a_carriage_return(run_folder: Path, tmp_path: Path) -> None:
    """It is white space in JSON, so the signature stays valid. But a terminal writes over what stands before."""
    path, text = tmp_path / "certificate.json", as_file(certify(audit(run_folder), Keypair.from_seed(b"auditor")))
    path.write_bytes(text.replace("\n", "\r\n").encode())  # as Windows ends lines
    assert read_certificate(path)
    path.write_bytes(text.replace('"level": 0,\n', '"level": 0,\r').encode())
    with pytest.raises(Unusable, match="laid out"):
        read_certificate(path)


def test_weights_that_were_swapped_are_not_blamed_on_the_liars(tmp_path: Path) -> None:
    result = run_once("protocol.validators=0", "adversaries=[{name: wrong_batch, count: 1}]")
    folder = publish(tmp_path / "run", result)
    before = audit(folder, 2)
    np.save(folder / "model.npy", np.zeros_like(np.load(folder / "model.npy")))
    after = audit(folder, 2)
    assert after.effect == before.effect > 0
    assert "model.npy" in as_text(after).splitlines()[1]


def test_an_audit_that_computes_no_step_names_no_effect_of_lies(run_folder: Path) -> None:
    """Its certificate stated 0, also beside a list of lies."""
    assert [as_record(audit(run_folder, level))["effect_of_exceptions"] for level in (0, 2)] == [None, 0.0]


def test_a_folder_without_a_name_is_no_violation() -> None:
    assert main(["audit", "/"]) == 2
