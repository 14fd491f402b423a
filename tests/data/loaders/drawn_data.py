"""Data sets drawn from the parts of PyTorch and Hugging Face, each with the samples that its library yields."""

from __future__ import annotations

import io
from dataclasses import dataclass, field
from functools import partial
from itertools import cycle, islice
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from PIL import Image

datasets = pytest.importorskip("datasets")
torch = pytest.importorskip("torch")
tools = pytest.importorskip("torch.utils.data")

SAMPLES = 12


@dataclass
class Drawn:
    """What simdfl is `given`, and the pairs (x, y) of a model's input and label that it must find there."""

    given: Any
    train: list[tuple[np.ndarray, Any]]
    test: list[tuple[np.ndarray, Any]] | None = None
    params: dict[str, Any] = field(default_factory=dict)
    changes: dict[str, Any] = field(default_factory=dict)


def one_of(rng, *options):
    return options[rng.integers(len(options))]


def module():
    return torch.nn.Flatten()


# ---- PyTorch


class Mapped(tools.Dataset):
    def __init__(self, source, change):
        self.source, self.change = source, change

    def __len__(self):
        return len(self.source)

    def __getitem__(self, index):
        return self.change(*self.source[index])


class Streamed(tools.IterableDataset):
    def __init__(self, source):
        self.source = source

    def __iter__(self):
        return (self.source[index] for index in range(len(self.source)))


class InOneBuffer(Streamed):
    def __iter__(self):
        buffer = np.empty(self.source[0][0].shape, np.float32)
        for x, y in super().__iter__():
            buffer[...] = x.float().numpy()
            yield buffer, y


class Together(Mapped):
    """A loader asks it for whole batches, which differ from its single items."""

    def __getitems__(self, indices):
        return [(self.source[index][0] + 1, self.source[index][1]) for index in indices]


class Balanced(tools.WeightedRandomSampler):
    pass


class Redrawn(tools.Sampler):
    def __init__(self, indices):
        self.indices = indices

    def __iter__(self):
        return iter(np.random.choice(self.indices, 3))  # noqa: NPY002


class Endless(Redrawn):
    def __iter__(self):
        return cycle(self.indices)


class RandomSampler(tools.RandomSampler):
    """It has the name of torch's, and draws only from the first half."""

    def __iter__(self):
        return (index for index in super().__iter__() if index < len(self.data_source) // 2)


class FirstOfEach(tools.BatchSampler):
    def __iter__(self):
        return (batch[:1] for batch in super().__iter__())


def _centred(samples):
    x, y = tools.default_collate(samples)
    return x.float() - x.float().mean(0), y


def _as_dict(samples):
    return dict(zip(("pixel_values", "labels"), tools.default_collate(samples)))


def _tensors(rng, shape, dtype, target_shape):
    x = torch.from_numpy(rng.integers(256, size=(SAMPLES, *shape))).to(dtype)
    y = torch.from_numpy(rng.normal(size=(SAMPLES, *target_shape))) if target_shape else torch.arange(SAMPLES) % 3
    return tools.TensorDataset(x, y)


def _wrapped(rng, make):
    source = make()
    for _ in range(rng.integers(3)):
        some = rng.permutation(len(source))[: len(source) - 2]
        source = one_of(
            rng,
            partial(tools.Subset, source, some.tolist()),
            partial(tools.Subset, source, torch.from_numpy(some)),
            partial(tools.ConcatDataset, [source, make()]),
            partial(Mapped, source, lambda x, y: (x.flip(0), y)),
            partial(tools.StackDataset, Mapped(source, lambda x, y: x), Mapped(source, lambda x, y: y)),
        )()
    return source


def _sampling(rng, source):
    n = len(source)
    some, weights = rng.permutation(n)[: n - 2].tolist(), [0.0, *rng.uniform(1, 3, n - 1)]
    batches = FirstOfEach(tools.SequentialSampler(source), 2, drop_last=False)
    samplers = (
        tools.SubsetRandomSampler(some),
        tools.RandomSampler(source, replacement=True, num_samples=4),
        tools.WeightedRandomSampler(weights, n),
        tools.DistributedSampler(source, 2, 1),
        *(Balanced(weights, n), RandomSampler(source), Redrawn(some), Endless(some)),
        *(some, np.array(some), torch.tensor(some), range(1, n)),
    )
    return one_of(
        rng,
        {"batch_size": 5, "shuffle": True, "drop_last": True},
        {"batch_sampler": batches},
        {"batch_sampler": [some[:3], np.array(some[3:])]},
        *({"batch_size": 3, "sampler": sampler} for sampler in samplers),
    )


def _of_epochs(loader, once):
    """Return the different samples of one epoch, or of so many batches that each has surely been drawn."""
    found = {}
    for _ in range(1 if once else 3):
        for batch in loader:
            for x, y in zip(*(batch.values() if isinstance(batch, dict) else batch)):
                x = x.float().numpy()
                found[x.tobytes()] = x, y.numpy()
    return list(found.values())


def _loader(rng, source):
    collate = one_of(rng, None, None, _as_dict)
    if rng.random() < 0.2:
        source = one_of(rng, source, Streamed(source))
        loader = tools.DataLoader(source, 4, collate_fn=one_of(rng, collate, _centred))
        return loader, _of_epochs(loader, once=True)
    source = one_of(rng, source, source, Together(source, lambda x, y: (x, y)))
    loader = tools.DataLoader(source, collate_fn=collate, **_sampling(rng, source))
    # The loader's own batches, in so many epochs that every sample that can be drawn has been.
    batches = (batch for _ in range(150) for batch in islice(loader.batch_sampler, 20))
    drawn = sorted({int(index) for batch in batches for index in batch})
    return loader, _of_epochs(tools.DataLoader(source, batch_sampler=[drawn], collate_fn=collate), once=True)


def _torch_part(rng, make, form):
    source = _wrapped(rng, make)
    if form == "loader":
        return _loader(rng, source)
    given = Mapped(source, lambda x, y: {"x": x, "label": y}) if form == "records" else source
    if form == "stream":
        given = one_of(rng, Streamed(source), InOneBuffer(source), tools.ChainDataset([Streamed(source)]))
    pairs = [source[index] for index in range(len(source))]
    return given, [(x.float().numpy(), y.numpy()) for x, y in pairs]


def of_torch(rng, folder: Path) -> Drawn:
    """Draw subsets, concatenations, streams, samplers and collations, for a torch module."""
    shape = one_of(rng, (9,), (5, 6), (1, 6, 6), (3, 4, 4), (6, 6, 3), (8, 8, 8), (5, 6, 7), (2, 3, 3, 3))
    dtype = one_of(rng, torch.float32, torch.float64, torch.uint8, torch.int64, torch.bfloat16)
    target_shape = one_of(rng, (), (), (), (shape[0],), shape)
    make = partial(_tensors, rng, shape, dtype, target_shape)
    forms = one_of(rng, ("records",), ("loader",), ("loader", "dataset", "stream"))
    (train, trained), (test, tested) = (_torch_part(rng, make, one_of(rng, *forms)) for _ in range(2))
    changes = {"learning.model": module, "learning.loss": "squared_error" if target_shape else "cross_entropy"}
    params = {"scale_target": False} if forms == ("records",) else {}
    if rng.random() < 0.3:
        return Drawn(train, trained, tested, params | {"test": test}, changes)
    given = one_of(rng, {"train": train, "test": test}, (train, test), [(train, test)])
    return Drawn(given, trained, tested, params, changes)


# ---- Hugging Face


def _image(rng, mode):
    if mode == "I":
        return Image.fromarray(rng.integers(256, size=(5, 6), dtype=np.int32))
    return Image.fromarray(rng.integers(256, size=(5, 6, 3 + (mode == "RGBA")), dtype=np.uint8)).convert(mode)


def _file(image, format):
    file = io.BytesIO()
    image.save(file, format)
    return {"bytes": file.getvalue(), "path": None}


def _selected(rng, table):
    return one_of(
        rng,
        lambda: table,
        lambda: table.shuffle(seed=1),
        lambda: table.select(range(1, SAMPLES - 2)),
        lambda: datasets.concatenate_datasets([table.select(range(7, SAMPLES)), table.select(range(4))]),
    )()


def _doubled(batch):
    return {"x": [2 * torch.tensor(x) for x in batch["x"]], "label": batch["label"]}


def _mirrored(batch):
    return {
        "x": [image.transpose(Image.Transpose.FLIP_LEFT_RIGHT) for image in batch["x"]],
        "label": batch["label"],
    }


def _as_input(value, is_image_file, is_stated):
    """Return a cell that the library has yielded as a model gets it: tensors as they are, images in [0, 1]."""
    if isinstance(value, Image.Image):
        value = value if is_stated else value.convert("L" if value.mode in ("L", "I") else "RGB")
    elif not is_image_file:
        return np.asarray(value, np.float32)
    return np.moveaxis(np.atleast_3d(np.asarray(value, np.float32)) / 255, -1, 0)


def of_hugging_face(rng, folder: Path) -> Drawn:
    """Draw images in every mode and arrays, with selections, formats, transforms and streams."""
    stored, stated = one_of(rng, "L", "RGB", "RGBA", "P", "I"), one_of(rng, None, None, "L", "RGB", "RGBA")
    has_images = rng.random() < 0.65
    if has_images:
        format = {"I": "TIFF", "RGB": one_of(rng, "PNG", "JPEG")}.get(stored, "PNG")
        kind, cells = datasets.Image(mode=stated), [_file(_image(rng, stored), format) for _ in range(SAMPLES)]
    else:
        shape = one_of(rng, (7,), (3, 4, 4), (6, 5, 3))
        kind = datasets.Array3D(shape, "float64") if shape[1:] else datasets.List(datasets.Value("float64"))
        cells = rng.uniform(0, 255, (SAMPLES, *shape)).tolist()
    columns = {"x": cells, "leak": [[n % 3] for n in range(SAMPLES)], "label": [n % 3 for n in range(SAMPLES)]}
    kinds = {"x": kind, "leak": datasets.List(datasets.Value("int64")), "label": datasets.ClassLabel(3)}
    whole = _selected(rng, datasets.Dataset.from_dict(columns, datasets.Features(kinds)))
    shown, table = ["x", "label"], whole.remove_columns("leak")
    forms = {
        "torch": lambda: whole.with_format("torch", shown),
        "stream of tensors": lambda: table.to_iterable_dataset().with_format("torch"),
        "transform": lambda: whole.with_transform(_mirrored if has_images else _doubled),
    }
    if has_images:
        forms |= {
            "plain": lambda: whole.with_format(None, shown),
            "stream": table.to_iterable_dataset,
            "saved": lambda: table,
        }
        if (stated or stored) in ("L", "RGB"):
            forms["numpy"] = lambda: whole.with_format("numpy", shown)
    else:
        forms["half"] = lambda: table.with_format("torch", dtype=torch.float16)
    form = one_of(rng, *forms)
    given = forms[form]()
    pairs = [(_as_input(row["x"], form == "numpy", bool(stated)), int(row["label"])) for row in given]
    if form == "saved":
        given.to_parquet(given := str(folder / "saved.parquet"))
    return Drawn(given, pairs, changes={"learning.model": module})


def of_folders(rng, folder: Path) -> Drawn:
    """Draw the layout of a folder of images, which Hugging Face's ``imagefolder`` then reads."""
    train, test = one_of(
        rng, ("train", "test"), ("training", "testing"), ("seg_train", "seg_test"), ("train", "val")
    )
    path, tables = one_of(
        rng,
        ("{split}/{label}/{number}.png", None),
        ("{label}/{split}/{number}.png", "top"),
        ("{split}/{number}.png", "each"),
        ("{split}/images/{number}.png", "each"),
        ("{split}/{number}.png", "top"),
        ("data/{split}/{label}/{number}.png", "top"),
        ("{split}_{number}.png", "top"),
        ("images/{number}.png", "top"),
    )
    root, rows, labels = folder / "images", {}, {}
    for number in range(SAMPLES):
        split, label = test if number % 3 == 0 else train, number % 2
        name = path.format(split=split, label=label, number=number)
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        image = _image(rng, "RGB")
        image.save(root / name)
        labels[image.tobytes()] = label
        above = f"{split}/" if tables == "each" else ""
        rows.setdefault(above, ["file_name,label"]).append(f"{name.removeprefix(above)},{label}")
    for above, lines in rows.items() if tables else ():
        (root / above / "metadata.csv").write_text("\n".join(lines))
    read = datasets.load_dataset("imagefolder", data_dir=str(root), cache_dir=str(folder / "cache"))
    pairs = {split: [] for split in read}
    for split in read:
        for row in read[split]:
            # It takes the splits from the images' paths, and then overlooks metadata above them.
            label = labels[row["image"].tobytes()] if tables == "top" else row["label"]
            pairs[split].append((_as_input(row["image"], True, False), label))
    return Drawn(f"{root}/", pairs["train"], pairs.get("test") or pairs.get("validation"))
