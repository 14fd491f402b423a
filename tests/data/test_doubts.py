"""Data that can be read in two ways are refused, until the user says which is meant."""

import numpy as np
import pandas as pd
import pytest

from simdfl.errors import UserError
from simdfl.learning.partitioning.peer_data import load_data
from simdfl.notices import collecting
from simdfl.rng import Rng
from tests.data.loaders.image_files import load, scenario_of

TABLE = pd.DataFrame({"dose": np.sqrt(np.arange(100) + 0.5), "label": np.arange(100) % 2})


@pytest.mark.parametrize("kinds", [11, 100])
def test_numbers_with_units_are_neither_categories_nor_left_out(kinds):
    table = TABLE.assign(weight=[f"{row % kinds} kg" for row in range(100)])
    with pytest.raises(UserError, match=r"'weight' holds texts such as '0 kg'"):
        load(table)
    assert load(table, categorical="weight")[0].feature_names == ("dose", "weight")
    assert load(table, ignore="weight")[0].feature_names == ("dose",)


@pytest.mark.parametrize("values", [["1st", "2nd", "3rd"], ["3G", "4G", "5G"], ["36 months", "60 months"]])
def test_a_few_numbers_with_letters_are_categories(values):
    assert load(TABLE.assign(kind=np.resize(values, 100)))[0].input_shape == (1 + len(values),)


def test_series_and_counts_are_not_taken_for_pixels():
    rng, labels = np.random.default_rng(0), np.arange(100) % 2
    counts = rng.integers(0, 9, (100, 70)).astype(float)
    counts[:, 0] = np.resize([255, 3], 100)
    for x in (40 * rng.random((100, 24, 6)), counts, counts * np.append(1, np.full(69, 0.3))):
        assert load((x, labels))[0].x_train.max() > 39


def test_ranges_are_categories():
    assert load(TABLE.assign(age=np.resize(["10-19", "20-29", "30-39"], 100)))[0].input_shape == (4,)


def test_users_in_two_spellings_differ_only_on_request():
    table = TABLE.assign(owner=np.resize(["Ada", "ada", "Bo"], 100))
    with pytest.raises(UserError, match="'Ada', 'ada'"):
        load(table, user="owner")
    assert len(load(table, user="owner", categorical="owner")[0].user_names) == 3


def test_row_numbers_alone_are_learned_from_only_on_request():
    table = TABLE.assign(dose=range(100))
    with pytest.raises(UserError, match="seems to number the rows"):
        load(table)
    assert load(table, features="dose")[0].feature_names == ("dose",)


def test_a_second_test_set_is_refused():
    x, y = TABLE[["dose"]].to_numpy(), TABLE.label.to_numpy()
    with pytest.raises(UserError, match="test samples of their own"):
        load((x[:50], y[:50], x[50:], y[50:]), test=(x, y))


def test_json_without_texts_is_prose_only_on_request(tmp_path):
    (file := tmp_path / "numbers.json").write_text(str(list(range(300))))
    with pytest.raises(UserError, match="neither records nor a list of texts"):
        load("text", file=str(file), context=4)
    data, _ = load("text", file=str(file), context=4, fields=[])
    assert data.vocabulary.decode(data.x_train[0].astype(int).tolist()) == "[0, "


def test_each_user_is_a_peer_unless_their_number_is_stated():
    table = TABLE.assign(owner=np.arange(100) % 25)
    assert scenario_of(table, user="owner").peers.count == 25
    assert "users_merged" in load(table, {"peers.count": 5}, user="owner")[1]


def listed_and_held(dataset, lists, **params):
    scenario = scenario_of(dataset, {"learning.partition": lists, "peers.count": 2}, **params)
    with collecting():
        data, partition = load_data(scenario.learning, 2, Rng(1))
    return [data.source_rows[held].tolist() for held in partition], len(data.y_test)


@pytest.mark.parametrize(
    ("dataset", "n_test"),
    [("digits", 599), (TABLE, 20), ((TABLE[["dose"]].to_numpy(), TABLE.label.to_numpy()), 20)],
    ids=["digits", "table", "arrays"],
)
def test_only_rows_that_no_list_names_are_held_out(dataset, n_test):
    lists = [list(range(30)), list(range(60, 100))]
    assert listed_and_held(dataset, lists) == (lists, n_test)


def test_lists_name_rows_of_the_source_also_behind_rows_without_labels():
    table, lists = (
        TABLE.assign(label=TABLE.label.mask(TABLE.index < 10)),
        [list(range(30, 60)), list(range(60, 100))],
    )
    assert listed_and_held(table, lists) == (lists, 18)


def test_lists_that_leave_too_few_rows_need_a_stated_test_fraction():
    lists = [list(range(50)), list(range(50, 95))]
    with pytest.raises(UserError, match="for the 20 test samples"):
        listed_and_held(TABLE, lists)
    held, n_test = listed_and_held(TABLE, lists, test_fraction=0.2)
    assert (sum(map(len, held)), n_test) == (80, 20)


def test_guesses_can_be_accepted_for_one_data_set():
    table = TABLE.assign(dose=range(100))
    assert load(table, accept_guesses=True)[0].feature_names == ("dose",)
    with pytest.raises(UserError, match="seems to number the rows"):
        load(table, accept_guesses=False)
