"""Folders with a subfolder of images for each class, and the pixels of image files."""

from __future__ import annotations

import io
import shutil
import struct
import zlib

import numpy as np
import pytest
from PIL import Image

import simdfl
from simdfl.data.files import data_folders
from simdfl.data.loaders.pixels import decode_images
from simdfl.errors import UserError
from simdfl.learning.datasets import load_dataset
from simdfl.rng import Rng
from tests.data.loaders.image_files import encoded, load, picture, scenario_of, shades, write_images


def by_shade(data) -> dict[int, str]:
    x, y = np.concatenate([data.x_train, data.x_test]), np.concatenate([data.y_train, data.y_test])
    return {shade: data.class_names[label] for shade, label in zip(shades(x), y)}


def decoded(*files: bytes, size=None, is_portable=False) -> np.ndarray:
    cells = [{"bytes": file, "path": f"pets/{number}"} for number, file in enumerate(files)]
    return decode_images(cells, str, size, is_portable)


def test_each_subfolder_is_a_class_and_clutter_is_passed_over(tmp_path):
    root = write_images(tmp_path / "pets", "dog", "NA", "cat", "cat/.ipynb_checkpoints", each=2)
    (root / "README.md").write_text("Pets")
    (root / "dog/Thumbs.db").write_bytes(b"\0")
    (root / "dog/1.png").rename(root / "dog/1.PNG")
    data, said = load(root)
    assert (data.class_names, data.input_shape, said) == (("NA", "cat", "dog"), (6, 8, 3), {})
    assert by_shade(data) == {0: "dog", 1: "dog", 10: "NA", 11: "NA", 20: "cat", 21: "cat"}
    assert np.array_equal(data.x_train[0], picture(shades(data.x_train)[0]) / np.float32(255))


def test_numbered_classes_keep_their_numbers_also_where_a_site_lacks_one(tmp_path):
    write_images(tmp_path, "a/2", "a/10", "b/1", "b/2")
    data, _ = load(tmp_path)
    assert data.class_names == ("1", "2", "10")
    assert [by_shade(data)[shade] for shade in (0, 10, 20, 30)] == ["2", "10", "1", "2"]


@pytest.mark.parametrize(
    "pattern", ["{split}/{label}", "{label}/{split}", "all/seg_{split}/seg_{split}/{label}", "{test}/{label}"]
)
def test_a_folder_named_test_is_never_trained_on(tmp_path, pattern):
    places = [(split, label) for split in ("train", "test") for label in ("cat", "dog")]
    folders = [pattern.format(split=one, label=label, test=one.replace("train", ".")) for one, label in places]
    data, _ = load(write_images(tmp_path / "pets", *folders, each=1))
    assert (shades(data.x_train), shades(data.x_test), data.y_test.tolist()) == ([0, 10], [20, 30], [0, 1])
    assert data.users is None


@pytest.mark.parametrize("form", ["folder", "pattern", "list", "mapping", "archive"])
def test_each_site_is_a_peer_with_its_own_test_images(tmp_path, form):
    folders = [
        f"{site}/{split}/{label}" for site in ("bern", "chur") for split in ("train", "test") for label in "ab"
    ]
    root = write_images(tmp_path / "sites", *folders, each=1)
    (root / "README.md").write_text("Two hospitals")
    given = {
        "folder": root,
        "pattern": f"{root}/*",
        "list": [root / "bern", root / "chur"],
        "mapping": {"bern": root / "bern", "chur": root / "chur"},
        "archive": shutil.make_archive(tmp_path / "packed", "zip", tmp_path, "sites"),
    }[form]
    data, _ = load(given)
    assert scenario_of(given).peers.count == 2
    assert data.user_names == ("bern", "chur")
    assert (shades(data.x_train), data.users.tolist()) == ([0, 10, 40, 50], [0, 0, 1, 1])
    assert (shades(data.x_test), data.test_users.tolist()) == ([20, 30, 60, 70], [0, 0, 1, 1])


def test_test_images_can_be_named_apart(tmp_path):
    write_images(tmp_path, "old/a", "old/b", "new/b", "new/a", each=1)
    data, _ = load(tmp_path / "old", test_file=tmp_path / "new")
    assert (shades(data.x_test), data.y_test.tolist()) == ([30, 20], [0, 1])


@pytest.mark.parametrize("inner", [("persian", "poodle"), ("images", "images"), ("", "poodle")])
def test_folders_within_classes_are_not_taken_for_the_classes_of_sites(tmp_path, inner):
    root = write_images(tmp_path / "pets", f"cat/{inner[0]}", f"dog/{inner[1]}", each=2)
    with pytest.raises(UserError, match=r"either folder could name the class; set .*class_folders"):
        load(root)
    data, _ = load(root, class_folders="outer")
    assert by_shade(data) == {0: "cat", 1: "cat", 10: "dog", 11: "dog"}
    assert data.users is None


def test_images_without_a_class_are_left_out_with_a_notice(tmp_path):
    data, said = load(write_images(tmp_path, "train/valid", "train/invalid", "test"))
    assert set(by_shade(data)) == {0, 1, 2, 10, 11, 12}
    assert data.class_names == ("invalid", "valid")
    assert "without a class, such as 'test/0.png'; these 3 are left out" in " ".join(said.values())


@pytest.mark.parametrize("folders", [["."], ["cat"], ["train", "test"]])
def test_a_folder_without_classes_is_refused_with_both_layouts(tmp_path, folders):
    with pytest.raises(UserError, match=r"pets/CLASS/1.png, or list them in a metadata.csv"):
        load(write_images(tmp_path / "pets", *folders))


def test_a_folder_of_tables_is_refused_with_the_pattern_that_works(tmp_path):
    (tmp_path / "sites").mkdir()
    (tmp_path / "sites/bern.csv").write_text("a,label\n1,2\n")
    with pytest.raises(UserError, match=r"sites/\*\.csv"):
        load(tmp_path / "sites")


def test_a_pattern_that_matches_tables_passes_over_a_folder_of_pictures(tmp_path):
    write_images(tmp_path, "plots", each=1)
    (tmp_path / "rows.csv").write_text("GIF89a,label\n1,a\n2,b\n3,a\n4,b\n")
    assert load(f"{tmp_path}/*")[0].input_shape == (1,)


def test_a_final_slash_means_a_folder_and_its_axes_need_no_parameter(tmp_path, monkeypatch):
    monkeypatch.chdir(write_images(tmp_path, "digits/cat", "digits/dog"))
    data, said = load("digits/", channels="first")
    assert (data.input_shape, list(said)) == ((6, 8, 3), ["inert_key"])
    with pytest.raises(UserError, match="digitz/ does not exist"):
        load("digitz/")
    with pytest.raises(UserError, match="did you mean 'channels'"):
        load("digits/", chanels="last")


def test_a_damaged_image_and_another_size_are_named(tmp_path):
    root = write_images(tmp_path / "pets", "cat", "dog")
    (root / "dog/1.png").write_bytes(encoded(picture(0))[:48])
    with pytest.raises(UserError, match=r"pets/dog/1.png: is damaged"):
        load(root)
    (root / "dog/1.png").write_bytes(encoded(picture(0, (5, 9))))
    with pytest.raises(
        UserError, match=r"pets/dog/1.png: has 5 × 9 pixels, and the first image 6 × 8; set .*size"
    ):
        load(root)
    assert load(root, size=[2, 7])[0].input_shape == (2, 7, 3)


def test_the_same_files_are_decoded_again_for_another_size():
    assert [decoded(encoded(picture(0)), size=size).shape[1] for size in (None, 2, 4)] == [6, 2, 4]


def test_links_are_followed_but_not_in_a_circle(tmp_path):
    root = write_images(tmp_path, "pets/cat", "elsewhere") / "pets"
    (root / "dog").symlink_to(tmp_path / "elsewhere")
    (root / "cat/up").symlink_to(root)
    assert sorted(by_shade(load(root)[0]).values()) == ["cat"] * 3 + ["dog"] * 3


def test_grey_images_have_one_channel_unless_another_has_colours():
    grey, coloured = picture(7, (2, 3)), picture(9, (2, 3, 3))
    assert decoded(encoded(grey)).shape == (1, 2, 3, 1)
    x = np.rint(decoded(encoded(grey), encoded(coloured), encoded(grey)) * 255)
    assert np.array_equal(x, [np.dstack([grey] * 3), coloured, np.dstack([grey] * 3)])


@pytest.mark.parametrize("format", ["PNG", "TIFF", "PPM"])
def test_sixteen_bits_are_scaled_and_not_cut_off(format):
    deep = np.array([[0, 300, 65_535]], np.uint16)
    assert np.allclose(decoded(encoded(deep, format))[0, :, :, 0], deep / 65_535)


def test_a_photo_is_turned_upright():
    exif = Image.Exif()
    exif[274] = 6
    x = decoded(encoded(picture(0), exif=exif))
    assert np.array_equal(np.rint(x[0] * 255), np.rot90(picture(0), -1))


def test_a_stack_and_what_is_not_portable_are_refused():
    stack = io.BytesIO()
    Image.fromarray(picture(0)).save(stack, "TIFF", save_all=True, append_images=[Image.fromarray(picture(1))])
    with pytest.raises(UserError, match=r"pets/0: is a stack of 2 images"):
        decoded(stack.getvalue())
    with pytest.raises(UserError, match=r"portable, JPEG images"):
        decoded(encoded(picture(0), "JPEG"), is_portable=True)
    with pytest.raises(UserError, match=r"portable, learning.dataset.params.size"):
        decoded(encoded(picture(0)), size=4, is_portable=True)


def test_a_jpeg_that_was_read_before_is_still_refused_in_portable_arithmetic():
    jpeg = encoded(picture(1), "JPEG")
    assert len(decoded(jpeg)) == 1
    with pytest.raises(UserError, match=r"portable, JPEG images"):
        decoded(jpeg, is_portable=True)


def test_too_many_pixels_are_refused_before_any_is_decoded():
    file = bytearray(encoded(picture(0)))
    file[16:24] = struct.pack(">II", 9000, 9000)
    file[29:33] = struct.pack(">I", zlib.crc32(file[12:29]))
    with pytest.raises(UserError, match=r"3 images of 9000 × 9000 pixels .* limit is 2.* GB; set a smaller"):
        decoded(*[bytes(file)] * 3)


def test_a_folder_beyond_the_limit_is_refused_unread(tmp_path, monkeypatch):
    monkeypatch.setattr(data_folders, "DATA_BYTES", 100)
    with pytest.raises(UserError, match=r"more than the limit"):
        scenario_of(write_images(tmp_path, "cat", "dog"))


@pytest.mark.parametrize("copied_bytes", [10, 10**6])
@pytest.mark.parametrize("settled_ns", [0, 10**10])
def test_the_digest_follows_contents_and_classes(tmp_path, monkeypatch, copied_bytes, settled_ns):
    monkeypatch.setattr(data_folders, "COPIED_BYTES", copied_bytes)
    monkeypatch.setattr(data_folders, "SETTLED_NS", settled_ns)

    def digest(root):
        return scenario_of(root).learning.dataset.params["file"].digest

    root = write_images(tmp_path / "pets", "cat", "dog")
    first = digest(root)
    assert digest(write_images(tmp_path / "again", "cat", "dog")) == first
    (root / "cat/0.png").write_bytes(encoded(picture(99)))
    second = digest(root)
    (root / "cat/2.png").rename(root / "dog/-1.png")
    assert len({first, second, digest(root)}) == 3


def test_a_large_folder_is_read_in_place_and_must_not_change(tmp_path, monkeypatch):
    monkeypatch.setattr(data_folders, "COPIED_BYTES", 10)
    root = write_images(tmp_path / "pets", "cat", "dog")
    params = scenario_of(root).learning.dataset.params
    assert load_dataset("image_folder", params, Rng(1).stream("dataset")).n_train == 5
    (root / "cat/0.png").write_bytes(encoded(picture(99)))
    with pytest.raises(UserError, match=r"has changed since the scenario was read"):
        load_dataset("image_folder", params, Rng(1).stream("dataset"))


def test_a_manifest_s_name_is_looked_for_only_inside_the_data_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("SIMDFL_DATA", str(write_images(tmp_path / "data", "pets/cat", "pets/dog")))
    write_images(tmp_path / "other", "cat", "dog")
    assert load_dataset("image_folder", {"file": "pets.zip"}, Rng(1).stream("dataset")).n_classes == 2
    for outside in ("../other", str(tmp_path / "other"), "..", "...zip"):
        with pytest.raises(UserError, match=r"no path inside the data folder|cannot be read"):
            load_dataset("image_folder", {"file": outside}, Rng(1).stream("dataset"))


@pytest.mark.slow
def test_a_run_on_a_folder_is_audited_and_repeated_without_the_folder(tmp_path):
    root = write_images(tmp_path / "pets", "cat", "dog", each=6)
    scenario = {
        "peers.count": 4,
        "topology": "complete",
        "protocol": {"steps": 2},
        "beacon.group": "ideal",
        "learning": {"dataset": root, "model": "logistic", "batch_size": 2},
    }
    run = simdfl.simulate(scenario, baselines=False)
    run.save(tmp_path / "run")
    shutil.rmtree(root)
    assert simdfl.audit(tmp_path / "run", level=2).verdict == "clean"
    assert len(by_shade(load(tmp_path / "run/inputs/pets.zip")[0])) == 12
    assert simdfl.simulate(tmp_path / "run/scenario.yaml", baselines=False).figures["loss"] == run.figures["loss"]
