"""Tables, arrays and texts are read as the revision of a stored run read them, and otherwise from the next on."""

import gzip
import io
import json

import numpy as np
import pandas as pd
import pytest

from simdfl import REVISION
from simdfl.errors import UserError
from simdfl.formats.earlier_data import data_reader
from simdfl.formats.revisions import (
    AS_IN_SCRIPTS,
    AS_LIBRARIES_DO,
    AS_MEANT,
    FIRST,
    NAMED_SPLITS,
    PROGRESS,
    REVISIONS,
    RIGHT_RESULTS,
)
from simdfl.inputs.named_files import data_folder
from simdfl.learning.models import logistic
from simdfl.learning.partitioning.peer_data import load_samples
from simdfl.learning.task import load_task
from simdfl.notices import collecting
from simdfl.rng import Rng
from tests.formats.earlier_samples import X, around, before, read, saved, section_of, table
from tests.support.tiny_bases import byte_tokenizer

Y = np.resize([0, 1, -100, 2], 40)
WORDS = "red,big,keep\n" + "blue,big,sell\nred,tiny,keep\n" * 5


@pytest.fixture(autouse=True)
def _own_data_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("SIMDFL_DATA", str(tmp_path))


def leaf(name):
    users = {user: {"x": X[:8].tolist(), "y": Y[:8].tolist()} for user in ("u", "v")}
    return saved(name, json.dumps({"user_data": users}))


def npz(name):
    content = io.BytesIO()
    np.savez(content, x=X, y=Y)
    return saved(name, content.getvalue())


def of_reader(name):
    """Return the parameters that a reader of text needs beside its files."""
    if name == "text":
        return {"context": 4}
    pytest.importorskip("tokenizers")
    saved("base/tokenizer.json", json.dumps(byte_tokenizer()))
    return {"context": 4, "tokenizer": str(data_folder() / "base")}


def trained_text(data):
    return data.vocabulary.decode(data.x_train.astype(int).ravel().tolist())


def test_a_run_of_today_is_read_by_todays_readers():
    assert data_reader(REVISION) is data_reader(RIGHT_RESULTS) is load_samples


@pytest.mark.parametrize("revision", REVISIONS)
def test_data_that_no_change_concerns_are_the_same_under_every_revision(revision):
    sites = [saved(f"{site}.csv", table()) for site in ("bern", "chur")]
    by_column = {"partition": {"name": "column", "params": {"column": "town"}}}
    for name, learning, params in [
        ("synthetic", None, {}),
        ("table", None, {"file": sites, "ignore": "a", "scale": "min_max", "test_fraction": 0.4}),
        ("table", None, {"file": sites, "test_file": {"chur": saved("held.csv", table())}}),
        ("table", by_column, {"file": saved("towns.csv", table(town=np.resize(list("pqr"), 40)))}),
        (table(town=np.resize(list("pqr"), 40)), by_column, {}),
        ([(X, Y % 2)] * 3, None, {"test_fraction": 0.4}),
        ({"bern": (X, Y % 2), "chur": (X, Y % 2)}, None, {"test": {"chur": (X, Y % 2)}}),
        ([table(), table()], None, {}),
        ([table(), table()], None, {"n_peers": 2}),
        (lambda rng, width: (rng.random((40, width)), Y % 2), None, {"width": 3}),
    ]:
        then, now = (read(one, name, learning, **params) for one in (revision, REVISION))
        assert (then.name, then.merkle_root(), then.user_names) == (now.name, now.merkle_root(), now.user_names)
        for field in ("users", "test_users", "trained_rows"):
            assert np.array_equal(getattr(then, field), getattr(now, field))


@pytest.mark.parametrize(
    ("name", "params"), [("table", {"file": []}), ("text", {"file": []}), ("table", {}), (lambda: 3, {})]
)
def test_settings_that_name_no_data_are_refused(name, params):
    with pytest.raises(UserError):
        read(FIRST, name, **params)


# ---- before AS_LIBRARIES_DO


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("n", range(1, 41)),
        ("n", range(900, 500, -10)),
        ("n", np.random.default_rng(0).permutation(50)[:40]),
        ("Person ID", np.arange(40) ** 2),
    ],
)
def test_a_row_counter_was_a_feature(name, values):
    then, since = around(AS_LIBRARIES_DO, "table", file=saved("t.csv", table(**{name: values})))
    assert (then.feature_names, since.feature_names) == (("a", "b", name), ("a", "b"))


def test_a_column_called_id_never_was():
    assert read(FIRST, table(id=range(40))).feature_names == ("a", "b")


def test_a_first_row_of_words_was_the_header():
    then, since = around(AS_LIBRARIES_DO, "table", file=saved("t.csv", WORDS), label=-1)
    assert (len(then.trained_rows), len(since.trained_rows)) == (10, 11)
    assert len(read(FIRST, "table", file="t.csv", label=-1, header=False).trained_rows) == 11
    numbers = saved("numbers.csv", table().to_csv(index=False, header=False))
    assert len(read(FIRST, "table", file=numbers, label=-1).trained_rows) == 40


@pytest.mark.parametrize("respell", [lambda text: text + ".", str.upper])
def test_each_spelling_was_a_value(respell):
    other = saved("other.csv", table([respell("high"), respell("low")]))
    then, since = around(AS_LIBRARIES_DO, "table", file=saved("t.csv", table()), test_file=other)
    assert (then.n_classes, since.n_classes) == (4, 2)


@pytest.mark.parametrize("data", [(table([0, 1]), table([2, 3])), (X, Y % 2, X, Y % 2 + 2)])
def test_test_labels_did_not_have_to_be_trained_on(data):
    assert set(read(FIRST, data).y_test) == {2, 3}


def test_json_lines_were_separated_text():
    lines = table(hue=np.resize(list("rgb"), 40))[["hue", "label"]]
    file = saved("t.jsonl", lines.to_json(orient="records", lines=True))
    then, since = around(AS_LIBRARIES_DO, "table", file=file, label=-1)
    assert (then.class_names[0], since.class_names[0]) == ('label:"high"}', "high")


def test_a_file_that_is_cut_within_a_character_was_windows_1252():
    file = saved("t.csv", table(["äö", "üé"]).to_csv(index=False).encode()[:-2])
    assert "Ã¤Ã¶" in read(FIRST, "table", file=file).class_names
    with pytest.raises(UserError, match="cut short"):
        read(AS_LIBRARIES_DO, "table", file=file)


def test_a_stated_encoding_held():
    file = saved("t.csv", table(["да", "нет"]).to_csv(index=False).encode("koi8-r"))
    assert read(FIRST, "table", file=file, encoding="koi8-r").class_names == ("да", "нет")


def test_the_index_in_a_parquet_file_was_a_feature():
    file = saved("t.parquet", table(key=X[::-1, 0]).set_index("key").to_parquet())
    then, since = around(AS_LIBRARIES_DO, "table", file=file)
    assert (then.feature_names, since.feature_names) == (("a", "b", "key"), ("a", "b"))


def test_the_names_of_classes_in_an_arrow_table_were_not_read():
    import pyarrow as pa

    features = {"label": {"_type": "ClassLabel", "names": ["z", "y"]}}
    metadata = {"huggingface": json.dumps({"info": {"features": features}})}
    then, since = around(AS_LIBRARIES_DO, pa.table(table([0, 1])).replace_schema_metadata(metadata))
    assert (then.class_names, since.class_names) == (("0", "1"), ("z", "y"))


@pytest.mark.parametrize("is_file", [True, False])
def test_targets_stayed_as_they_are(is_file):
    prices = table(300_000 + X @ [50_000, 20_000])
    name, params = ("table", {"file": saved("t.csv", prices)}) if is_file else (prices, {})
    then, since = around(AS_LIBRARIES_DO, name, {"loss": "squared_error"}, **params)
    assert (then.target_scale, then.y_train.min() > 1000) == (None, True)
    assert since.in_own_unit(since.y_train) == pytest.approx(then.y_train)
    assert since.y_train.max() < 10


@pytest.mark.parametrize("name", ["text", "tokens"])
def test_records_were_prose(name):
    then, since = around(
        AS_LIBRARIES_DO, name, file=saved("t.jsonl", '{"text": "abc"}\n' * 40), **of_reader(name)
    )
    assert (trained_text(then)[:8], trained_text(since)[:8]) == ('{"text":', "abc\n\nabc")


def test_a_packed_text_was_not_unpacked():
    file = saved("t.txt.gz", gzip.compress(str(X.tolist()).encode()))
    then, since = around(AS_LIBRARIES_DO, "text", file=file, tokens="bytes", context=4)
    assert (then.x_train[0, 0], since.x_train[0, 0]) == (0x1F, ord("["))


# ---- before NAMED_SPLITS

SITES = ("a", "a_test", "b", "b_test")


@pytest.mark.parametrize("name", ["table", "text", "tokens"])
def test_a_file_with_the_word_test_was_a_site(name):
    files = [saved(f"{site}.{'csv' if name == 'table' else 'txt'}", table()) for site in SITES]
    then, since = around(NAMED_SPLITS, name, file=files, **({} if name == "table" else of_reader(name)))
    assert (then.user_names, since.user_names) == (SITES, ("a", "b"))


@pytest.mark.parametrize("part", [table(), (X, Y % 2)])
def test_a_key_with_the_word_test_was_a_site(part):
    then, since = around(NAMED_SPLITS, dict.fromkeys(SITES, part))
    assert (then.user_names, since.user_names) == (SITES, ("a", "b"))


@pytest.mark.parametrize("name", ["text", "tokens"])
def test_the_stated_field_was_the_text(name):
    file = saved("t.jsonl", '{"text": "abc", "title": "xyz"}\n' * 40)
    assert trained_text(read(AS_LIBRARIES_DO, name, file=file, fields="title", **of_reader(name)))[:3] == "xyz"


def test_every_file_of_leaf_was_trained_on():
    then, since = around(NAMED_SPLITS, "leaf", file=[leaf("train.json"), leaf("test.json")], shape=[2, 1])
    assert (len(then.trained_rows), since.n_train, then.input_shape) == (32, 16, (2, 1))


@pytest.mark.parametrize("name", ["table", "text"])
def test_whole_names_gave_roles(name):
    def read_sites(*sites):
        ending, params = ("csv", {}) if name == "table" else ("txt", {"context": 4})
        files = {site: saved(f"{site}.{ending}", table()[: 10 * len(site)]) for site in sites}
        data = read(AS_LIBRARIES_DO, name, file=files, **params)
        return data.merkle_root(), data.user_names

    assert read_sites("Train", "val", "test", "extra") == read_sites("train", "test")
    assert read_sites("bern", "chur", "dev")[1] == ("bern", "chur")
    assert read_sites("test") == read_sites("bern")


def test_a_test_table_with_an_empty_feature_was_passed_over():
    splits = {"train": table(), "test": table().assign(a=np.nan), "val": table()[:10]}
    then, since = around(NAMED_SPLITS, splits)
    assert (len(then.y_test), len(since.y_test)) == (10, 40)


def test_a_test_file_could_be_among_the_training_files():
    files = [saved(f"{site}.csv", table()) for site in "abc"]
    assert read(AS_LIBRARIES_DO, "table", file=files, test_file=files[2]).n_train == 120


# ---- before AS_IN_SCRIPTS


@pytest.mark.parametrize(
    "source",
    [
        lambda: ((X, Y), {}),
        lambda: ((X[:20], Y[:20], X[20:], Y[20:]), {}),
        lambda: (table(Y), {}),
        lambda: ("table", {"file": saved("t.csv", table(Y))}),
        lambda: ("arrays", {"file": npz("t.npz"), "test_file": npz("held.npz")}),
        lambda: ("leaf", {"file": leaf("t.json")}),
    ],
)
def test_the_label_minus_100_was_a_class(source):
    name, params = source()
    then, since = around(AS_IN_SCRIPTS, name, **params)
    assert (then.class_names, since.n_classes) == (("-100", "0", "1", "2"), 3)


def own_model(input_shape, n_classes):
    return logistic(input_shape, n_classes)


def class_label():
    datasets = pytest.importorskip("datasets")
    rows = datasets.Dataset.from_pandas(table([1, 2, 4]))
    return rows.cast_column("label", datasets.ClassLabel(names=list("vwxyz")))


@pytest.mark.parametrize(
    ("source", "model"),
    [(lambda: table([1, 2, 4]), own_model), pytest.param(class_label, "logistic", marks=pytest.mark.extended)],
)
def test_numbered_classes_were_renumbered_for_every_model(source, model):
    section = section_of(source(), {}, {"model": model})
    with collecting():
        then, since = (load_task(section, 2, Rng(0), read=data_reader(one)) for one in (PROGRESS, AS_IN_SCRIPTS))
    assert (set(then[0].y_train), then[2].n_classes) == ({0, 1, 2}, 3)
    assert (set(since[0].y_train), since[2].n_classes) == ({1, 2, 4}, 5)


@pytest.mark.parametrize("zone", [None, "Europe/Zurich"])
def test_dates_were_features(zone):
    then, since = around(
        AS_IN_SCRIPTS, table(when=pd.to_datetime(np.arange(40) ** 2, unit="D").tz_localize(zone))
    )
    assert (then.input_shape, since.input_shape) == ((3,), (2,))


def test_masks_were_features():
    then, since = around(AS_IN_SCRIPTS, pd.DataFrame({"ids": list(X), "mask": list(X > 0), "label": Y % 2}))
    assert (then.feature_names, since.feature_names) == (("ids", "mask"), ("ids",))


@pytest.mark.parametrize("revision", [FIRST, before(AS_MEANT)])
def test_index_lists_counted_the_shuffled_digits(revision):
    then, now = read(revision, "digits"), read(AS_MEANT, "digits")
    assert then.merkle_root() == now.merkle_root()
    assert then.source_rows.tolist() == list(range(1198)) != now.source_rows.tolist()


def test_the_columns_of_pairs_were_matched_by_position():
    x, y = table()[["a", "b"]], np.arange(40) % 2
    then, now = around(AS_MEANT, (x, y, x[["b", "a"]], y))
    assert then.x_test.tolist() == now.x_test[:, ::-1].tolist()


def test_users_were_numbers():
    file = saved("beds.csv", table(owner=np.resize(["1.1", "1.10", "2.5"], 40)))
    then, now = around(AS_MEANT, "table", file=file, user="owner")
    assert (then.user_names, now.user_names) == (("1.1", "2.5"), ("1.1", "1.10", "2.5"))
    cards = table(owner=2**62 + np.arange(40) % 2)
    assert [len(data.user_names) for data in around(AS_MEANT, cards, user="owner", test=table())] == [1, 2]


def test_durations_were_shifted_and_in_files_left_out():
    frame = table(wait=pd.to_timedelta(np.arange(40) % 20 + 3.5 + np.arange(40), unit="s"))
    then, now = around(AS_MEANT, frame, scale="none")
    assert (then.x_train[:, 2] + 3.5).tolist() == now.x_train[:, 2].tolist()
    assert [data.input_shape for data in around(AS_MEANT, "table", file=saved("waits.csv", frame))] == [
        (2,),
        (3,),
    ]


@pytest.mark.parametrize(("last", "name"), [("about 1", "about 1"), ('"2', "2")])
def test_a_dirty_label_was_a_class(last, name):
    file = saved("dirty.csv", table(labels=(0, 1)).to_csv(index=False) + f"1,2,{last}\n")
    assert read(before(AS_MEANT), "table", file=file).class_names == ("0", "1", name)
    with pytest.raises(UserError, match=r"dirty.csv:42"):
        read(AS_MEANT, "table", file=file)


def test_a_bar_within_cells_was_the_separator():
    text = "x,tags,label\n" + "".join(f"{row % 3},a|b,{row % 2}\n" for row in range(40))
    then, now = around(AS_MEANT, "table", file=saved("bars.csv", text), label=-1)
    assert (then.feature_names, now.feature_names) == (("0",), ("x",))


# ---- before RIGHT_RESULTS

UNTIL_RIGHT = [FIRST, before(RIGHT_RESULTS)]


@pytest.mark.parametrize("revision", UNTIL_RIGHT)
def test_flattened_bytes_stayed_and_trained_samples_were_tested_on(revision):
    x, y = np.random.default_rng(0).integers(256, size=(300, 64)), np.arange(300) % 2
    then, now = (read(one, (x[:200], y[:200], x[100:], y[100:])) for one in (revision, REVISION))
    assert [(data.x_train.max(), len(data.y_test)) for data in (then, now)] == [(255, 200), (1, 100)]


@pytest.mark.parametrize("revision", UNTIL_RIGHT)
def test_no_refusal_of_a_guess_hits_a_stored_run(revision):
    for name, params in [
        ("table", {"file": saved("cut.csv", table().to_csv(index=False)[:-2])}),
        ("table", {"file": [saved(f"{site}.csv", table()) for site in ("bern", "val_gardena")]}),
        (table(["Red", "red"]), {}),
        (table(weight=[f"{row % 12} kg" for row in range(40)]), {}),
        (pd.DataFrame({"n": range(40), "label": Y % 2}), {}),
        ((np.arange(40 * 36).reshape(40, 6, 6), Y % 2), {}),
    ]:
        assert read(revision, name, **params).n_train
        with pytest.raises(UserError):
            read(REVISION, name, **params)


@pytest.mark.parametrize("name", ["text", "tokens"])
@pytest.mark.parametrize(
    ("file", "content"), [("t.txt", '{"text": "abc"}\n' * 40), ("t.json", json.dumps(["abc"] * 80))]
)
def test_json_under_another_ending_was_prose(name, file, content):
    then, since = around(RIGHT_RESULTS, name, file=saved(file, content), **of_reader(name))
    assert (trained_text(then)[:8], trained_text(since)[:8]) == (content[:8], "abc\n\nabc")


def test_listed_rows_were_held_out_like_any_other():
    lists = {"partition": {"name": "indices", "params": {"lists": [[0, 1], [2, 3], list(range(4, 32))]}}}
    then, since = around(RIGHT_RESULTS, table(), lists)
    assert not then.trained_rows[:32].all()
    assert since.trained_rows.tolist() == [True] * 32 + [False] * 8


def test_a_samplers_weights_were_dropped():
    torch = pytest.importorskip("torch")
    tools = torch.utils.data
    sampler = tools.WeightedRandomSampler(np.arange(1, 41), 40)
    loader = tools.DataLoader(tools.TensorDataset(torch.tensor(X), torch.tensor(Y % 2)), 4, sampler=sampler)
    then, since = around(RIGHT_RESULTS, loader)
    assert (then.weights, len(since.weights)) == (None, 32)
    assert then.merkle_root() != since.merkle_root()
