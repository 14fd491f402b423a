"""One whole live job, as a user starts it. No test here depends on how long anything took.

Continuous integration gives the folder of ``make live`` in SIMDFL_LIVE_RUN; without it, the job is run here.
"""

from __future__ import annotations

import gzip
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import simdfl
from simdfl.cli import main
from simdfl.live.requirements import find_anvil

pytestmark = pytest.mark.slow
CHECKED = ("--set", "protocol.checks=all", "--set", "protocol.rollback_steps=auto")
"""As in ``make live``. Validators alone would catch the attacker only by chance."""
GIVEN = os.environ.get("SIMDFL_LIVE_RUN")


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("live") / "run"
    if GIVEN:
        return shutil.copytree(GIVEN, place)
    if find_anvil() is None:
        pytest.skip("needs anvil: make live")
    subprocess.run([sys.executable, "-m", "simdfl", "live", "live_small", *CHECKED, "--out", place], check=True)
    return place


def test_the_attacker_is_slashed_and_nobody_else(folder: Path) -> None:
    run = simdfl.load(folder)
    assert (run.outcome, len(run.steps), run.figures["distinct_models"]) == ("completed", 8, 1)
    assert list(run.removals["kind"]) == ["banned"]
    assert list(run.removals["peer"]) == list(run.peers["peer"][run.peers["byzantine"]])
    assert run.removals["slashed_wei"][0] == 32 * 10**18
    assert (run.accounts["net_wei"][~run.accounts["byzantine"]] > 0).all()


def test_the_attack_is_not_said_to_have_stayed_away(folder: Path) -> None:
    assert "never_acted" not in {notice.code for notice in simdfl.load(folder).notices}


def test_the_tables_hold_what_was_measured(folder: Path) -> None:
    run = simdfl.load(folder)
    honest = run.peers[~run.peers["byzantine"]]
    for column in ("gradient_s", "sent_gradient_bytes", "received_beacon_bytes", "sent_chain_bytes"):
        assert (honest[column] > 0).all(), column
    assert run.figures["dropped_frames"] == 0
    assert run.calls["gas"].sum() == pytest.approx(run.figures["gas"] * 8)
    assert set(run.gradients["step"]) == set(range(8))


def test_an_audit_derives_it_from_the_ethereum_transactions(folder: Path) -> None:
    run = simdfl.load(folder)
    audit = simdfl.audit(folder, level=2, head=run.head)
    assert audit.verdict == "clean"
    assert run.figures["undone_steps"] > 0


def test_an_audit_notices_a_changed_ethereum_transaction(folder: Path, tmp_path: Path) -> None:
    forged = shutil.copytree(folder, tmp_path / "forged")
    blocks = [json.loads(line) for line in gzip.decompress((forged / "chain.jsonl.gz").read_bytes()).splitlines()]
    calls = [block["calls"] for block in blocks if block["calls"]][-1]
    tip = 2 * (65 + 3 * 8)
    calls[0] = calls[0][:tip] + "01" + calls[0][tip + 2 :]
    (forged / "chain.jsonl.gz").write_bytes(gzip.compress("".join(json.dumps(b) + "\n" for b in blocks).encode()))
    assert simdfl.audit(forged, level=0).verdict == "violation"


@pytest.mark.parametrize("command", ["report", "replay"])
@pytest.mark.usefixtures("blank_pictures")
def test_it_has_its_pages(folder: Path, command: str) -> None:
    assert main([command, str(folder)]) == 0
    assert "live_small" in (folder / f"{command}.html").read_text("utf-8")
