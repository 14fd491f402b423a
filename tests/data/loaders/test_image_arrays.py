"""Images as arrays, in Python and in NumPy's files, and files of formats that are not read."""

from __future__ import annotations

import io
import pickle
import sqlite3
import zipfile
from contextlib import closing

import numpy as np
import pytest
from scipy.io import savemat

from simdfl.errors import UserError
from simdfl.learning.models import MODELS
from simdfl.learning.poison import Stamp
from tests.data.loaders.image_files import encoded, load, picture, scenario_of

BYTES = np.stack([picture(20 * number, (3, 6, 8)) for number in range(8)])
FIRST = (BYTES / 255).astype(np.float32)
LAST = FIRST.transpose(0, 2, 3, 1)
Y = np.arange(8) % 2


def four(x):
    return x[:6], Y[:6], x[6:], Y[6:]


def own_model(input_shape, n_classes):
    return MODELS["logistic"](input_shape, n_classes)


@pytest.mark.parametrize(
    ("x", "codes"),
    [
        (LAST, set()),
        (FIRST, {"channels_first"}),
        (BYTES, {"channels_first", "bytes_scaled"}),
        (BYTES.transpose(0, 2, 3, 1).astype(float), {"bytes_scaled"}),
    ],
)
def test_images_get_their_channels_last_and_their_bytes_scaled(x, codes):
    data, said = load(four(x))
    assert np.allclose(data.x_train, LAST[:6])
    assert np.allclose(data.x_test, LAST[6:])
    assert said.keys() == codes


def test_parameters_decide_where_the_shape_and_the_values_do_not():
    bands = np.arange(8 * 5 * 6 * 6).reshape(8, 5, 6, 6) % 100
    with pytest.raises(UserError, match="channels: is missing"):
        load(four(bands))
    with pytest.raises(UserError, match="divide_by: is missing"):
        load(four(bands), channels="first")
    data, said = load(four(bands), channels="first", divide_by=4)
    assert np.array_equal(data.x_test, bands[6:].transpose(0, 2, 3, 1) / 4)
    assert not said
    data, said = load(four(BYTES), channels="last", divide_by=1)
    assert np.array_equal(data.x_test, BYTES[6:])
    assert not said


def test_negative_values_and_fractions_are_no_bytes():
    assert np.allclose(load(four(BYTES - 20.0), channels="last")[0].x_train, BYTES[:6] - 20.0)
    with pytest.raises(UserError, match="divide_by: is missing"):
        load(four(BYTES * 0.9), channels="last")


def test_flattened_bytes_are_scaled_as_images_are():
    rows = BYTES.reshape(8, -1)[::-1]
    data, said = load(four(rows), channels="first")
    assert np.allclose(data.x_train, rows[:6] / 255)
    assert said.keys() == {"bytes_scaled", "inert_key"}
    assert np.array_equal(load(four(rows), divide_by=1)[0].x_train, rows[:6])
    with pytest.raises(UserError, match=r"divide_by: got 0"):
        load(four(BYTES), divide_by=0)


def test_a_jax_model_of_one_s_own_gets_the_arrays_that_it_was_written_for():
    data, said = load(four(BYTES), {"learning.model": own_model})
    assert np.array_equal(data.x_train, BYTES[:6])
    assert not said


@pytest.mark.parametrize("model", ["logistic", own_model])
def test_a_trigger_is_a_square_in_every_channel(model):
    data, _ = load(four(np.zeros_like(FIRST)), {"learning.model": model})
    stamped = Stamp(target=1).goal(data)[0][0]
    stamped = stamped.transpose(1, 2, 0) if model is own_model else stamped
    assert stamped.sum() == stamped[:2, :2].sum() == 2 * 2 * 3


def test_a_function_s_own_parameter_of_the_same_name_stays_its_own():
    def mine(channels):
        return four(LAST[..., :channels])

    assert load(mine, channels=2)[0].input_shape == (6, 8, 2)


@pytest.mark.parametrize(
    "names",
    [
        "x_train y_train x_test y_test",
        "train_images train_labels val_images val_labels",
        "trainX trainY testX testY",
        "Xtrain ytrain Xtest ytest",
        "train_data train_targets test_data test_targets",
    ],
)
@pytest.mark.parametrize("ending", ["npz", "npy"])
def test_arrays_in_files_are_paired_by_their_names(tmp_path, names, ending):
    arrays = dict(zip(names.split(), four(BYTES))) | {"classes": np.array(["a", "b"])}
    np.savez_compressed(tmp_path / "data.npz", **arrays)
    for name, array in arrays.items():
        np.save(tmp_path / name, array)
    data, said = load(str(tmp_path / f"*.{ending}"))
    assert np.allclose(data.x_train, LAST[:6])
    assert np.allclose(data.x_test, LAST[6:])
    assert data.y_train.tolist() == Y[:6].tolist()
    assert "classes" in " ".join(said.values())


def test_each_file_of_a_site_is_a_peer(tmp_path):
    for name, rows in {"bern": slice(3), "chur": slice(3, 6), "test": slice(6, 8)}.items():
        np.savez(tmp_path / name, x=LAST[rows], y=Y[rows, None])
    data, _ = load(str(tmp_path / "*.npz"))
    assert (data.user_names, data.users.tolist()) == (("bern", "chur"), [0, 0, 0, 1, 1, 1])
    assert np.array_equal(data.x_test, LAST[6:])
    assert scenario_of(str(tmp_path / "*.npz")).peers.count == 2


def test_arrays_whose_names_say_nothing_need_parameters(tmp_path):
    np.savez(tmp_path / "data", Y, LAST)
    np.save(tmp_path / "x_train", LAST)
    for name in ("data.npz", "x_train.npy"):
        with pytest.raises(
            UserError, match=r"cannot pair samples with labels .* params.features and params.label"
        ):
            load(tmp_path / name)
    assert load(tmp_path / "data.npz", features="arr_1", label="arr_0")[0].input_shape == (6, 8, 3)


def test_pickles_cut_files_and_huge_headers_are_refused(tmp_path):
    np.savez(tmp_path / "data", x=np.array([{}] * 8), y=Y)
    with pytest.raises(UserError, match=r"x of data.npz: holds pickled objects"):
        load(tmp_path / "data.npz")
    np.save(tmp_path / "y", Y)
    for shape, reason in {(8, 4): "x.npy: is damaged or cut short", (8, 10**8): "the limit is 2"}.items():
        with open(tmp_path / "x.npy", "wb") as file:
            np.lib.format.write_array_header_1_0(file, {"descr": "|u1", "fortran_order": False, "shape": shape})
        with pytest.raises(UserError, match=reason):
            load(str(tmp_path / "*.npy"))


def _torch_archive(path):
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr("data/data.pkl", b"")
        archive.writestr("data/version", b"3")


def _database(path):
    with closing(sqlite3.connect(path)) as database:
        database.execute("create table rows (a)")


@pytest.mark.parametrize(
    ("write", "told"),
    [
        (lambda path: path.write_bytes(b"\x89HDF\r\n\x1a\n" + bytes(99)), "HDF5 file; read it with h5py"),
        (lambda path: path.write_bytes(encoded(picture(0))), "one image; .* subfolder"),
        (lambda path: path.write_bytes(pickle.dumps(["a", "b"])), "a pickle, which could run code"),
        (lambda path: savemat(path, {"x": LAST}, appendmat=False), "scipy.io.loadmat"),
        (_torch_archive, "torch.load"),
        (_database, "pandas.read_sql"),
    ],
)
def test_another_format_is_named_with_a_way_that_works(tmp_path, write, told):
    write(tmp_path / "data.bin")
    with pytest.raises(UserError, match=told):
        load(tmp_path / "data.bin")


def test_an_npz_file_in_memory_is_read():
    file = io.BytesIO()
    np.savez(file, images=LAST, labels=Y)
    assert load(file)[0].input_shape == (6, 8, 3)
