"""Folders, arrays and data sets that could be misread: each gives its right samples, or a cure that works."""

import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.scenario.from_python import load_given
from tests.data.loaders.image_files import encoded, load, picture, shades, write_images

X = np.stack([picture(20 * number) for number in range(10)])
Y = np.arange(10) % 2
INTEL = [f"seg_{split}/seg_{split}/{label}" for split in ("train", "test") for label in "ab"]


def saved(file, **arrays):
    np.savez(file, **arrays)
    return file


@pytest.mark.parametrize("class_folders", [None, "inner", "outer"])
@pytest.mark.parametrize(
    "folders", [["a/train_set", "b/train_set", "a/test_set", "b/test_set"], [*INTEL, "seg_pred/seg_pred"]]
)
def test_splits_are_no_classes(tmp_path, folders, class_folders):
    data, _ = load(write_images(tmp_path, *folders, each=1), class_folders=class_folders)
    assert (data.class_names, shades(data.x_train), shades(data.x_test)) == (("a", "b"), [0, 10], [20, 30])


def test_classes_may_have_the_word_of_a_split_unless_all_are_named_as_splits(tmp_path):
    assert load(write_images(tmp_path / "a", "fast_train", "slow_train"))[0].n_classes == 2
    with pytest.raises(UserError, match="named as splits"):
        load(write_images(tmp_path / "b", "old_train", "new_test"))


def test_the_notice_of_sites_names_the_classes_and_the_other_reading(tmp_path):
    write_images(tmp_path, "covid/images", "covid/masks", "normal/images", "normal/masks")
    notice = load(tmp_path)[1]["folder_sites"]
    assert "masks" in notice
    assert "class_folders: outer" in notice
    assert "masks" not in notice.without_data()
    assert load(tmp_path, class_folders="outer")[0].class_names == ("covid", "normal")


@pytest.mark.parametrize(
    ("folders", "class_folders"),
    [
        (["a", "a/cat", "a/dog", "b/cat", "b/dog"], None),
        (["a", "a/cat", "a/dog", "b/cat", "b/dog"], "inner"),
        (["b", "a/cat", "a/dog"], "inner"),
        (["test1", "train/cat", "train/dog"], None),
    ],
)
def test_stray_images_are_left_out(tmp_path, folders, class_folders):
    data, said = load(write_images(tmp_path, *folders), class_folders=class_folders)
    assert data.class_names == ("cat", "dog")
    assert sorted(shades(data.x_train) + shades(data.x_test))[0] == 10
    assert f"'{folders[0]}/0.png'; these 3 are left out" in " ".join(said.values())


@pytest.mark.parametrize(
    "folders", [["train/a", "train/b", "test/unknown"], ["train/a/images", "train/b/images", "val/images"]]
)
def test_unsorted_test_images_are_cured_by_naming_the_training_folder(tmp_path, folders):
    root = write_images(tmp_path / "pets", *folders)
    with pytest.raises(UserError, match="name pets/train/ alone"):
        load(root, class_folders="outer")
    assert load(root / "train", class_folders="outer")[0].class_names == ("a", "b")


def test_unrelated_metadata_and_a_second_scaling_are_refused_with_cures(tmp_path):
    (write_images(tmp_path, "a", "b") / "metadata.csv").write_text("id,age\n1,2\n")
    with pytest.raises(UserError, match="class_folders"):
        load(tmp_path)
    assert load(tmp_path, class_folders="inner")[0].class_names == ("a", "b")
    with pytest.raises(UserError, match="from 0 to 1 already"):
        load(tmp_path, class_folders="inner", divide_by=255)


@pytest.mark.parametrize("names", ["x_tr y_tr x_te y_te", "Xtr Ytr Xte Yte", "trX trY teX teY"])
def test_tr_and_te_are_splits(tmp_path, names):
    data, _ = load(saved(tmp_path / "a.npz", **dict(zip(names.split(), (X[:8], Y[:8], X[8:], Y[8:])))))
    assert (len(data.x_train), shades(data.x_test), data.users) == (8, [160, 180], None)


def test_sites_within_one_file_are_announced(tmp_path):
    data, said = load(saved(tmp_path / "a.npz", x_tr=X, y_tr=Y, x_de=X, y_de=Y))
    assert data.user_names == ("de", "tr")
    assert "array_sites" in said
    assert "params.test_file" in said["held_out"]


@pytest.mark.parametrize(
    ("other", "params"), [("target_names", {}), ("target_ids", {"features": "data", "label": "target"})]
)
def test_arrays_that_describe_the_labels_are_left_out(tmp_path, other, params):
    data, said = load(saved(tmp_path / "a.npz", data=X, target=Y, **{other: np.array(["a", "b"])}), **params)
    assert len(data.x_train) + len(data.x_test) == 10
    assert other in " ".join(said.values())


def test_large_values_and_mixed_scales_are_refused_unless_a_divisor_is_stated():
    with pytest.raises(UserError, match="values up to 51000"):
        load((X.astype("u2") * 200, Y))
    assert load((X.astype("u2") * 200, Y), divide_by=51000)[0].x_train.max() == 1
    for mixed, part in (({"a": (X, Y), "b": (X / 255, Y)}, "of 'b'"), ((X, Y, X / 255, Y), "test samples")):
        with pytest.raises(UserError, match=part):
            load(mixed)
        assert load(mixed, divide_by=1)[0].x_train.max() == 255
        with pytest.raises(UserError, match="scale all alike"):
            load(mixed, divide_by=255)


def test_a_dict_of_folders_may_lie_beside_the_scenario(tmp_path):
    write_images(tmp_path, "a/cat", "a/dog", "b/cat", "b/dog")
    (tmp_path / "s.yaml").write_text("name: s\nprotocol: {name: parameter_server}\n")
    scenario = load_given(tmp_path / "s.yaml", {"learning.dataset": {"A": "a/", "B": "b/"}}, None, ()).scenario
    assert (scenario.learning.dataset.name, scenario.peers.count) == ("image_folder", 2)


@pytest.mark.parametrize("odd", ["train", "valid"])
def test_an_outer_class_may_be_named_as_a_split(tmp_path, odd):
    folders = [f"{label}/{time}" for label in ("bus", "car", odd) for time in ("day", "night")]
    data, _ = load(write_images(tmp_path, *folders), class_folders="outer")
    assert (data.class_names, len(data.x_train) + len(data.x_test)) == (("bus", "car", odd), 18)


def listed_in(folder, *images):
    rows = [f"{image}/{number}.png,{number % 2}" for image in images for number in range(3)]
    (folder / "metadata.csv").write_text("\n".join(["file_name,label", *rows]))


def test_metadata_above_the_splits_keep_them_apart_at_each_site(tmp_path):
    write_images(tmp_path, "bern/train", "bern/test", "chur/train", "chur/test")
    for site in ("bern", "chur"):
        listed_in(tmp_path / site, "test", "train")
    data, _ = load(tmp_path)
    assert (shades(data.x_train), shades(data.x_test)) == ([0, 1, 2, 20, 21, 22], [10, 11, 12, 30, 31, 32])
    assert (data.user_names, data.test_users.tolist()) == (("bern", "chur"), [0, 0, 0, 1, 1, 1])


def test_images_that_metadata_do_not_list_are_no_split(tmp_path):
    listed_in(write_images(tmp_path, "train", "test", "more"), "train")
    data, said = load(tmp_path)
    assert sorted(shades(data.x_train) + shades(data.x_test)) == [0, 1, 2]
    assert "these 6 are left out" in " ".join(said.values())
    listed_in(tmp_path, "more")
    with pytest.raises(UserError, match="metadata list no image of its splits"):
        load(tmp_path)


@pytest.mark.parametrize(("brightest", "white"), [(255, 255), (256, 65_535)])
def test_integers_of_32_bits_are_bytes_unless_any_image_exceeds_them(tmp_path, brightest, white):
    for number, value in enumerate([brightest, 10, 20, 30]):
        (tmp_path / f"{number % 2}").mkdir(exist_ok=True)
        (tmp_path / f"{number % 2}/{number}.tif").write_bytes(encoded(np.full((5, 5), value, np.int32), "TIFF"))
    data, _ = load(tmp_path)
    values = np.concatenate([data.x_train, data.x_test])[:, 0, 0, 0]
    assert np.allclose(sorted(values * white), [10, 20, 30, brightest])


def test_a_dark_image_of_16_bits_stays_dark(tmp_path):
    for name in ("a/0", "a/1", "b/0", "b/1"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / f"{name}.pgm").write_bytes(encoded(np.full((5, 5), 200, np.uint16), "PPM"))
    assert np.allclose(load(tmp_path)[0].x_train, 200 / 65_535)


def test_too_large_an_image_is_refused_with_its_size_and_the_limit(tmp_path, monkeypatch):
    monkeypatch.setattr("PIL.Image.MAX_IMAGE_PIXELS", 20)
    with pytest.raises(UserError, match=r"x/0.png: has 48 pixels, and Pillow's limit is 40"):
        load(write_images(tmp_path, "x", "y", each=2))


def test_metadata_of_two_splits_train_only_on_one(tmp_path):
    listed_in(write_images(tmp_path, "train", "test"), "train", "test")
    assert len(load(tmp_path)[0].x_train) == 3
