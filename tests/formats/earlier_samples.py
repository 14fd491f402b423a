"""Data as an audit names them, read under a revision and under the one before it."""

from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pandas as pd

from simdfl.formats.earlier_data import data_reader
from simdfl.formats.revisions import REVISIONS
from simdfl.inputs.named_files import data_folder
from simdfl.learning.losses import make_loss
from simdfl.notices import collecting
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given

X = np.random.default_rng(0).normal(size=(40, 2)).round(4)


def before(change):
    return REVISIONS[REVISIONS.index(change) - 1]


def section_of(name, params, learning=None):
    """Return settings in which an object stands unread, as the auditor's trusted code gives it."""
    given = {"protocol.name": "parameter_server", "learning": {"model": "logistic", **(learning or {})}}
    section = load_given(given, {}, None, ()).scenario.learning
    return section.model_copy(update={"dataset": SimpleNamespace(name=name, params=params)})


def read(revision, name, learning=None, n_peers=3, **params):
    section = section_of(name, params, learning)
    with collecting():
        return data_reader(revision)(section, n_peers, Rng(1), make_loss(section.loss).has_classes, ())


def around(change, name, learning=None, **params):
    """Return the data set as it was read just before a revision, and from it on."""
    return tuple(read(revision, name, learning, **params) for revision in (before(change), change))


def table(labels=("high", "low"), **columns):
    return pd.DataFrame({"a": X[:, 0], "b": X[:, 1], **columns, "label": np.resize(labels, len(X))})


def saved(name, content):
    content = content.to_csv(index=False) if isinstance(content, pd.DataFrame) else content
    path = Path(data_folder(), name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    return name


def all_samples(data):
    return np.concatenate([data.x_train, data.x_test])
