"""A stored live run is audited from its Ethereum transactions, without anvil or the extra ``live``."""

import gzip
import json
import sys

import pytest

import simdfl
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.report import as_record
from simdfl.cli import main
from simdfl.live.requirements import LIBRARIES
from simdfl.results.storage.publication import write_json
from tests.releases.same_bits import require_same_bits

HEAD = "18f5a300fabfec72a4a66c4169dd9696ab9e45116d1c7a1df467e3d89961c0cd"
PARITY, NONCE, TIP, CONTRACT = 64, 65, 65 + 3 * 8, 65 + 4 * 8
"""Where fields begin in a published call."""


@pytest.fixture
def folder(stored, monkeypatch):
    monkeypatch.setenv("PATH", "")
    for library in LIBRARIES:
        monkeypatch.setitem(sys.modules, library, None)
    return stored("live") / "run"


@pytest.mark.extended
def test_it_is_derived_at_level_1(folder):
    run, audit = simdfl.load(folder), as_record(inspect(Request(folder, 1, head=HEAD)))
    assert (run.outcome, run.head, list(run.removals["peer"])) == ("completed", HEAD, [1])
    require_same_bits(audit)
    assert (audit["verdict"], {lie["maker"] for lie in audit["exceptions"]}) == ("derived with lies", {1})


def change_deployment(folder, change):
    file = folder / "deployment.json"
    write_json(file, change(json.loads(file.read_text())))


@pytest.mark.parametrize("form", ["eip4844", "EIP1559", "", None, True, 1559, ["eip1559"], {"eip1559": 1}])
def test_an_unknown_form_of_transactions_is_named_and_not_derived(folder, form, capsys):
    change_deployment(folder, lambda deployment: deployment | {"transactions": form})
    assert main(["audit", str(folder), "--level", "0"]) == 2
    assert "deployment.json: transactions" in " ".join("".join(capsys.readouterr()).split())


def test_without_the_key_no_signature_fits(folder):
    change_deployment(folder, lambda deployment: {k: v for k, v in deployment.items() if k != "transactions"})
    assert main(["audit", str(folder), "--level", "0"]) == 1


def with_bytes(start, new):
    return lambda call: call[:start] + new + call[start + len(new) :]


DAMAGES = {
    "zero signature": with_bytes(0, bytes(65)),
    "signature beyond the curve": with_bytes(0, b"\xff" * 64),
    "parity": with_bytes(PARITY, b"\x1b"),
    "nonce": with_bytes(NONCE, b"\xff" * 8),
    "tip": with_bytes(TIP, b"\xff" * 8),
    "contract": lambda call: call[:CONTRACT] + call[CONTRACT:].replace(b"r", b"x", 1),
    "calldata": lambda call: call[:-1] + bytes([call[-1] ^ 1]),
    "cut short": lambda call: call[:-1],
}


@pytest.mark.parametrize("block", [0, pytest.param(-1, marks=pytest.mark.extended)])
@pytest.mark.parametrize("damage", DAMAGES)
def test_a_damaged_transaction_is_a_violation_or_unreadable(folder, damage, block):
    file = folder / "chain.jsonl.gz"
    blocks = [json.loads(line) for line in gzip.decompress(file.read_bytes()).splitlines()]
    calls = [one["calls"] for one in blocks if one["calls"]][block]
    calls[0] = DAMAGES[damage](bytes.fromhex(calls[0])).hex()
    file.write_bytes(gzip.compress("".join(json.dumps(one) + "\n" for one in blocks).encode()))
    assert main(["audit", str(folder), "--level", "0"]) == (2 if damage == "cut short" else 1)
