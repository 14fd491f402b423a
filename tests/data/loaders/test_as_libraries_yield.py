"""Data sets that are drawn from the parts of PyTorch and Hugging Face are read as these libraries yield them."""

import gc

import numpy as np
import pytest

from tests.data.loaders.image_files import load

pytestmark = pytest.mark.extended
torch = pytest.importorskip("torch")
datasets = pytest.importorskip("datasets")

from tests.data.loaders import drawn_data  # noqa: E402

KINDS = {"of_torch": 200, "of_hugging_face": 120, "of_folders": 24}
"""How many of each are drawn."""


@pytest.fixture(autouse=True)
def offline(monkeypatch):
    monkeypatch.setattr(datasets.config, "HF_HUB_OFFLINE", True)
    monkeypatch.setattr(datasets.config, "HF_UPDATE_DOWNLOAD_COUNTS", False)


def in_order(pairs):
    """Return the samples' shapes, and one sorted row of values and targets for each."""
    rows = [np.concatenate([np.ravel(x), np.ravel(y)]).astype(np.float32) for x, y in pairs]
    return {np.shape(x) for x, _ in pairs}, sorted(row.tolist() for row in rows)


def as_a_module_gets(x, y):
    return list(zip(np.moveaxis(x, -1, 1) if x.ndim == 4 else x, y))


def check(drawn):
    data, _ = load(drawn.given, drawn.changes | {"peers.count": 2}, **drawn.params)
    train, test = as_a_module_gets(data.x_train, data.y_train), as_a_module_gets(data.x_test, data.y_test)
    if drawn.test is None:
        assert in_order(train + test) == in_order(drawn.train)
    else:
        assert in_order(train) == in_order(drawn.train)
        assert in_order(test) == in_order(drawn.test)


@pytest.mark.filterwarnings("ignore:unclosed file:ResourceWarning")  # imagefolder leaves its metadata open
@pytest.mark.parametrize("kind", KINDS)
def test_a_drawn_data_set_is_read_as_its_library_yields_it(kind, tmp_path):
    wrong = {}
    for seed in range(KINDS[kind]):
        (folder := tmp_path / str(seed)).mkdir()
        np.random.seed(seed)  # noqa: NPY002
        torch.manual_seed(seed)
        drawn = getattr(drawn_data, kind)(np.random.default_rng(seed), folder)
        try:
            check(drawn)
        except Exception as error:
            wrong[seed] = f"{type(error).__name__}: {error!s:.200}"
    gc.collect()
    assert not wrong, "\n".join(f"seed {seed}: {what}" for seed, what in wrong.items())
