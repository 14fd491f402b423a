"""The accepted sums of a partitioned exchange: their headers, and whether plan and aggregate follow from them.

No honest peer holds an invalid gradient of such a step. The run publishes its first sketch instead, and the audit
bounds the joint pull of all invalid gradients on the aggregate.
"""

from collections.abc import Mapping
from io import BytesIO

import numpy as np

from contracts_model.formats import proves_last_part
from simdfl.aggregation.checked_sum import (
    SKETCH_BYTES,
    Header,
    first_sketch,
    hash_aggregate,
    is_finite,
    make_plan,
    name_header,
)
from simdfl.auditing.codes import Code
from simdfl.auditing.facts import Facts
from simdfl.auditing.findings import Damaged, Findings
from simdfl.auditing.judging import UNPUBLISHED_SKETCH, Slot
from simdfl.auditing.published import Published
from simdfl.auditing.reading import read_bytes
from simdfl.auditing.records import Records
from simdfl.crypto.hashing import sha256
from simdfl.units import HASH_BYTES


class Sums:
    """The files ``headers.bin`` and ``sketches.bin``; ``headers`` has those that the chain names, by step.

    Parameters
    ----------
    leaves : int
        Of a gradient's commitment.
    """

    def __init__(self, published: Published, facts: Facts, leaves: int) -> None:
        self._published = published
        self._facts = facts
        self._leaves = leaves
        self.headers = _read_headers(published, facts)
        self.sketched: list[Slot] = []
        """The gradients whose first sketches are published."""
        if self.headers:
            most = len(self.headers) * published.terms.n_peers
            self._sketches = Records(published.folder, "sketches.bin", SKETCH_BYTES + HASH_BYTES, most)
            self.sketched = list(self._sketches.places)

    def has_false_report(self, step: int, contributor: int, values: np.ndarray) -> bool:
        """Return whether an accepted sum has a report of this contributor that is not that of its update (d,)."""
        contributors = self._facts.steps[step].counted or []
        is_reported = step in self.headers and contributor in contributors
        return is_reported and not self.headers[step].has_report(contributors.index(contributor), values)

    def first_sketch(self, step: int, contributor: int) -> bytes | None:
        """Return a contributor's published first sketch, if it matches the commitment."""
        if step not in self.headers or (record := self._sketches.read((step, contributor))) is None:
            return None
        sketch = record[:SKETCH_BYTES]
        commitment = (
            self._facts.steps[step].roots[contributor],
            self._published.terms.run,
            step,
            contributor,
            self._leaves,
        )
        return sketch if proves_last_part(*commitment, sha256(sketch), record[SKETCH_BYTES:]) else None

    def check(
        self, step: int, valid: Mapping[int, np.ndarray], aggregate: np.ndarray, findings: Findings
    ) -> None:
        """Check a step's plan and aggregate (d,), given the `valid` updates (d,) by contributor."""
        header = self.headers[step]
        found = self._facts.steps[step]
        contributors = found.counted or []
        radius = self._published.settings.protocol.clip_radius
        is_named = hash_aggregate(aggregate) == header.aggregate
        otherwise = "the published aggregate is not the sum that the owners endorsed"
        if not findings.require("headers", is_named, otherwise, step, code=Code.WRONG_AGGREGATE):
            return
        firsts = [
            first_sketch(found.randomness, valid[contributor])
            if contributor in valid
            else self.first_sketch(step, contributor) or b""
            for contributor in contributors
        ]
        if not all(firsts):
            findings.leave_open(UNPUBLISHED_SKETCH, code=Code.UNPUBLISHED_GRADIENT)
            return
        is_planned = all(map(is_finite, firsts)) and make_plan(firsts, radius) == header.plan
        otherwise = "the endorsed plan is not CenteredClip of the committed first sketches"
        if not findings.require("plans", is_planned, otherwise, step, code=Code.WRONG_PLAN):
            return
        by_place = {
            place: valid[contributor] for place, contributor in enumerate(contributors) if contributor in valid
        }
        if len(by_place) == len(contributors):
            is_sum = np.array_equal(aggregate, header.plan.decode(header.plan.add(by_place.values())))
            otherwise = "the endorsed aggregate is not the sum of the recomputed terms"
            findings.require("aggregates", is_sum, otherwise, step, code=Code.WRONG_AGGREGATE)
        else:
            is_bounded = header.plan.explains(aggregate, by_place, radius)
            otherwise = "the invalid gradients pull the endorsed aggregate further than clipping allows"
            findings.require("bounds of sums", is_bounded, otherwise, step, code=Code.UNEXPLAINED_AGGREGATE)


def _read_headers(published: Published, facts: Facts) -> dict[int, Header]:
    counts = {step: len(facts.steps[step].counted or ()) for step in facts.trained if facts.steps[step].header}
    if not counts:
        return {}
    most_bytes = published.terms.last_step * Header.size_bytes(published.terms.n_peers)
    file = BytesIO(read_bytes(published.folder, "headers.bin", most_bytes))
    headers = {}
    for step, count in counts.items():
        content = file.read(Header.size_bytes(count))
        if len(content) < Header.size_bytes(count) or name_header(content) != facts.steps[step].header:
            raise Damaged(f"headers.bin: lacks the header that the chain names for step {step}")
        headers[step] = Header.read(content, count)
    return headers
