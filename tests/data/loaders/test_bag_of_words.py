"""Texts become hashed words in every form of data, and a scenario then takes defaults that suit them."""

from collections import Counter

import numpy as np
import pytest
from sklearn.feature_extraction.text import CountVectorizer, TfidfVectorizer
from sklearn.utils import murmurhash3_32

from simdfl.data.loaders.bag_of_words import BUCKETS, hashed
from simdfl.data.sparse_rows import SparseRows
from simdfl.errors import UserError
from simdfl.formats.revisions import AS_IN_SCRIPTS, FIRST, SAFE_DEFAULTS
from simdfl.formats.rules import Rules
from simdfl.learning.partitioning.peer_data import load_samples
from simdfl.learning.task import load_task
from simdfl.notices import collecting
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given
from tests.data.loaders.sentences import reviews

TABLE = reviews()
TEXTS, LABELS = TABLE["text"].tolist(), TABLE["label"].tolist()
NUMBERS = np.arange(len(TABLE))
NAMES = [f"Miss Ann Smith{number}" for number in NUMBERS]
ADDRESSES = [f"{number} Main Street, West Springfield, IL" for number in NUMBERS]
BODY = TABLE.rename(columns={"text": "body"})
MEASURED = reviews(a=np.sin(NUMBERS)).drop(columns="text")
RARE_NOTES = TABLE["text"].where(NUMBERS % 7 == 0)


def learning_of(data, changes=None, **params):
    dataset = {"name": data, "params": params}
    scenario = {"protocol.name": "parameter_server", "learning.dataset": dataset}
    return load_given(scenario, changes or {}, None, ()).scenario.learning


def read(learning, reader=load_samples):
    with collecting():
        return reader(learning, 4, Rng(0), True, ())


def row_of(*tokens):
    row = np.zeros(BUCKETS, np.float32)
    row[[abs(murmurhash3_32(token)) % BUCKETS for token in tokens]] = 16 / np.sqrt(len(tokens))
    return row


@pytest.mark.parametrize(
    "text, tokens",
    [
        ("A good, GOOD café", ["a", "good", ",", "café"]),
        ("iPhone很好", ["iphone", "很", "好"]),
        ("हिन्दी भाषा", ["हिन्दी", "भाषा"]),
        ("yes🙂 cut\ud83d", ["yes", "🙂", "cut"]),
    ],
)
def test_each_token_sets_the_input_that_its_hash_names(text, tokens):
    assert np.array_equal(hashed([text])[0], row_of(*tokens))


def test_a_sample_depends_on_no_other_text():
    assert list(hashed(TEXTS).records())[:2] == list(hashed([*TEXTS[:2], "Unheard of words"]).records())[:2]


def saved(path, write):
    write(path)
    return path


FORMS = {
    "csv": lambda at: saved(at / "a.csv", lambda path: TABLE.to_csv(path, index=False)),
    "jsonl": lambda at: saved(at / "a.jsonl", lambda path: TABLE.to_json(path, orient="records", lines=True)),
    "parquet": lambda at: saved(at / "a.parquet", TABLE.to_parquet),
    "frame": lambda at: TABLE,
    "frame with a counter": lambda at: TABLE.assign(id=NUMBERS),
    "frame with another counter": lambda at: TABLE.assign(serial=NUMBERS),
    "frames": lambda at: {"train": TABLE[:150], "test": TABLE[150:]},
    "columns": lambda at: {"text": TEXTS, "label": LABELS},
    "lists": lambda at: (TEXTS, LABELS),
    "tuples": lambda at: (tuple(TEXTS), tuple(LABELS)),
    "samples": lambda at: list(zip(TEXTS, LABELS)),
    "series": lambda at: (TABLE["text"], TABLE["label"]),
    "one column": lambda at: (TABLE[["text"]], TABLE["label"]),
    "tsv without a header": lambda at: saved(
        at / "a.tsv", lambda path: TABLE[["label", "text"]].to_csv(path, sep="\t", header=False, index=False)
    ),
    "arrays": lambda at: (np.array(TEXTS), np.array(LABELS)),
    "four lists": lambda at: (TEXTS[:150], LABELS[:150], TEXTS[150:], LABELS[150:]),
    "sites": lambda at: {site: (TEXTS[k::3], LABELS[k::3]) for k, site in enumerate(["bern", "chur", "sion"])},
}


@pytest.mark.parametrize("form", FORMS)
def test_every_form_gives_the_same_samples_and_defaults(form, tmp_path):
    learning = learning_of(FORMS[form](tmp_path))
    data = read(learning)
    samples = zip([*data.x_train.records(), *data.x_test.records()], [*data.y_train, *data.y_test])
    found = Counter((record, data.class_names[label]) for record, label in samples)
    assert found == Counter(zip(hashed(TEXTS).records(), LABELS))
    assert (learning.model.name, learning.optimiser.name) == ("logistic", "adam")


def test_columns_of_texts_are_joined_after_the_other_features():
    title = [None, *(f"What I think of number {number}" for number in NUMBERS[1:])]
    table = reviews(title=title, stars=NUMBERS % 5 / 2, name=NAMES)
    data = read(learning_of(table, test=table, scale="none", features=["stars", "text", "title"]))
    assert data.feature_names == ("stars", "text", "title")
    assert np.array_equal(data.x_train[:3, :1].ravel(), [0, 0.5, 1])
    assert np.array_equal(data.x_train[:2][:, 1:], hashed([TEXTS[0], f"{TEXTS[1]} {title[1]}"])[:])


@pytest.mark.parametrize(
    "table, params, is_text",
    [
        (reviews(size=NUMBERS % 5).assign(name=NAMES).drop(columns="text"), {}, False),
        (reviews(size=NUMBERS % 5).assign(name=NAMES), {"features": ["name", "size"]}, True),
        (reviews(size=NUMBERS % 5).assign(text=NAMES), {}, True),
        (reviews(name=NAMES).drop(columns="text"), {}, True),
        (reviews(size=NUMBERS % 5).assign(text=[f"code{number}" for number in NUMBERS]), {}, False),
        (reviews().assign(text=TEXTS[:4] * 48), {}, False),
        (reviews(), {"categorical": "text"}, False),
        (reviews(size=NUMBERS % 5), {"ignore": "text"}, False),
        (reviews(tokens=[[number, 1] for number in NUMBERS]), {}, False),
        (MEASURED.assign(address=ADDRESSES), {}, False),
        (MEASURED.assign(address=ADDRESSES), {"features": ["a", "address"]}, True),
        (MEASURED.assign(comment=RARE_NOTES), {}, False),
        (MEASURED.assign(text=[f"[{number}.5, 3.40, 70 80 82]" for number in NUMBERS]), {}, False),
        (BODY.assign(id=NUMBERS, name=NAMES, language="en"), {}, True),
        (BODY.assign(user=NUMBERS % 7), {}, True),
        (BODY.assign(source=["web", "app", "mail"] * 64, day=NUMBERS.astype("datetime64[D]")), {}, True),
        (BODY.assign(source=["web", "app", "mail"] * 64, colour=["red", "blue"] * 96), {}, False),
        (TABLE.astype("category"), {}, True),
    ],
)
def test_sentences_are_told_from_names_codes_and_categories(table, params, is_text):
    learning = learning_of(table, **params)
    assert isinstance(read(learning).x_train, SparseRows) == is_text
    assert learning.model.name == ("logistic" if is_text else "mlp")


@pytest.mark.parametrize("cells", [ADDRESSES, RARE_NOTES])
def test_sentences_beside_numbers_are_left_out_with_the_cure(cells):
    learning = learning_of(MEASURED.assign(notes=cells))
    with collecting() as notices:
        assert load_samples(learning, 4, Rng(0), True, ()).input_shape == (1,)
    assert any("left out: 'notes'; params.features" in notice for notice in notices)


def test_names_of_files_are_no_texts():
    with pytest.raises(UserError, match="x_train must be samples"):
        read(learning_of((["a.png", "b.png", "c.png"], [0, 1, 0], ["d.png"], [1])))


@pytest.mark.parametrize("key", ["separator", "encoding"])
def test_a_parameter_of_the_wrong_type_is_refused_by_the_reader(key, tmp_path):
    with pytest.raises(UserError, match=key):
        read(learning_of(FORMS["csv"](tmp_path), **{key: [3]}))


def test_a_site_may_have_only_single_words_or_missing_texts():
    data = read(learning_of((TEXTS, LABELS, ["superb", None], ["pos", "neg"])))
    assert np.array_equal(data.x_test[:], [row_of("superb"), np.zeros(BUCKETS)])


def test_a_model_for_sparse_samples_computes_one_batch_at_a_time():
    with collecting():
        _, _, model = load_task(learning_of(TABLE), 4, Rng(0))
    assert model.lanes == 1


def test_a_baseline_on_other_data_keeps_the_usual_defaults():
    scenario = {"learning.dataset": TABLE, "baselines": {"digits": {"learning.dataset": "digits"}}}
    loaded = load_given(scenario, {}, None, None)
    assert (loaded.scenario.learning.model.name, loaded.baselines["digits"].learning.model.name) == (
        "logistic",
        "mlp",
    )


def test_the_column_of_a_partition_is_no_feature():
    table = reviews(name=NAMES, site=NUMBERS % 4).drop(columns="text")
    learning = learning_of(table, {"learning.partition": {"name": "column", "params": {"column": "site"}}})
    assert (learning.model.name, read(learning).feature_names) == ("logistic", ("name",))


def test_texts_are_split_by_user():
    table = reviews(author=[f"writer number {number % 4}" for number in NUMBERS])
    data = read(learning_of(table, user="author"))
    assert data.input_shape == (BUCKETS,)
    assert np.array_equal(data.users, NUMBERS[data.trained_rows] % 4)


@pytest.mark.parametrize(
    "changes, model, optimiser",
    [
        ({"learning.model": "mlp"}, "mlp", ("momentum", 0.1)),
        ({"learning.model.params.hidden": [4]}, "mlp", ("momentum", 0.1)),
        ({"learning.model": "logistic"}, "logistic", ("adam", 0.005)),
        ({"learning.optimiser.schedule": "cosine"}, "logistic", ("adam", 0.005)),
        ({"learning.optimiser.learning_rate": 0.2}, "logistic", ("momentum", 0.2)),
        ({"learning.optimiser": "sgd"}, "logistic", ("sgd", 0.1)),
    ],
)
def test_what_is_stated_stays(changes, model, optimiser):
    learning = learning_of(TABLE, changes)
    assert learning.model.name == model
    assert (learning.optimiser.name, learning.optimiser.learning_rate) == optimiser


@pytest.mark.parametrize(
    "vectoriser, loss, rate",
    [
        (TfidfVectorizer, "cross_entropy", 3),
        (CountVectorizer, "cross_entropy", 0.005),
        (TfidfVectorizer, "huber", 0.005),
    ],
)
def test_only_classes_on_rows_of_length_one_get_the_high_rate(vectoriser, loss, rate):
    learning = learning_of((vectoriser().fit_transform(TEXTS), NUMBERS % 2), {"learning.loss": loss})
    assert (learning.model.name, learning.optimiser.learning_rate) == ("logistic", rate)


@pytest.mark.parametrize("revision", [FIRST, AS_IN_SCRIPTS, SAFE_DEFAULTS])
def test_a_stored_run_has_left_sentences_out(revision, tmp_path):
    reviews(stars=NUMBERS % 5).to_csv(tmp_path / "a.csv", index=False)
    assert read(learning_of(tmp_path / "a.csv"), Rules(revision).of_task["read"]).input_shape == (1,)
