"""Images in the containers of Hugging Face and PyTorch, made by these libraries themselves."""

from __future__ import annotations

import numpy as np
import pytest
from PIL import Image

from simdfl.data.libraries import loaded_samples, yielded
from simdfl.errors import UserError
from simdfl.learning.own_sources import is_own_jax_model
from tests.data.loaders.image_files import encoded, load, picture, scenario_of, shades, write_images

pytestmark = pytest.mark.extended

SHADES = {"train": [0, 1, 2, 10, 11, 12], "test": [20, 21, 22, 30, 31, 32]}
LABELS = [0, 0, 0, 1, 1, 1]


@pytest.fixture(scope="module")
def datasets():
    return pytest.importorskip("datasets")


@pytest.fixture(scope="module")
def torch():
    return pytest.importorskip("torch")


@pytest.fixture
def by_path(datasets, tmp_path):
    """A DatasetDict as load_dataset("imagefolder") returns it: it holds only the images' paths."""
    root = write_images(tmp_path / "pets", "train/z", "train/a", "test/z", "test/a")
    features = datasets.Features({"image": datasets.Image(), "label": datasets.ClassLabel(names=["z", "a"])})
    paths = {split: [f"{root}/{split}/{label}/{n}.png" for label in "za" for n in range(3)] for split in SHADES}
    parts = {split: {"image": paths[split], "label": LABELS} for split in SHADES}
    return datasets.DatasetDict({key: datasets.Dataset.from_dict(one, features) for key, one in parts.items()})


def _as_tensors(batch):
    images = [np.asarray(image).transpose(2, 0, 1) / np.float32(255) for image in batch["image"]]
    return {"pixel_values": images, "label": batch["label"]}


def _saved(data, folder):
    data.save_to_disk(folder, num_shards={"train": 2, "test": 1})
    return folder


def _as_on_the_hub(data, folder):
    (folder / "data").mkdir(parents=True)
    (folder / "README.md").write_text("A card")
    for split, part in loaded_samples.read_once(data).items():
        for shard in range(2):
            part.shard(2, shard, contiguous=True).to_parquet(
                folder / f"data/{split}-0000{shard}-of-00002.parquet"
            )
    return folder


def _as_arrays(data, folder):
    import datasets

    features = datasets.Features(image=datasets.Array3D((3, 6, 8), "uint8"), label=data["test"].features["label"])
    columns = {key: [picture(shade).transpose(2, 0, 1) for shade in some] for key, some in SHADES.items()}
    return {
        key: datasets.Dataset.from_dict({"image": x, "label": LABELS}, features) for key, x in columns.items()
    }


FORMS = {
    "paths": lambda data, folder: data,
    "formatted": lambda data, folder: data.with_format("numpy"),
    "transformed": lambda data, folder: data.with_transform(_as_tensors),
    "streamed": lambda data, folder: {key: part.to_iterable_dataset() for key, part in data.items()},
    "arrays": _as_arrays,
    "saved": _saved,
    "hub": _as_on_the_hub,
}


@pytest.mark.parametrize("form", FORMS)
def test_every_form_of_hugging_face_gives_the_same_images_and_classes(by_path, tmp_path, form):
    data, _ = load(FORMS[form](by_path, tmp_path / "saved"))
    assert (shades(data.x_train), shades(data.x_test)) == (SHADES["train"], SHADES["test"])
    assert (data.y_train.tolist(), data.class_names) == (LABELS, ("z", "a"))
    assert np.array_equal(np.rint(data.x_test[0] * 255), picture(20))


def test_a_selection_is_kept_and_the_digest_follows_the_image_files(by_path, tmp_path):
    def chosen():
        return {"train": by_path["train"].select([4, 0]), "test": by_path["test"]}

    assert shades(load(chosen())[0].x_train) == [11, 0]
    first = scenario_of(chosen()).learning.dataset.name
    assert scenario_of(chosen()).learning.dataset.name == first
    (tmp_path / "pets/train/z/0.png").write_bytes(encoded(picture(99)))
    assert scenario_of(chosen()).learning.dataset.name != first


def test_a_path_in_a_parquet_file_is_never_followed(by_path, tmp_path):
    by_path["train"].to_pandas().to_parquet(tmp_path / "paths.parquet")
    with pytest.raises(UserError, match=r"has only the path of its image, which is not followed"):
        load(tmp_path / "paths.parquet")


def test_metadata_give_the_labels_and_the_users(tmp_path):
    root = write_images(tmp_path / "pets", "train/images", "test", each=3)
    (root / "train/metadata.csv").write_text("file_name,kind,owner\nimages/2.png,cat,bo\nimages/0.png,dog,al\n")
    (root / "test/metadata.jsonl").write_text('{"file_name": "1.png", "kind": "dog"}\n')
    data, said = load(root, {"peers.count": 2}, label="kind", user="owner")
    assert (shades(data.x_train), shades(data.x_test), data.y_test.tolist()) == ([2, 0], [11], [1])
    assert data.users.tolist() == [1, 0]
    assert "these 3 are left out" in " ".join(said.values())
    (root / "train/images/0.png").unlink()
    with pytest.raises(UserError, match=r"pets/train/metadata.csv:3: there is no image 'images/0.png'"):
        load(root, label="kind")


def test_pairs_of_a_pil_image_and_a_label_are_samples():
    data, _ = load([(Image.fromarray(picture(shade)), shade // 10) for shade in SHADES["train"]])
    assert [shade // 10 for shade in shades(data.x_train)] == data.y_train.tolist()


def _tensors(torch):
    x = np.stack([picture(shade).transpose(2, 0, 1) / np.float32(255) for shade in range(12)])
    return torch.utils.data.TensorDataset(torch.from_numpy(x), torch.arange(12) % 2)


def test_each_data_loader_is_a_peer_with_the_samples_that_its_sampler_can_draw(torch):
    tools, tensors = torch.utils.data, _tensors(torch)
    loaders = {
        "bern": tools.DataLoader(tensors, 2, sampler=tools.SubsetRandomSampler([5, 0, 3])),
        "chur": tools.DataLoader(tools.Subset(tensors, [1, 2, 4]), 2, shuffle=True, drop_last=True),
        "test": tools.DataLoader(tensors, sampler=tools.WeightedRandomSampler([0] * 10 + [1, 9], 1)),
    }
    data, _ = load(loaders)
    assert (shades(data.x_train), data.users.tolist()) == ([0, 3, 5, 1, 2, 4], [0, 0, 0, 1, 1, 1])
    assert np.array_equal(np.rint(data.x_test * 255), [picture(10), picture(11)])
    assert (data.weights, data.batch_sizes) == (None, {2})
    assert scenario_of(loaders).peers.count == 2


def test_a_sample_that_a_sampler_lists_twice_is_read_once(torch):
    tools, tensors = torch.utils.data, _tensors(torch)
    repeating = tools.DataLoader(tensors, 2, sampler=tools.SubsetRandomSampler([5, 0, 5]))
    data, _ = load({"train": repeating, "test": tools.DataLoader(tools.Subset(tensors, [10, 11]))})
    assert shades(data.x_train) == [0, 5]


def test_a_random_transform_gives_one_digest_and_leaves_torch_s_generator_alone(torch):
    def noisy(samples):
        x, y = torch.utils.data.default_collate(samples)
        return {"image": x + torch.rand(x.shape), "label": y}

    loader, names = torch.utils.data.DataLoader(_tensors(torch), collate_fn=noisy), []
    for seed in (1, 2):
        state = torch.manual_seed(seed).get_state()
        names.append(scenario_of(loader).learning.dataset.name)
        assert torch.equal(state, torch.get_rng_state())
    assert names[0] == names[1]
    assert shades(load(lambda: loader, draw_once=True)[0].x_test)[0] >= 12


def test_a_loader_of_other_batches_or_beyond_the_limit_is_refused(torch, monkeypatch):
    tools = torch.utils.data
    with pytest.raises(UserError, match=r"has 3 parts; let it yield \(samples, labels\)"):
        load(tools.DataLoader(tools.TensorDataset(*[torch.zeros(4, 2)] * 3)))
    monkeypatch.setattr(yielded, "DATA_BYTES", 1000)
    with pytest.raises(UserError, match=r"more than the limit"):
        load(tools.DataLoader(_tensors(torch)))


def test_a_torch_module_is_told_from_a_jax_model(torch):
    class Net(torch.nn.Linear):
        pass

    models = (Net, Net(1, 1), lambda: Net(1, 1), lambda: torch.nn.Flatten(), "cnn", lambda: np.zeros(1))
    assert [is_own_jax_model(model) for model in models] == [False] * 5 + [True]


def test_a_dataset_that_opens_files_counts_by_its_samples(torch, tmp_path):
    class Files(torch.utils.data.Dataset):
        def __len__(self):
            return 6

        def __getitem__(self, index):
            return torch.from_numpy(np.load(tmp_path / "x.npy")[index]) + torch.rand(2), index % 2

    names = []
    for value in (0, 0, 5):
        np.save(tmp_path / "x.npy", np.full((6, 2), value, np.float32))
        names.append(
            [scenario_of(data).learning.dataset.name for data in (Files(), {"a": Files(), "b": Files()})]
        )
    assert names[0] == names[1]
    assert not set(names[0]) & set(names[2])
    assert set(np.floor(load(Files(), draw_once=True)[0].x_train).flat) == {5}


def test_a_sampler_of_a_range_reads_only_that_and_triples_are_refused(torch):
    tools, tensors = torch.utils.data, _tensors(torch)
    data, _ = load(tools.DataLoader(tensors, 4, sampler=tools.SequentialSampler(range(6))))
    assert sorted(shades(data.x_train) + shades(data.x_test)) == list(range(6))
    with pytest.raises(UserError, match=r"has 3 parts; let it be \(sample, label\)"):
        load(tools.TensorDataset(*tensors.tensors, torch.arange(12)))


def test_columns_that_a_format_only_leaves_unconverted_are_read(datasets):
    table = datasets.Dataset.from_dict({"a": [1.0, 2, 3, 5] * 2, "b": [7.0, 1, 4, 4] * 2, "label": [0, 1] * 4})
    shapes = [load(table.with_format("numpy", ["a", "label"], every))[0].input_shape for every in (False, True)]
    assert shapes == [(1,), (2,)]


def test_the_same_files_have_the_channels_of_each_stated_mode(datasets, by_path):
    for mode, channels in ((None, 3), ("L", 1), ("RGBA", 4)):
        assert load(by_path.cast_column("image", datasets.Image(mode=mode)))[0].input_shape == (6, 8, channels)


def test_a_torch_module_gets_the_bytes_of_the_format_torch_unless_a_size_is_stated(torch, by_path):
    given, changes = by_path.with_format("torch"), {"learning.model": lambda: torch.nn.Flatten()}
    data, _ = load(given, changes)
    assert np.array_equal(data.x_test[0], picture(20))
    assert data.class_names == ("z", "a")
    resized, _ = load(given, changes, size=5)
    assert (resized.input_shape, resized.x_train.max() <= 1) == ((5, 5, 3), True)


def test_labels_that_a_transform_changes_lose_their_former_names(by_path):
    swapped = by_path.with_transform(lambda batch: batch | {"label": [1 - label for label in batch["label"]]})
    assert load(swapped)[0].class_names == ("0", "1")


def test_a_collate_fn_may_fill_one_buffer_for_all_batches(torch):
    buffer = torch.empty(4, 3, 6, 8)

    def in_buffer(samples):
        x, y = torch.utils.data.default_collate(samples)
        return buffer.copy_(x), y

    data, _ = load(torch.utils.data.DataLoader(_tensors(torch), 4, collate_fn=in_buffer))
    assert sorted(shades(data.x_train) + shades(data.x_test)) == list(range(12))
