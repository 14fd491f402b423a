"""Data mean what they mean to the tools that wrote them, in any container, and for any number of sites."""

from __future__ import annotations

import gzip
import io
import json
import lzma
from collections import deque
from pathlib import Path
from types import MappingProxyType

import numpy as np
import pandas as pd
import pytest

import simdfl
from simdfl.cli import main
from simdfl.data.loaders import frames
from simdfl.errors import UserError
from simdfl.learning.task import load_task
from simdfl.network.latency_tables import read_latencies
from simdfl.notices import collecting
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given

RNG = Rng(0).stream("table")
X, Y = RNG.normal(size=(40, 2)).round(4), np.arange(40) % 2
TABLE = pd.DataFrame({"a": X[:, 0], "b": X[:, 1], "label": np.array(["high", "low"])[Y]})
CSV, LINES = TABLE.to_csv(index=False), TABLE.to_json(orient="records", lines=True)
SERVER = {"protocol": {"name": "parameter_server", "steps": 2}}
LANGUAGE = {"learning.model": "transformer"}


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def saved(name, content):
    content = content.to_csv(index=False) if isinstance(content, pd.DataFrame) else content
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_bytes(content.encode() if isinstance(content, str) else content)
    return name


def scenario_of(data, changes=None, **params):
    keys = {f"learning.dataset.params.{key}": value for key, value in params.items()}
    return load_given(SERVER, {"learning.dataset": data, **keys, **(changes or {})}, None, None).scenario


def load(data, changes=None, **params):
    scenario = scenario_of(data, changes, **params)
    with collecting() as said:
        return load_task(scenario.learning, scenario.peers.count, Rng(1))[0], " ".join(said)


def root(data, **params):
    return load(data, **params)[0].merkle_root()


# ---- formats and containers


@pytest.mark.parametrize(
    "make",
    [
        lambda: saved("t.jsonl", LINES),
        lambda: saved("t.json", LINES.encode("utf-16")),
        lambda: saved("t.ndjson.gz", gzip.compress(LINES.encode())),
        lambda: saved("t.json", TABLE.to_json(orient="records", indent=2)),
        lambda: saved("t.parquet", TABLE.set_index([Y, pd.Index(Y * 0.5, name="case")]).to_parquet()),
        lambda: saved("t.parquet", TABLE.set_index("label").to_parquet()),
        lambda: saved("t[1].csv", CSV),
        lambda: io.StringIO(CSV),
        lambda: io.StringIO(LINES),
        lambda: io.BytesIO(TABLE.to_parquet()),
        lambda: TABLE.to_dict("records"),
        lambda: iter(TABLE.to_dict("records")),
        lambda: MappingProxyType(TABLE.to_dict("list")),
        lambda: {"data": X, "target": TABLE.label, "feature_names": ["a", "b"], "DESCR": ""},
        lambda: TABLE.to_records(index=False),
    ],
)
def test_every_form_of_a_table_gives_the_samples_of_its_dataframe(make):
    assert root(make()) == root(TABLE)


def test_an_open_file_is_read_whole_each_time_and_in_its_encoding():
    with open(saved("t.csv", CSV), "rb") as file:
        assert root(file) == root(file) == root(TABLE)
    with open(saved("t.csv", CSV.replace("low", "niższy").encode("cp1250")), encoding="cp1250") as file:
        assert load(file)[0].class_names == load(file)[0].class_names == ("high", "niższy")
    with pytest.raises(UserError, match="closed"):
        load(file)


@pytest.mark.parametrize(
    "data", [list(zip(X, Y)), deque([X, Y]), {"X": X, "y": Y}, {"data": X, "target": Y, "DESCR": ""}]
)
def test_every_form_of_arrays_gives_the_samples_of_their_pair(data):
    assert root(data) == root((X, Y))


def test_a_misspelt_key_is_no_site():
    with pytest.raises(UserError, match="parms"):
        load({"parms": {"test_fraction": 0.5}})


def test_an_archive_of_numpy_gives_its_four_arrays():
    np.savez("t.npz", y_test=Y[30:], x_test=X[30:], x_train=X[:30], y_train=Y[:30])
    with np.load("t.npz") as archive:
        assert root(archive) == root((X[:30], Y[:30], X[30:], Y[30:]))


@pytest.mark.extended
def test_parquet_keeps_the_class_labels_of_hugging_face():
    datasets = pytest.importorskip("datasets")
    kinds = datasets.Features({"a": datasets.Value("float32"), "kind": datasets.ClassLabel(names=["yes", "no"])})
    table = datasets.Dataset.from_dict({"a": X[:, 0], "kind": [0, 1, 1, -1] * 10}, kinds)
    table.to_parquet("t.parquet")
    data, _ = load("t.parquet")
    assert (data.class_names, data.n_train, data.merkle_root()) == (("yes", "no"), 24, root(table))


@pytest.mark.parametrize("sites", [["Oslo", "New York", "Lima"], [7, 3, 5], None])
def test_the_index_in_parquet_labels_a_matrix(sites):
    ms = np.array([[0, 1.234, 2], [3, 0, 4], [5, 6, 0]])
    measured = read_latencies(pd.DataFrame(ms, sites, sites).to_parquet(), "t.parquet")
    assert measured.sites == list(map(str, sites or range(3)))
    np.testing.assert_allclose(measured.seconds, ms / 1000)


CUT = {
    "t.parquet": TABLE.to_parquet(),
    "t.csv.gz": gzip.compress(CSV.encode(), mtime=0),
    "t.csv.xz": lzma.compress(CSV.encode()),
    "t.jsonl": LINES.strip().encode(),
    "t.json": TABLE.to_json(orient="records").encode(),
}


@pytest.mark.parametrize("name", CUT)
def test_a_cut_file_gets_one_sentence(name):
    for end in (0, 3, 9, 30, -20, -5, -1):
        with pytest.raises(UserError, match=rf"^.*{name}[^\n]*; [^\n]*$"):
            load(saved(name, CUT[name][:end]))


def test_a_cut_within_the_last_cell_is_refused():
    with pytest.raises(UserError, match=r"t\.csv:41.*cut short"):
        load(saved("t.csv", CSV[:-2]))
    assert "lo" in load(saved("t.csv", CSV[:-2] + "\n"))[0].class_names
    assert load(saved("t.csv", CSV[:-1]))[1] == ""
    with pytest.raises(UserError, match="cut short"):
        load(saved("t.csv", CSV.replace("low", "é").encode()[:-2]))


def test_a_file_is_parsed_again_only_if_it_has_changed(monkeypatch):
    calls, read = [], frames.parse_source
    monkeypatch.setattr(frames, "parse_source", lambda *given: calls.append(1) or read(*given))
    saved("t.csv", CSV + "total,1,\n")
    assert "footer" in load("t.csv")[1] == load("t.csv")[1]
    assert len(calls) == 1
    assert load(saved("t.csv", TABLE[:20]))[0].n_train == 16


# ---- rows and columns


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("n", range(1, 41)),
        ("n", range(900, 500, -10)),
        ("n", RNG.permutation(50)[:40]),
        ("Person ID", np.arange(40) ** 2),
    ],
)
def test_a_row_counter_is_no_feature_unless_it_is_chosen(name, values):
    data, said = load(saved("t.csv", TABLE.assign(**{name: values})))
    assert (data.merkle_root(), repr(name) in said) == (root(TABLE), True)
    assert load("t.csv", features=["a", "b", name])[0].input_shape == (3,)


def test_whole_measurements_are_features_even_if_they_are_sorted():
    data, said = load(TABLE.assign(paid=np.arange(40) ** 2, shop_id=np.arange(40) // 2))
    assert (data.input_shape, said) == ((4,), "")


def test_a_counter_may_be_written_as_texts():
    assert root(TABLE.assign(n=[f"{row:03}" for row in range(40)])) == root(TABLE)


def test_a_counter_may_begin_anew_at_each_site():
    assert load([TABLE.assign(n=range(40))] * 3)[0].input_shape == (2,)


def test_a_feature_that_resembles_a_counter_at_only_one_site_stays():
    sites = [TABLE.assign(age=range(20, 60)), TABLE.assign(age=[30, 45] * 20), TABLE.assign(age=[25, 50] * 20)]
    assert load(sites)[0].input_shape == (3,)


def test_a_first_row_whose_words_recur_is_a_sample():
    rows = "red,big,keep\n" + "blue,big,sell\nred,tiny,keep\n" * 5
    assert len(load(saved("named.csv", ("hue,size,deed\n" + rows) * 2), label=-1)[0].trained_rows) == 22
    assert len(load(saved("t.csv", rows), label=-1)[0].trained_rows) == 11
    assert len(load("t.csv", label=-1, header=True)[0].trained_rows) == 10


@pytest.mark.parametrize("respell", [lambda text: text + ".", str.upper])
def test_a_test_file_may_spell_labels_and_categories_otherwise(respell):
    table = TABLE.assign(hue=["red", "red", "blue", "blue"] * 10)
    saved("other.csv", table.assign(label=table.label.map(respell), hue=table.hue.map(respell)))
    assert root(saved("t.csv", table), test_file="other.csv") == root("t.csv", test_file="t.csv")


def test_spellings_that_one_table_tells_apart_stay_different():
    table = TABLE.assign(label=["Aa", "aa"] * 20)
    assert load(table, test=table, categorical="label")[0].class_names == ("Aa", "aa")


def test_test_labels_that_are_never_trained_on_are_told():
    assert "20 of 40" in load(TABLE, test=TABLE.replace("low", "mid"))[1]
    with pytest.raises(UserError, match="labels alike"):
        load(TABLE, test=TABLE.assign(label=Y))


# ---- regression

PRICES = TABLE.assign(label=300_000 + X @ [50_000, 20_000])
REGRESSION = {"learning.loss": "squared_error"}


def test_targets_are_standardised_by_the_training_rows():
    data, _ = load(PRICES, REGRESSION, label=["label", "b"])
    y, rows = PRICES[["label", "b"]].to_numpy(), data.trained_rows
    np.testing.assert_allclose(data.y_test, (y[~rows] - y[rows].mean(0)) / y[rows].std(0), atol=1e-5)
    np.testing.assert_allclose(data.in_own_unit(data.y_test), y[~rows], rtol=1e-5)


def test_targets_stay_as_they_are_on_request():
    kept = [load(PRICES, REGRESSION, scale="none"), load(PRICES, REGRESSION, scale_target=False)]
    assert all(data.y_train.min() > 1000 for data, _ in kept)
    assert set(load(TABLE.assign(label=Y), {"learning.loss": "multi_label"})[0].y_train) == {0, 1}


@pytest.mark.extended
def test_errors_are_in_the_unit_of_the_target():
    learning = {"dataset": {"name": PRICES, "params": {"test": PRICES}}, "model": "logistic"}
    run = simdfl.simulate(SERVER | REGRESSION, {"learning": learning, "protocol.steps": 40, "peers.count": 2})
    (weights, bias), scale = run.weights.values(), run.figures["target_scale"]
    outputs = ((X - X.mean(0)) / X.std(0) @ weights + bias)[:, 0]
    errors = outputs * scale["deviation"] + scale["mean"] - PRICES.label
    assert run.figures["metrics"]["mae"] == pytest.approx(abs(errors).mean(), rel=1e-3)
    assert run.figures["metrics"]["r2"] > 0.9


@pytest.mark.extended
def test_a_regression_converges_with_the_defaults_and_a_stated_rate_is_kept():
    changes = {"learning.dataset": saved("t.csv", PRICES), "protocol.steps": 60, "peers.count": 2}
    assert simdfl.simulate(SERVER | REGRESSION, changes).figures["accuracy"] > 0.9
    stated = scenario_of(PRICES, REGRESSION | {"learning.optimiser.learning_rate": 0.1})
    scenarios = (scenario_of(PRICES, REGRESSION), stated, scenario_of((X, Y), REGRESSION), scenario_of(TABLE))
    assert [one.learning.optimiser.learning_rate for one in scenarios] == [0.01, 0.1, 0.1, 0.1]


# ---- sites

SITES = {"s1": TABLE[:8], "s2": TABLE[8:20], "s10": TABLE[20:]}


@pytest.mark.parametrize(
    "make",
    [
        lambda: ["s1.csv", "s2.csv", Path("s10.csv")],
        lambda: "s*.csv",
        lambda: ["s?.csv", "s10.csv"],
        lambda: Path().glob("s*.csv"),
        lambda: "*/all.csv",
        lambda: Path.cwd() / "*/all.csv",
        lambda: {"name": "table", "params": {"file": "s*.csv"}},
        lambda: {site: f"{site}.csv" for site in reversed(SITES)},
        lambda: SITES,
    ],
)
def test_each_file_is_a_peer_of_its_name(make):
    for site, table in SITES.items():
        saved(f"{site}.csv", table)
        saved(f"{site}/all.csv", table)
    data, said = load(make())
    assert (scenario_of(make()).peers.count, data.user_names, said) == (3, tuple(SITES), "")
    assert data.users.tolist() == np.repeat([0, 1, 2], [8, 12, 20])[data.trained_rows].tolist()


def test_files_that_are_named_as_splits_are_no_sites():
    assert scenario_of([saved(f"{name}.csv", CSV) for name in ("a", "test", "b")]).peers.count == 2
    data, _ = load([saved("adult_test.csv", TABLE[:10]), saved("adult_train.csv", CSV)])
    assert (data.n_train, len(data.y_test), data.users) == (40, 10, None)


def test_a_pattern_without_a_file_is_refused():
    with pytest.raises(UserError, match="no file matches"):
        load("sites/*.csv")


@pytest.mark.parametrize("two", [[TABLE, TABLE], [(X, Y), (X, Y)]])
def test_two_parts_are_two_sites_for_two_peers_and_else_a_split_with_a_notice(two):
    assert load(two, {"peers.count": 2})[0].user_names == ("0", "1")
    data, said = load(two)
    assert (data.n_train, "test set" in said) == (40, True)


@pytest.mark.extended
@pytest.mark.parametrize("protocol", ["parameter_server", "all_reduce", "gossip_sgd", "async_gossip"])
def test_two_sites_learn_what_neither_could_alone(protocol):
    sites = dict(list(TABLE.assign(a=TABLE.a + 20 * Y, b=TABLE.b - 20 * Y).groupby("label")))
    run = simdfl.simulate(
        {
            "protocol": {"name": protocol, "steps": 30},
            "learning.dataset": {**sites, "test": pd.concat(sites)},
            "learning.optimiser": "sgd",
        }
    )
    assert (run.figures["accuracy"] > 0.8, len(run.partition)) == (True, 2)


@pytest.mark.parametrize(
    "changes", [{"peers.count": 3}, {"adversaries": [{"name": "sign_flip", "fraction": 0.6}]}]
)
def test_only_protocols_that_vote_need_four_peers_and_an_honest_majority(changes):
    scenario_of("digits", changes)
    for protocol in ("verified", "btard"):
        with pytest.raises(UserError, match=r"at least 4|honest majority"):
            scenario_of("digits", changes | {"protocol.name": protocol})


@pytest.mark.extended
def test_a_majority_may_turn_byzantine_at_a_server():
    turns = [{"peer": peer, "step": 1, "becomes": "zero"} for peer in range(3)]
    assert simdfl.simulate(SERVER, {"peers.count": 3, "turns": turns[:2]}).figures["steps"] == 2
    with pytest.raises(UserError, match=r"turns\.2"):
        simdfl.simulate(SERVER, {"peers.count": 3, "turns": turns})


@pytest.mark.slow
def test_a_regression_on_the_files_of_sites_is_audited_and_exported_from_their_copies():
    files = [saved(f"s{site}/all.csv", PRICES[site::4]) for site in range(4)]
    changes = [f"learning.dataset={Path.cwd()}/s*/all.csv", "learning.loss=squared_error", "peers.count=4"]
    options = [f"--set={change}" for change in (*changes, "protocol.steps=2")]
    assert main(["run", "quick", "--no-baselines", "--out", "run", *options]) == 0
    for file in files:
        Path(file).unlink()
    assert main(["audit", "run", "--level", "2"]) == main(["export", "run", "model"]) == 0
    assert str(simdfl.load("run").figures["target_scale"]["mean"]) in Path("model/README.md").read_text()


def test_a_server_needs_one_honest_peer():
    with pytest.raises(UserError, match="no honest peer"):
        scenario_of("digits", {"adversaries": [{"name": "sign_flip", "count": 16}]})


# ---- texts


def trained_text(data):
    return data.vocabulary.decode(data.x_train.astype(int).ravel().tolist())


@pytest.mark.parametrize(
    ("record", "text"),
    [
        ({"id": 1, "text": 'Zoë\u2028"ate"'}, 'Zoë\u2028"ate"'),
        ({"output": "4", "input": "2", "instruction": "Double"}, "Double\n\n2\n\n4"),
        ({"instruction": "Greet", "input": "", "output": "Hi"}, "Greet\n\nHi"),
        ({"prompt": "It is", "completion": " blue"}, "It is blue"),
        ({"messages": [{"role": "user", "content": [{"type": "text", "text": "Hi"}]}] * 2}, "user: Hi\nuser: Hi"),
    ],
)
def test_a_language_model_gets_the_texts_of_records(record, text):
    data, said = load(saved("t.jsonl", f"{json.dumps(record)}\n" * 20), LANGUAGE, context=4)
    assert (trained_text(data).startswith(f"{text}\n\n" * 15), said) == (True, "")
    same, _ = load("text", LANGUAGE, file=saved("t.parquet", pd.DataFrame([record] * 20).to_parquet()), context=4)
    assert same.merkle_root() == data.merkle_root()


def test_a_record_without_text_is_left_out_and_records_with_labels_are_a_table():
    data, said = load(saved("t.jsonl", '{"text": null}\n' + '{"text": "abc"}\n' * 20), LANGUAGE, context=4)
    assert (trained_text(data)[:8], "1 of the 21" in said) == ("abc\n\nabc", True)
    assert scenario_of(saved("t.jsonl", '{"text": "abc", "label": 1}')).learning.dataset.name == "table"


def test_other_fields_must_be_named():
    for file in (saved("t.jsonl", '{"body": "a, b"}\n' * 20), saved("t.csv", "body\n" + '"a, b"\n' * 20)):
        assert trained_text(load(file, LANGUAGE, fields="body", context=4)[0]).startswith("a, b\n\na, b")
        with pytest.raises(UserError, match=r"params\.fields"):
            load("text", LANGUAGE, file=file)


def test_each_text_file_is_a_peer_and_is_tested_on():
    data, said = load(
        "text", LANGUAGE, file=[saved("a.txt", "é" * 100), saved("b.txt", "ü" * 50)], context=4, n_test=9
    )
    assert data.users.tolist() == data.y_train.tolist() == [0] * 22 + [1] * 11
    assert (data.y_test.tolist(), "n_test" in said) == ([0, 0, 1], True)


@pytest.mark.parametrize(
    ("name", "values"), [("patient_id", [0, *range(0, 390, 10)]), ("", [*range(30), *range(10)])]
)
def test_a_counter_with_repeated_values_is_no_feature(name, values):
    table = pd.concat([pd.Series(values, name=name), TABLE], axis="columns")
    assert load(saved("t.csv", table))[0].input_shape == (2,)


def test_no_sites_test_file_is_trained_on():
    files = [saved(f"{site}_{split}.csv", TABLE) for site in ("bern", "chur") for split in ("train", "test")]
    assert load(files)[0].n_train == 2 * len(TABLE)
    assert load([*files[::2], saved("test.csv", TABLE)])[0].n_train == 2 * len(TABLE)
