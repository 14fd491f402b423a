"""Reads the canary seeds (*lots*) that a run folder publishes because they were never revealed on chain.

A contributor's beacon secret decides whether it must put a canary into its gradient. A peer that is banned,
leaves or is offline never reveals that secret, and without it a canary looks like an invalid gradient.
"""

from __future__ import annotations

import os
import time
from typing import Any

from contracts_model.draw import LOT_DELAY, lot_output
from contracts_model.job import Job
from simdfl.auditing.codes import Code
from simdfl.auditing.facts import Facts
from simdfl.auditing.findings import Unusable
from simdfl.auditing.published import Published, as_bytes
from simdfl.auditing.reading import read_lines

LOTS = "lots.jsonl.gz"
KEYS = {"step", "maker", "secret", "transcript", "commitment", "path"}
LONGEST_PATH = 64


def read_lots(published: Published, job: Job, facts: Facts, until_s: float) -> None:
    """Verify each published seed against its dealer's on-chain commitment, and add it to the facts."""
    if not os.path.lexists(published.folder / LOTS):
        return
    seen, last_step = set(), published.terms.steps - LOT_DELAY
    for number, lot in enumerate(read_lines(published.folder, LOTS), 1):
        place, step, maker = f"{LOTS}, line {number}", lot.get("step"), lot.get("maker")
        if type(step) is not int or type(maker) is not int or not 0 <= step <= last_step:
            raise Unusable(
                f"{place}: names no step and maker; these fields must hold a step of the job and a peer's index"
            )
        if lot.keys() - KEYS:
            raise Unusable(f"{place}: says more than a canary seed and its proof: it has unknown fields")
        if time.monotonic() > until_s:
            raise Unusable(f"{place}: the time limit was reached; raise it with --time", code=Code.TIMEOUT)
        if (step, maker) in seen:
            raise Unusable(f"{place}: stands there twice: an earlier line has the same step and peer")
        seen.add((step, maker))
        if not 0 <= maker < published.terms.n_peers or not _is_dealt(place, job, lot_output(step), maker, lot):
            raise Unusable(
                f"{place}: this canary seed is not the secret that its dealer has posted a commitment to"
            )
        facts.lots[lot_output(step), maker] = int(lot["secret"], 16)


def _is_dealt(place: str, job: Job, output: int, dealer: int, lot: dict[str, Any]) -> bool:
    """Return whether a peer has dealt this secret for an output."""
    commitment, path = lot.get("commitment"), lot.get("path")
    if not isinstance(path, list) or len(path) > LONGEST_PATH or not isinstance(commitment, str):
        return False
    secret, transcript = (as_bytes(place, lot.get(name), 32) for name in ("secret", "transcript"))
    shown = transcript, as_bytes(place, commitment, len(commitment) // 2), [as_bytes(place, n, 32) for n in path]
    return job.beacon.has_dealt(job.host, output, dealer, int.from_bytes(secret, "big"), *shown)
