"""Data that produce their samples on demand, read once: PyTorch's loaders and some of Hugging Face's data sets.

A scenario holds what they yield, so that its digest covers the samples and not the names of their files. Neither
library is imported here: whoever has such an object has done that.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from simdfl.errors import UserError
from simdfl.limits import DATA_BYTES, DATA_ITEMS
from simdfl.notices import notify
from simdfl.releases.revisions import in_force
from simdfl.units import format_bytes

WHERE = "learning.dataset"
LABEL_KEYS = ("label", "labels", "target", "y")
WHOLE_SAMPLERS = ("SequentialSampler", "RandomSampler", "WeightedRandomSampler")
"""Those of PyTorch that draw from all samples of their source, or from all that have a weight."""
READ_TOGETHER = 256


class Batches(tuple[Any, Any]):
    """The samples and labels of a ``DataLoader``."""


class Samples:
    """The items of a map-style ``Dataset``, with arrays for tensors; a list could be taken for sites."""

    def __init__(self, items: Iterable[Any]) -> None:
        self._items = list(items)

    def __len__(self) -> int:
        """Return the number of samples."""
        return len(self._items)

    def __getitem__(self, index: int) -> Any:
        """Return one sample."""
        return self._items[index]


def read_once(data: Any, keeps_datasets: bool = False) -> Any:
    """Return data with their samples in place of each loader, stream, transform or image's path in them.

    A parameter `keeps_datasets` of PyTorch, as a user's own code may need their type.
    """
    if _is_map_style(data) and in_force().reads_images and not keeps_datasets:
        with _seeded_torch():
            return Samples(_bounded(_items(data), is_stream=False))
    if _is_of(data, "torch.utils.data", "DataLoader"):
        with _seeded_torch():
            return Batches(_joined(_batches(data)))
    if _is_of(data, "torch.utils.data", "IterableDataset") and not hasattr(data, "features"):
        with _seeded_torch():
            return list(_bounded(data))
    if _is_of(data, "datasets", "IterableDataset"):
        rows = list(_bounded(data.with_format(None)))
        return _with_files_read(sys.modules["datasets"].Dataset.from_list(rows, features=data.features))
    if _is_of(data, "datasets", "Dataset") and in_force().reads_images:
        return _transformed(data) if data.format["type"] == "custom" else _with_files_read(data)
    parts = list(data.values()) if isinstance(data, Mapping) else data
    if not isinstance(parts, (list, tuple)) or not parts or not _may_hold_loader(parts[0]):
        return data
    read = [read_once(part, keeps_datasets) for part in parts]
    if all(new is old for new, old in zip(read, parts)):
        return data
    return (
        dict(zip(data, read)) if isinstance(data, Mapping) else (tuple if isinstance(data, tuple) else list)(read)
    )


def note_loaders(data: Any) -> None:
    """Say what of a ``DataLoader`` has no effect, if data have come from one."""
    if isinstance(data, Batches):
        notify(
            f"{WHERE}: each sample of a DataLoader is read once, so a random transform is not drawn again; "
            "learning.batch_size and the run's seed replace its batch size, order and sampling weights.",
            "loader_read_once",
            WHERE,
        )
    elif isinstance(data, (Mapping, list, tuple)):
        for part in data.values() if isinstance(data, Mapping) else data:
            if isinstance(part, (Mapping, Batches)):
                note_loaders(part)


def _is_of(value: Any, module: str, name: str) -> bool:
    kind = getattr(sys.modules.get(module), name, None)
    return isinstance(kind, type) and isinstance(value, kind)


def _is_map_style(data: Any) -> bool:
    is_stream = _is_of(data, "torch.utils.data", "IterableDataset")
    return _is_of(data, "torch.utils.data", "Dataset") and hasattr(data, "__len__") and not is_stream


def _items(dataset: Any) -> Iterator[Any]:
    for index in range(len(dataset)):
        item = dataset[index]
        if isinstance(item, (tuple, list)) and len(item) != 2 and any(hasattr(one, "detach") for one in item):
            raise UserError(
                f"{WHERE}: an item of the Dataset has {len(item)} parts; let it be (sample, label), as in "
                "TensorDataset(x, y)"
            )
        yield _in_memory(item)


def _in_memory(value: Any) -> Any:
    """Return a sample that depends on no open file, and on no tensor of which it is a view."""
    import numpy as np

    if isinstance(value, Mapping):
        return {key: _in_memory(part) for key, part in value.items()}
    if isinstance(value, (tuple, list)):
        return (tuple if isinstance(value, tuple) else list)(map(_in_memory, value))
    if hasattr(value, "getbands"):
        value.load()
    if not hasattr(value, "detach"):
        return value
    return np.asarray(_on_host(value)).copy()[()]


def _may_hold_loader(part: Any) -> bool:
    """Return False for the first of many samples or rows, which need not be looked at one by one."""
    if _is_map_style(part):
        return True
    return hasattr(part, "__iter__") and not isinstance(part, (str, bytes)) and not hasattr(part, "ndim")


@contextmanager
def _seeded_torch() -> Iterator[None]:
    """Let random transforms give the same samples each time, and leave the user's generator as it was."""
    torch = sys.modules.get("torch")
    if torch is None:
        yield
        return
    with torch.random.fork_rng(devices=[]):
        torch.default_generator.manual_seed(0)
        yield


def _batches(loader: Any) -> Iterator[Any]:
    """Yield batches of all samples that a loader can draw, in the order of its data set."""
    dataset, collate = loader.dataset, loader.collate_fn
    if loader.batch_sampler is None:
        raise UserError(f"{WHERE}: the DataLoader has no batch_size; give it one, or give its dataset")
    if _is_of(dataset, "torch.utils.data", "IterableDataset"):
        yield from (collate([sample]) for sample in _bounded(dataset))
        return
    sampler = getattr(loader.batch_sampler, "sampler", None)
    if type(sampler).__name__ in WHOLE_SAMPLERS:
        weights = getattr(sampler, "weights", None)
        source = getattr(sampler, "data_source", dataset)
        indices = list(range(len(source))) if weights is None else weights.nonzero().flatten().tolist()
    else:
        drawn = sampler or (index for batch in loader.batch_sampler for index in batch)
        indices = sorted(set(map(int, drawn)))
    for start in range(0, len(indices), READ_TOGETHER):
        yield collate([dataset[index] for index in indices[start : start + READ_TOGETHER]])


def _joined(batches: Iterable[Any]) -> tuple[Any, Any]:
    import numpy as np

    pairs, size_bytes = [], 0
    for batch in batches:
        pairs.append([np.asarray(_on_host(side)) for side in _pair_of(batch)])
        size_bytes += _size_bytes(pairs[-1])
        _check_limits(0, size_bytes)
    if not pairs:
        raise UserError(f"{WHERE}: the DataLoader yields no sample; give one that does")
    if len({x.shape[1:] for x, _ in pairs}) > 1:
        raise UserError(f"{WHERE}: the DataLoader's batches differ in shape; resize or pad all samples alike")
    return np.concatenate([x for x, _ in pairs]), np.concatenate([y for _, y in pairs])


def _on_host(value: Any) -> Any:
    return value.detach().cpu() if hasattr(value, "detach") else value


def _pair_of(batch: Any) -> tuple[Any, Any]:
    if isinstance(batch, Mapping):
        labels = [key for key in batch if str(key).lower() in LABEL_KEYS]
        others = [key for key in batch if key not in labels]
        samples = [key for key in others if getattr(batch[key], "ndim", 0) > 1]
        if len(labels) == len(samples) == 1:
            return batch[samples[0]], batch[labels[0]]
        got = f"the keys {', '.join(map(str, batch))}"
    elif isinstance(batch, (list, tuple)) and len(batch) == 2 and hasattr(batch[0], "ndim"):
        return batch[0], batch[1]
    else:
        got = f"{len(batch)} parts" if isinstance(batch, (list, tuple)) else f"the type {type(batch).__name__}"
    raise UserError(
        f"{WHERE}: a batch of the DataLoader has {got}; let it yield (samples, labels), or a dict of one array "
        "of samples and 'label'"
    )


def _size_bytes(value: Any) -> int:
    """Return roughly what a sample takes once it is in float32."""
    if isinstance(value, (Mapping, list, tuple)):
        return sum(map(_size_bytes, value.values() if isinstance(value, Mapping) else value))
    if hasattr(value, "getbands"):
        return int(value.width * value.height * len(value.getbands()))
    if isinstance(value, (str, bytes)):
        return len(value)
    return 4 * int(value.numel() if hasattr(value, "numel") else getattr(value, "size", 1))


def _bounded(samples: Iterable[Any], is_stream: bool = True) -> Iterator[Any]:
    size_bytes = 0
    for count, sample in enumerate(samples, 1):
        size_bytes += _size_bytes(sample)
        _check_limits(count if is_stream else 0, size_bytes)
        yield sample


def _check_limits(n_streamed: int, size_bytes: int) -> None:
    if n_streamed > DATA_ITEMS or size_bytes > DATA_BYTES:
        raise UserError(
            f"{WHERE}: yields more than the limit of {DATA_ITEMS:_} streamed samples or "
            f"{format_bytes(DATA_BYTES)}; give a part of it, or smaller images"
        )


def _transformed(dataset: Any) -> Any:
    """Return the rows that ``with_transform`` yields, which ``to_pandas`` would pass over, as a DataFrame."""
    import numpy as np
    import pandas as pd

    def plain(value: Any) -> Any:
        if not hasattr(value, "ndim"):
            return value
        return np.asarray(_on_host(value)) if value.ndim else value.item()

    with _seeded_torch():
        rows = [{key: plain(value) for key, value in row.items()} for row in _bounded(dataset)]
    frame = pd.DataFrame({key: pd.Series([row[key] for row in rows]) for key in (rows[0] if rows else ())})
    for column, kind in dataset.features.items():
        is_unchanged = column in frame and hasattr(kind, "int2str")
        if is_unchanged and frame[column].tolist() == list(dataset.with_format(None)[column]):
            frame[column] = pd.Categorical.from_codes(frame[column].fillna(-1).astype(int), pd.Index(kind.names))
    return frame


def _with_files_read(dataset: Any) -> Any:
    """Return a data set with the bytes of the local images of which it has only the paths."""
    import pyarrow as pa

    for column, kind in dataset.features.items():
        if type(kind).__name__ != "Image":
            continue
        table = dataset.with_format("arrow")[:]
        cells = table[column].to_pylist()
        if all(cell is None or cell["bytes"] is not None for cell in cells):
            continue
        read = pa.array(list(_bounded(map(_read_image, cells))), table[column].type)
        table = table.set_column(table.column_names.index(column), table.field(column), read)
        # Its fingerprint would be part of the scenario's digest, and may be drawn at random.
        dataset = type(dataset)(table, fingerprint="read")
    return dataset


def _read_image(cell: dict[str, Any] | None) -> dict[str, Any] | None:
    if cell is None or cell["bytes"] is not None:
        return cell
    if not os.path.isfile(cell["path"]):
        raise UserError(
            f"{WHERE}: the image {cell['path']} is no file on this machine; download or unpack it, or give what "
            "save_to_disk writes"
        )
    return {"bytes": Path(cell["path"]).read_bytes(), "path": "/".join(Path(cell["path"]).parts[-2:])}
