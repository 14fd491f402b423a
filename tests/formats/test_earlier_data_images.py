"""Images are read as the revision of a stored run read them, and otherwise from the next on."""

import io

import numpy as np
import pandas as pd
import pytest

from simdfl.formats.revisions import AS_IN_SCRIPTS, AS_YIELDED, IMAGES_AS_STORED
from tests.formats.earlier_samples import all_samples, around, before, read, saved

Image = pytest.importorskip("PIL.Image")
BYTES = np.random.default_rng(0).integers(0, 256, (8, 3, 6, 5), np.uint8)
LABELS = np.arange(8) % 2
PICTURES = [Image.fromarray(one.transpose(1, 2, 0)) for one in BYTES]


@pytest.fixture(autouse=True)
def _own_data_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("SIMDFL_DATA", str(tmp_path))


def encoded(image, form="PNG", **options):
    content = io.BytesIO()
    image.save(content, form, **options)
    return content.getvalue()


def folder_of(*places):
    return [
        saved(f"pets/{place}/{number}.png", encoded(PICTURES[number])) for place in places for number in (0, 1)
    ]


def test_arrays_kept_their_axes_and_bytes():
    then, since = around(IMAGES_AS_STORED, (BYTES, LABELS) * 2)
    assert np.array_equal(then.x_train, BYTES)
    assert np.allclose(since.x_train, BYTES.transpose(0, 2, 3, 1) / 255)
    assert read(IMAGES_AS_STORED, (BYTES, LABELS) * 2, channels="last", divide_by=1).x_train.max() == BYTES.max()


def test_an_image_in_a_table_was_not_turned_upright_and_only_chosen_columns_stood_beside_it():
    exif = Image.Exif()
    exif[0x0112] = 6
    files = [{"bytes": encoded(picture, exif=exif), "path": None} for picture in PICTURES]
    damaged = {"image": {"bytes": b"no image", "path": None}}
    rows = [{"image": file, "hue": int(row // 4), "label": row % 2} for row, file in enumerate(files)]
    frame = pd.DataFrame([*rows, damaged])
    then, since = around(IMAGES_AS_STORED, (frame, frame))
    assert np.allclose(then.x_train, BYTES.transpose(0, 2, 3, 1) / 255)
    assert since.input_shape == (5, 6, 3)
    assert read(before(IMAGES_AS_STORED), frame, categorical="hue").feature_names == ("image", "hue")


def test_integers_were_taken_for_16_bits():
    for number in range(4):
        saved(f"scans/{'ab'[number % 2]}/{number}.tif", encoded(Image.new("I", (5, 5), 200), "TIFF"))
    then, since = around(AS_YIELDED, "image_folder", file="scans")
    assert (then.x_train.max(), since.x_train.max()) == pytest.approx((200 / 65_535, 200 / 255))
    assert (then.name, then.feature_names) == ("image_folder", ())


def test_other_colour_spaces_became_rgb():
    images = [picture.convert("HSV") for picture in PICTURES]
    then, since = around(AS_YIELDED, [list(zip(images, LABELS))] * 2)
    assert np.allclose(then.x_train * 255, [np.asarray(image.convert("RGB")) for image in images])
    assert np.allclose(since.x_train * 255, [np.asarray(image) for image in images])


@pytest.mark.extended
@pytest.mark.parametrize("transform", [None, dict])
def test_the_mode_that_a_column_states_was_not_read(transform):
    datasets = pytest.importorskip("datasets")
    rows = datasets.Dataset.from_dict({"image": PICTURES, "label": LABELS})
    rows = rows.cast_column("image", datasets.Image(mode="RGBA"))
    then, since = around(AS_YIELDED, rows.with_transform(transform) if transform else rows)
    assert (then.input_shape, since.input_shape) == ((6, 5, 3), (6, 5, 4))


def test_targets_that_are_images_were_grey_or_rgb():
    frame = pd.DataFrame({"image": PICTURES, "label": [Image.new("I", (5, 6), 51)] * 8})
    assert np.allclose(read(before(AS_YIELDED), frame, {"loss": "absolute_error"}).y_train, 0.2)


def test_the_targets_in_a_folder_were_never_scaled():
    names = [name.removeprefix("pets/") for name in folder_of("x", "y")]
    saved("pets/metadata.csv", pd.DataFrame({"file_name": names, "label": [10.5, 20.5, 30.5, 40.5]}))
    assert read(AS_YIELDED, "image_folder", {"loss": "squared_error"}, file="pets").y_train.min() > 10


@pytest.mark.extended
def test_images_that_a_table_knows_by_their_paths_were_read(tmp_path):
    datasets = pytest.importorskip("datasets")
    rows = datasets.Dataset.from_dict({"image": [str(tmp_path / name) for name in folder_of("x", "y")]})
    rows = rows.add_column("label", [0, 1, 0, 1]).cast_column("image", datasets.Image())
    assert read(IMAGES_AS_STORED, rows).input_shape == (6, 5, 3)


def test_the_splits_that_one_table_lists_were_pooled():
    names = [name.removeprefix("pets/") for name in folder_of("train/x", "train/y", "test/x", "test/y")]
    saved("pets/metadata.csv", pd.DataFrame({"file_name": names, "label": LABELS}))
    then, since = around(AS_YIELDED, "image_folder", file="pets")
    assert (then.n_train, since.n_train) == (6, 4)


def test_an_outer_folder_called_train_was_no_class():
    folder_of("bus/day", "car/night", "train/day", "train/night")
    then, since = around(AS_YIELDED, "image_folder", file="pets", class_folders="outer")
    assert (then.class_names, since.class_names) == (("day", "night"), ("bus", "car", "train"))


@pytest.mark.extended
def test_a_function_that_hides_its_torch_module_counted_as_a_jax_model():
    layers = pytest.importorskip("torch").nn
    built = iter([layers.Linear(3, 2)] * 99)
    then, since = around(AS_IN_SCRIPTS, (BYTES, LABELS), {"model": lambda: next(built)})
    assert (all_samples(then).max(), then.channels_first) == (BYTES.max(), True)
    assert (all_samples(since).max() <= 1, since.channels_first) == (True, False)
