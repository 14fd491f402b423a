"""Whole runs on texts and sparse matrices."""

import json
import re
import subprocess
import sys

import numpy as np
import pytest
from scipy import sparse
from sklearn.feature_extraction.text import TfidfVectorizer

import simdfl
from simdfl.data.loaders.bag_of_words import hashed
from tests.data.loaders.sentences import reviews

TABLE = reviews(author=lambda table: np.arange(len(table)) % 4)
SERVER = {"protocol.name": "parameter_server", "protocol.steps": 30, "peers.count": 4}


def test_a_table_of_sentences_learns_with_no_further_key(tmp_path):
    reviews().to_csv(tmp_path / "reviews.csv", index=False)
    run = simdfl.simulate(SERVER, {"learning.dataset": tmp_path / "reviews.csv"})
    assert run.figures["accuracy"] == 1
    assert run.weights["layers.0.weight"].shape == (2**15, 2)


def test_a_language_model_is_refused_with_the_model_that_fits():
    with pytest.raises(simdfl.UserError, match=r"which is a bag of words .*; use a model such as 'logistic'"):
        simdfl.simulate(SERVER, {"learning.dataset": reviews(), "learning.model": "transformer"})


def test_a_matrix_of_a_vectoriser_learns_with_no_further_key():
    x = TfidfVectorizer().fit_transform(TABLE["text"])
    assert simdfl.simulate(SERVER, {"learning.dataset": (x, TABLE["label"])}).figures["accuracy"] == 1


@pytest.mark.parametrize("arithmetic", ["exact", "portable"])
def test_another_process_audits_a_run_by_user_and_a_plain_program_uses_its_export(arithmetic, tmp_path):
    TABLE.to_csv(tmp_path / "reviews.csv", index=False)
    dataset = {"name": "table", "params": {"file": tmp_path / "reviews.csv", "user": "author"}}
    verified = {"protocol.name": "verified", "protocol.steps": 10, "protocol.arithmetic.name": arithmetic}
    run = simdfl.simulate(SERVER | verified, {"learning.dataset": dataset}, twin=False)
    assert run.figures["accuracy"] > 0.9
    folder, out = run.save(tmp_path / "run"), tmp_path / "model"
    subprocess.run([sys.executable, "-m", "simdfl", "export", folder, out], check=True)
    card = (out / "README.md").read_text()
    assert "Verdict: **clean**" in card

    texts = ["A superb book!", "Awful, truly awful", "很好 fine 🙂", "unheard of"]
    program = "\n".join(re.findall(r"```python\n(.*?)```", card, re.DOTALL)).replace("THIS_FOLDER", str(out))
    program += f"\nimport json\nprint(json.dumps([outputs({texts!a}).tolist(), predict({texts!a})]))"
    assert "simdfl" not in program.replace(str(out), "")
    outputs, predicted = json.loads(subprocess.check_output([sys.executable, "-I", "-c", program]))
    weight, bias = run.weights["layers.0.weight"], run.weights["layers.0.bias"]
    assert np.allclose(outputs, hashed(texts)[:] @ weight + bias, atol=1e-6)
    assert predicted[:3] == ["pos", "neg", "pos"]


def test_private_texts_learn_under_verification_and_a_liar_is_banned():
    liar = {"attacks": [{"name": "sign_flip", "count": 1}], "peers.count": 6}
    private = {"protocol.name": "verified", "learning.privacy.data": "private", "learning.dataset": reviews()}
    figures = simdfl.simulate(SERVER | private | liar, twin=False).figures
    assert (figures["byzantine_removed"], figures["honest_banned"], figures["accuracy"]) == (1, 0, 1)


LOCAL = {"learning.optimiser": {"name": "sgd", "learning_rate": 1}, "learning.local_steps.optimiser.name": "sgd"}
WAYS = {
    "gradients": {},
    "differential privacy": {
        "learning.privacy": {"data": "private", "dp": {"noise_multiplier": 1, "unit": "sample"}},
        "learning.batch_size": 8,
    },
    "gossip": {"protocol.name": "gossip_sgd"},
    "local steps": LOCAL | {"learning.local_steps.count": 2},
    "local epochs": LOCAL | {"learning.local_steps.epochs": 1, "learning.partition": "iid"},
    "full batches": {"learning.batch_size": "full", "learning.partition": "iid"},
    "backdoor": {"attacks": [{"name": "backdoor", "count": 1}]},
    "label flip": {"attacks": [{"name": "label_flip", "count": 1}]},
    "divided": {"learning.dataset.params.divide_by": 3},
}


@pytest.mark.parametrize("way", WAYS)
def test_a_sparse_matrix_trains_as_its_array_and_is_never_dense_at_once(way, monkeypatch):
    x = sparse.random_array((400, 50), density=0.2, rng=0, format="csr")
    y = (x @ np.linspace(-1, 1, 50) > 0).astype(int)
    model = {"name": "mlp", "params": {"hidden": [4], "lanes": 1}}
    scenario = SERVER | {"protocol.steps": 3, "learning.model": model}

    def run_on(x):
        dataset = {"name": (x, y), "params": {"test_fraction": 0.5}}
        return simdfl.simulate(scenario | {"learning.dataset": dataset}, WAYS[way], twin=False)

    dense_rows, toarray = [], sparse.csr_array.toarray
    monkeypatch.setattr("simdfl.data.sparse_rows.DENSE_BYTES", 4 * 50 * 32)
    dense = run_on(x.toarray())
    monkeypatch.setattr(
        sparse.csr_array, "toarray", lambda rows: dense_rows.append(rows.shape[0]) or toarray(rows)
    )
    found = run_on(x)
    assert max(dense_rows) <= 32
    assert found.figures["loss"] == pytest.approx(dense.figures["loss"], rel=1e-5)
    for name, tensor in dense.weights.items():
        assert np.allclose(found.weights[name], tensor, atol=1e-7)


def test_a_torch_module_gets_dense_batches():
    torch = pytest.importorskip("torch")
    x = TfidfVectorizer().fit_transform(TABLE["text"])
    changes = {"learning.model": torch.nn.Linear(x.shape[1], 2), "learning.optimiser.learning_rate": 3}
    local = LOCAL | {"learning.local_steps.count": 2, "learning.local_steps.optimiser.learning_rate": 10}
    for more in ({}, local):
        run = simdfl.simulate(SERVER | {"learning.dataset": (x, TABLE["label"])} | changes, more)
        assert run.figures["accuracy"] == 1
