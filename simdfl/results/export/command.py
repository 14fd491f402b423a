"""What ``simdfl export`` does with its arguments."""

import json
import os
import shutil
from argparse import Namespace
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from simdfl.auditing.command import check_head, inspect_in_time, provided_by
from simdfl.auditing.exported import ADAPTER_CONFIG, CARD, STATEMENT, exported, subjects
from simdfl.auditing.inspection import FINAL_FILES, NOTHING_SETTLED, SETTLED_FILES, Outcome, Request
from simdfl.auditing.published import open_published
from simdfl.auditing.report import as_record, as_text, reach_of
from simdfl.errors import UserError, on_one_line
from simdfl.learning.pretrained.hub import library
from simdfl.results.export.card import make_card, settled_advice
from simdfl.results.export.statement import make_statement
from simdfl.results.export.trained import Trained, has_chain, open_trained
from simdfl.rng import fresh_seed


def export_folder(arguments: Namespace) -> int:
    """Export a run's model unless an audit finds a violation; return the exit status."""
    folder, out, provided = arguments.folder, arguments.out, provided_by(arguments)
    check_head(arguments.head)
    library("safetensors")
    if os.path.lexists(out) and not (os.path.isdir(out) and not os.listdir(out)):
        raise UserError(f"{out}: exists, and is no empty folder; name a new one")
    outcome = None
    settled = getattr(arguments, "settled", False)
    if settled and not (has_chain(folder) and open_published(folder).terms.rollback_steps):
        raise UserError(NOTHING_SETTLED)
    if has_chain(folder):
        request = Request(
            folder,
            2 if arguments.level is None else arguments.level,
            coin=fresh_seed(),
            head=arguments.head or "",
            provided=provided,
            settled=settled,
        )
        outcome = inspect_in_time(request, arguments)
        if outcome.findings.violations:
            print(f"{as_text(outcome)}Nothing was exported.")
            return outcome.exit_status
    elif os.path.isdir(folder) and (arguments.level or arguments.head):
        raise UserError("--level and --head: this run has published no chain to audit; leave them out")
    names = write_export(out, folder, open_trained(folder, provided, _weights_file(outcome)), outcome)
    print(*_what_was_exported(out, names, outcome), sep="\n")
    return 0


def _what_was_exported(out: Path, names: list[str], outcome: Outcome | None) -> list[str]:
    """Return the lines that the command prints; a reason to take other weights comes first."""
    place = on_one_line(f"The model is in {out}: {', '.join(names)}.")
    if outcome is None:
        return [f"{place} Its card says: not audited."]
    record = as_record(outcome)
    lines = settled_advice(outcome)
    lines.append(f"{place} Its card says: {outcome.verdict} at level {outcome.request.level}.")
    if outcome.is_derived:
        lines += reach_of(record)
    else:
        lines += [f"Not derived: {reason}" for reason in outcome.findings.not_derived]
    if outcome.verdict_at_level_0 is not None:
        lines.append(f"With --level 0, which recomputes nothing, it would say: {outcome.verdict_at_level_0}.")
    if outcome.undoing is not None:
        lines += replace(outcome.undoing, is_late=False).sentences()  # the advice has said that
    return lines


def _weights_file(outcome: Outcome | None) -> str:
    return (SETTLED_FILES if outcome is not None and outcome.request.settled else FINAL_FILES)[0]


def write_export(out: Path, folder: Path, trained: Trained, outcome: Outcome | None) -> list[str]:
    """Write all files of an export or none; return their names.

    Raises
    ------
    UserError
        If `out` cannot be written.
    """
    export = exported(trained.settings.learning, trained.model, trained.data, trained.weights)
    tensors = {name: np.array(tensor, order="C") for name, tensor in export.tensors.items()}
    # With more than one key, the metadata come in another order at each write.
    content = library("safetensors.numpy").save(tensors, metadata={"format": "pt"})
    place = out.resolve()
    partial = place.with_name(f".{place.name}.{os.getpid()}.partial")
    try:
        partial.mkdir(parents=True)
        (partial / export.files[0]).write_bytes(content)
        if export.adapter_config is not None:
            _write_json(partial / ADAPTER_CONFIG, export.adapter_config)
        files, weights = subjects(partial, export.files), subjects(folder, [_weights_file(outcome)])
        _write_json(partial / STATEMENT, make_statement(trained, outcome, files, weights))
        (partial / CARD).write_text(make_card(trained, export, outcome), encoding="utf-8")
        partial.replace(place)
    except OSError as error:
        raise UserError(f"{out}: cannot be written ({error.strerror}); choose another folder") from error
    finally:
        shutil.rmtree(partial, ignore_errors=True)
    return [*export.files, CARD, STATEMENT]


def _write_json(path: Path, value: Any) -> None:
    path.write_text(json.dumps(value, indent=2) + "\n", encoding="utf-8")
