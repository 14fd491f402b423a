"""Every finding has a stable code, which the reports carry and the manual lists."""

from __future__ import annotations

import ast
import json
import re
from pathlib import Path

from simdfl.auditing.codes import Code
from simdfl.auditing.report import as_record
from simdfl.results.audit import Audit
from tests.support.audited_run import Forger, audit

ROOT = Path(__file__).parents[2]
SOURCES = [path.read_text("utf-8") for path in (ROOT / "simdfl" / "auditing").glob("*.py")]


def test_the_manual_lists_the_code_of_every_audit_finding() -> None:
    """The page is also the record of what was promised: a code that is renamed or removed fails here."""
    page = (ROOT / "docs" / "reference" / "audit-codes.md").read_text("utf-8")
    assert re.findall(r"^\| `(\w+)` \|", page, flags=re.M) == list(Code)


def test_every_finding_is_given_a_code_and_every_code_is_used() -> None:
    calls = [node for source in SOURCES for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call)]
    findings = [call for call in calls if getattr(call.func, "attr", "") in ("require", "leave_open")]
    assert findings
    assert [ast.unparse(call) for call in findings if "code" not in [word.arg for word in call.keywords]] == []
    assert set(re.findall(r"\bCode\.([A-Z_]+)", "".join(SOURCES))) == set(Code.__members__)


def test_the_json_report_and_the_table_carry_the_codes(forger: Forger) -> None:
    forger.bytes_of("aggregates.f32", lambda data: data.__setitem__(7, data[7] ^ 1))
    forger.blocks(lambda lines: lines.__delitem__(slice(len(lines) // 2, None)))
    record = json.loads(json.dumps(as_record(audit(forger.folder, 2))))
    assert (record["violations"][0]["code"], record["not_derived_codes"]) == (
        "wrong_aggregate",
        ["open_disputes"],
    )
    table = Audit("", record).findings
    assert table[["code", "verdict", "step"]].fillna({"step": -1}).to_numpy().tolist() == [
        ["wrong_aggregate", "violation", 0],
        ["wrong_state", "violation", 1],
        ["open_disputes", "not derived", -1],
    ]
    assert table["what"].iloc[-1] == record["not_derived"][0]


def test_a_report_without_codes_or_findings_gives_a_table_too(run_folder: Path) -> None:
    old = Audit("", {"violations": [{"step": 3, "what": "a"}], "not_derived": ["b"]}).findings
    assert (old["what"].tolist(), old["code"].isna().all()) == (["a", "b"], True)
    clean = Audit("", as_record(audit(run_folder))).findings
    assert (list(clean), len(clean)) == (["code", "verdict", "step", "what"], 0)
