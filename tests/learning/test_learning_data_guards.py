"""The guards find leaked test samples and constant inputs, and are silent where chance explains the data."""

from dataclasses import replace

import numpy as np
import pytest

from simdfl.data.dataset import Dataset, load_digits
from simdfl.data.doubts import guessing
from simdfl.errors import UserError
from simdfl.learning import data_guards
from simdfl.notices import collecting


def dataset(x_train, x_test):
    x_train, x_test = np.float32(x_train), np.float32(x_test)
    return Dataset("x", x_train, np.zeros(len(x_train), np.int32), x_test, np.arange(len(x_test)) % 2, 2)


def notices(*splits):
    with collecting() as said:
        data = data_guards.without_trained_samples(dataset(*splits))
    return [*said, *data_guards.data_notices(data)]


def codes(*data):
    return [notice.code for notice in notices(*data)]


@pytest.fixture
def rng():
    return np.random.default_rng(0)


def test_only_test_samples_that_are_not_trained_on_are_scored(rng):
    x = rng.random((1000, 50))
    given = replace(dataset(x[:801], x[750:]), test_users=np.arange(250))
    with collecting() as said:
        data = data_guards.without_trained_samples(given)
    assert np.array_equal(data.x_test, np.float32(x[801:]))
    assert np.array_equal(data.y_test, given.y_test[51:])
    assert np.array_equal(data.test_users, np.arange(51, 250))
    assert "the 199 test samples" in said[0]


def test_a_few_remaining_test_samples_give_no_score(rng):
    x = rng.random((1000, 50))
    with pytest.raises(UserError, match="also occur in training"):
        notices(x[:999], x[900:])


def test_no_count_of_private_samples_is_told(rng):
    x = rng.random((1000, 50))
    with pytest.raises(UserError, match=r"^\D*$"):
        data_guards.without_trained_samples(dataset(x[:960], x[900:]), is_private=True)
    with collecting() as said, guessing():
        data = data_guards.without_trained_samples(dataset(x[:960], x[900:]), is_private=True)
        data_guards.without_trained_samples(dataset(x, x[900:]), is_private=True)
    assert (len(data.x_test), said) == (100, [])


def test_a_leak_is_found_among_more_samples_than_are_probed_or_hashed_at_once(rng, monkeypatch):
    monkeypatch.setattr(data_guards, "PROBED_VALUES", 1000)
    x = rng.random((5000, 4))
    assert codes(x[:4500], x[4000:]) == ["held_out"]


def test_sites_that_repeat_each_other_do_not_hide_a_leak(rng):
    x = rng.random((300, 8))
    assert codes(np.tile(x, (4, 1)), x) == ["tested_on_training"]


def test_samples_that_differ_in_one_column_are_no_repeats(rng):
    x = np.column_stack([100 * rng.random((200, 99)), np.zeros(200)])
    assert not codes(x, x + np.eye(100)[99])


def test_data_with_few_distinct_inputs_raise_no_false_alarm(rng):
    """Both splits are drawn alike, from 2 to 100,000 inputs that are equally likely or follow Zipf's law."""
    for _ in range(200):
        kinds = int(10 ** rng.uniform(0.5, 5))
        chances = np.arange(1.0, kinds + 1) ** -rng.choice([0, 0.5, 1])
        sizes = (int(10 ** rng.uniform(0.7, 3.7)) for _ in range(2))
        splits = (rng.choice(kinds, (size, 1), p=chances / chances.sum()) for size in sizes)
        assert set(codes(*splits)) <= {"constant_inputs"}


def test_a_few_duplicates_are_usual(rng):
    x = rng.random((2000, 4))
    assert not codes(x[:1030], x[1000:])


def test_images_that_were_scaled_twice_are_nearly_constant_in_either_split(rng):
    data = load_digits(rng)
    assert not codes(data.x_train, data.x_test)
    [dark] = notices(data.x_train / 255, data.x_test / 255)
    assert (dark.code, "training samples" in dark, "0.0039" in dark) == ("constant_inputs", True, True)
    assert "test samples are nearly" in notices(data.x_train, 0 * data.x_test)[0]


def test_inputs_are_constant_if_all_samples_are_alike_however_their_columns_differ(rng):
    x = np.arange(1000, 1010) + rng.random((100, 10))
    assert codes(x[:50], x[50:]) == ["constant_inputs"]


def test_one_input_that_varies_is_enough(rng):
    x = np.zeros((400, 100))
    x[:, 7] = rng.random(400) < 0.2
    assert not codes(x[:200], x[200:])


def test_a_test_set_that_has_somewhat_more_of_the_frequent_inputs_is_no_leak(rng):
    """Half of the training samples, and 62 % of the test samples, are one of ten frequent inputs."""
    x = rng.random((4000, 1))
    x[:1000], x[2760:] = rng.integers(10, size=(1000, 1)), rng.integers(10, size=(1240, 1))
    assert not codes(x[:2000], x[2000:])


def test_a_leak_is_found_beside_one_input_that_is_frequent_everywhere(rng):
    x = rng.random((1000, 3))
    x[::10] = 0
    assert codes(x[:900], x[500:]) == ["held_out"]
