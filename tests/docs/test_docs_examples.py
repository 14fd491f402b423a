"""The examples in the documents run as they stand."""

from __future__ import annotations

import re
from pathlib import Path

import numpy as np
import pytest

from simdfl.aggregation import make_rule
from simdfl.learning.datasets import load_dataset
from simdfl.learning.models import make_model
from simdfl.rng import Rng
from simdfl.testing import check_adversary, check_rule

ROOT = Path(__file__).parents[2]


def python_blocks(name: str) -> list[str]:
    return re.findall(r"```(?:python|\{code-cell\})\n(.*?)```", (ROOT / name).read_text("utf-8"), flags=re.S)


def test_the_contracts_example_runs(capsys: pytest.CaptureFixture[str]) -> None:
    exec(python_blocks("contracts_model/README.md")[0], {})
    told = capsys.readouterr().out.splitlines()
    assert told[-1] == "pot 34.25 ETH"
    assert sum("banned" in line for line in told) == 1


def test_own_pieces_keep_what_theirs_promise() -> None:
    """The page itself runs when the documentation is built; here its pieces are tried without a run."""
    own: dict[str, object] = {"__name__": "own"}
    for block in python_blocks("docs/extend/own-code.md"):
        exec(re.sub(r"(?m)^.*simdfl\.simulate\(.*$|^run\..*$|^check_rule.*$", "", block), own)
    check_adversary(own["opposite"], scale=2.0)
    check_adversary(own["Silent"])
    check_rule(make_rule(own["middle"], {"share": 0.7}, 9, 2), n=9, d=5)
    assert make_model(own["beside"], {}, (8, 8, 1), 10, "model").init(np.random.default_rng(1)).shape == (3_008,)
    data = load_dataset(own["rings"], {"n": 90}, Rng(1).stream("data"))
    assert (data.n_train, data.n_classes, data.input_shape) == (60, 2, (2,))
