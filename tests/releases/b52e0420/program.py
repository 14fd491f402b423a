"""What the manual of commit b52e0420 showed; run it in a copy of this folder."""

from pathlib import Path

import numpy as np

import simdfl
from simdfl.aggregation import make_rule
from simdfl.learning.models import mlp
from simdfl.peers.behaviour import Byzantine
from simdfl.testing import check_rule


def offered(kind):
    lines = Path("columns.txt").read_text().splitlines()
    return {line.split()[1] for line in lines if line.startswith(f"{kind} ")}


class Silent(Byzantine):
    def reveals(self, turn):
        return not self.is_attacking(turn.step)


def opposite(honest_rows, n_byzantine, rng, *, scale: float = 1.0):
    return -scale * honest_rows.mean(axis=0)


def middle(rows, *, share: float = 0.5):
    distances = np.linalg.norm(rows - np.median(rows, axis=0), axis=1)
    return rows[np.argsort(distances)[: max(1, round(share * len(rows)))]].mean(axis=0)


def narrow(input_shape, n_classes):
    return mlp(input_shape, n_classes, hidden=(16,))


if __name__ == "__main__":
    attack = {"adversaries": [{"name": Silent, "count": 1}], "protocol.verification": "sampled"}
    run = simdfl.simulate("quick", attack, seed=1, baselines=False)
    assert len(run.removals) > 0
    assert offered("figure-of-run") <= set(run.figures)
    assert simdfl.load(run.save("new")).digest == run.digest
    assert simdfl.audit("new", level=0, head=run.head).verdict == "consistent"
    assert simdfl.audit("run", 0, head=Path("head.txt").read_text().strip()).verdict == "derived with lies"

    check_rule(make_rule(middle, {}, n=9, b=2), n=9, d=5)
    own = {
        "protocol": {"name": "parameter_server", "steps": 2, "rule": {"name": middle}},
        "adversaries": [{"name": opposite, "count": 1, "params": {"scale": 5.0}}],
        "learning.model": narrow,
    }
    assert simdfl.simulate("quick", own).outcome == "completed"

    changes = {"protocol.steps": 2, "beacon.group": "ideal"}
    grid = {"peers.count": [6]}
    study = simdfl.vary("small-run.yaml", grid, seeds=2, changes=changes, twins=["unprotected"], workers=1)
    columns = {f"{table}.{column}" for table in ("runs", "points", "steps") for column in getattr(study, table)}
    assert offered("sweep-columns") <= columns, offered("sweep-columns") - columns
