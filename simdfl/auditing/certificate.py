"""Certificates: an auditor's signed statement of what it reproduced, and of the limits of that result.

Whoever trusts the key need not audit again. Anybody else can, since the statement names the run by its hashes.
"""

import json
import re
from pathlib import Path
from typing import Any

from simdfl.auditing.findings import Unusable
from simdfl.auditing.inspection import Outcome
from simdfl.auditing.judging import HALF
from simdfl.auditing.published import as_bytes
from simdfl.auditing.reading import MAX_JSON_BYTES, parse_json, read_bytes, require_usual_layout
from simdfl.auditing.report import as_record, lies_of, premises, quality_of, reach_of
from simdfl.auditing.verdicts import verdict_of_derived
from simdfl.auditing.weaknesses import LIMITS
from simdfl.crypto.hashing import digest
from simdfl.crypto.signatures import Keypair, verify
from simdfl.errors import UserError
from simdfl.formats.manifests import WITHDRAWN
from simdfl.support.canonical import canonical_json

FORMAT = "simdfl.certificate.v5"
LONGEST = 300
"""Maximum length of a sentence with ordinary numbers in it, in characters."""


def read_key(path: Path) -> Keypair:
    """Return the signing key in a file: 64 hexadecimal digits.

    Raises
    ------
    UserError
        If it cannot be read, or holds anything else.
    """
    try:
        text = path.read_text(encoding="ascii").strip()
        if re.fullmatch(r"[0-9a-f]{64}", text):
            return Keypair(bytes.fromhex(text))
    except OSError as error:
        raise UserError(f"{path}: cannot be read ({error.strerror}); give the file with your key") from error
    except ValueError:
        pass
    raise UserError(f"{path}: holds no key; 'openssl rand -hex 32' prints one, which you save in a new file")


def certify(outcome: Outcome, key: Keypair) -> dict[str, Any]:
    """Return the signed report of an audit, which must have derived the run."""
    assert outcome.is_derived
    statement = as_record(outcome) | {"format": FORMAT}
    signature = key.sign(_digest(statement))
    return {"statement": statement, "auditor": key.address.hex(), "signature": signature.hex()}


def as_file(certificate: dict[str, Any]) -> str:
    """Return the text of a certificate's file."""
    return json.dumps(certificate, indent=2, sort_keys=True) + "\n"


def _digest(statement: dict[str, Any]) -> bytes:
    return digest("simdfl/certificate", canonical_json(statement))


def read_certificate(path: Path) -> tuple[str, dict[str, Any]]:
    """Return the auditor's address and its statement, with the verdict that the statement's figures bear out.

    So one that says "clean" without having recomputed every gradient is returned as "consistent".

    Raises
    ------
    Unusable
        If the file is no certificate, not signed by whom it names, or does not state that a run was derived.
    """
    try:
        data = read_bytes(path.parent, path.name, MAX_JSON_BYTES)
        found = parse_json(path.name, data)
    except Unusable as error:
        raise Unusable(
            f"{path}: is missing, or holds no certificate; give one that 'simdfl audit --certify' has written"
        ) from error
    statement = found.get("statement")
    if not isinstance(statement, dict) or statement.get("format") not in (FORMAT, *WITHDRAWN):
        raise Unusable(f"the certificate is not of the format {FORMAT}; ask its auditor for a new one")
    require_usual_layout("the certificate", data, found)
    if len(found) > 3:  # extra fields are unsigned, and could mislead a reader
        raise Unusable("the certificate holds more than a statement, its auditor and a signature")
    auditor = as_bytes("auditor", found.get("auditor"), 20)
    if not verify(_digest(statement), as_bytes("signature", found.get("signature"), 65), auditor):
        raise Unusable("the certificate is not signed by the auditor that it names, or was changed since")
    if why := WITHDRAWN.get(statement["format"]):
        raise Unusable(f"the certificate is signed by {auditor.hex()}, but {why}")
    level, steps, checked = (statement.get(name, -1) for name in ("level", "steps", "steps_checked"))
    are_numbers = {type(level), type(steps), type(checked)} == {int}
    limits, exceptions = statement.get("limits"), statement.get("exceptions")
    is_derived = statement.get("verdict") in (("derived with lies",) if exceptions else ("clean", "consistent"))
    if not (is_derived and are_numbers and 0 <= level <= 2 and 0 <= checked <= steps < 2**63):
        raise Unusable("the certificate does not state that an audit has derived a run")
    effect = statement.get("effect_of_exceptions")
    is_small = (type(effect) is float and 0 <= effect < HALF) or (effect is None and not checked)
    if not isinstance(exceptions, list) or not isinstance(limits, list) or not is_small:
        raise Unusable(
            "the certificate lacks the run's invalid gradients or weaknesses, or states an impossible effect"
        )
    if len(limits) > len(LIMITS) or not all(limit in LIMITS.values() for limit in limits):
        raise Unusable("the certificate lists weaknesses that no audit reports")
    try:
        sentences = reach_of(statement) + lies_of(statement) + quality_of(statement) + premises(statement)
    except ArithmeticError, LookupError, TypeError, ValueError:
        sentences = []
    if not sentences or max(map(len, sentences)) > LONGEST:
        raise Unusable("the certificate has a figure that is missing, not a number, or too large")
    counts = (statement[name] for name in ("assumed_liars", "peers", "only_invited"))
    if not all(type(count) is int and count >= 0 for count in counts):
        raise Unusable("the certificate does not say how many peers there were")
    total, recomputed = statement.get("gradients"), statement.get("gradients_recomputed", 0)
    if not ({type(total), type(recomputed)} == {int} and 0 <= recomputed <= total):
        raise Unusable("the certificate states an impossible number of recomputed gradients")
    for name in ("head", "weights"):
        as_bytes(f"the certificate, {name}", statement.get(name), 32)
    if statement["verdict"] == "clean":
        statement["verdict"] = verdict_of_derived(level, checked, steps, has_lies=False)
    return auditor.hex(), statement
