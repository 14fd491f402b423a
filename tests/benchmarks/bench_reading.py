"""Processor time from a user's data to a run's data set, as a ratio to that of another checkout.

git worktree add build/base 8b1f5b30
python -m tests.benchmarks.bench_reading build/base
"""

from __future__ import annotations

import argparse
import gc
import io
import os
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from functools import cache
from multiprocessing import get_context
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import numpy as np
from PIL import Image

ROOT = Path(__file__).resolve().parents[2]
TENSORS, IMAGES, ROWS = 10_000, 2_000, 100_000


def _files(count):
    for pixels in np.random.default_rng(0).integers(256, size=(count, 16, 16, 3), dtype=np.uint8):
        file = io.BytesIO()
        Image.fromarray(pixels).save(file, "PNG")
        yield file.getvalue()


def _write_folder(root):
    for number, content in enumerate(_files(IMAGES)):
        (root / f"{number % 10}").mkdir(exist_ok=True)
        (root / f"{number % 10}/{number}.png").write_bytes(content)


@cache
def forms(folder):
    import datasets
    import torch
    from torch.utils.data import DataLoader, SubsetRandomSampler, TensorDataset

    torch.manual_seed(0)
    tensors = TensorDataset(torch.rand(TENSORS, 3, 16, 16), torch.arange(TENSORS) % 10)
    kinds = datasets.Features(image=datasets.Image(), label=datasets.ClassLabel(10))
    cells = [{"bytes": content, "path": None} for content in _files(IMAGES)]
    images = datasets.Dataset.from_dict({"image": cells, "label": np.arange(IMAGES) % 10}, kinds)
    columns = dict(zip("abcdefghij", np.random.default_rng(0).normal(size=(10, ROWS))))

    def as_arrays(batch):
        return batch | {"image": [np.asarray(image) / 255 for image in batch["image"]]}

    return {
        "Dataset": tensors,
        "DataLoader": DataLoader(tensors, 32, shuffle=True),
        "DataLoader with a sampler": DataLoader(tensors, 32, sampler=SubsetRandomSampler(range(0, TENSORS, 2))),
        "Hugging Face: table": datasets.Dataset.from_dict(columns | {"label": np.arange(ROWS) % 2}),
        "Hugging Face: images": images,
        "Hugging Face: transform": images.with_transform(as_arrays),
        "Hugging Face: stream": images.to_iterable_dataset(),
        "folder of images": f"{folder}/",
    }


def names(folder):
    return list(forms(folder))


def seconds(folder, name):
    from simdfl.data.loaders import pixels
    from simdfl.learning.partitioning.peer_data import load_data
    from simdfl.notices import collecting
    from simdfl.rng import Rng
    from simdfl.scenario.from_python import load_given

    given = {"protocol.name": "parameter_server", "learning.dataset": forms(folder)[name]}
    pixels._decoded = type(pixels._decoded)(1)
    gc.collect()
    start = time.process_time()
    with collecting():
        load_data(load_given(given, {}, None, ()).scenario.learning, 4, Rng(0))
    return time.process_time() - start


def _use(checkout):
    sys.path.insert(0, str(checkout))
    import simdfl

    assert Path(simdfl.__file__).is_relative_to(checkout)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("base", type=Path, help="the other checkout")
    parser.add_argument("--turns", type=int, default=5, help="turns of which the median counts")
    arguments = parser.parse_args()
    os.environ.update(OMP_NUM_THREADS="1")
    with TemporaryDirectory() as folder, ExitStack() as stack:
        _write_folder(Path(folder))
        pools = [
            stack.enter_context(ProcessPoolExecutor(1, get_context("spawn"), _use, (checkout.resolve(),)))
            for checkout in (ROOT, arguments.base)
        ]
        print(f"{'processor time of reading':<28}{'ms':>6}{'ratio':>7}  range")
        for name in pools[0].submit(names, folder).result():
            turns = [
                [pool.submit(seconds, folder, name).result() for pool in pools]
                for _ in range(arguments.turns + 1)
            ]
            ratios = [new / old for new, old in turns[1:]]  # the first turn imports
            ms = 1e3 * median(new for new, _ in turns[1:])
            print(f"{name:<28}{ms:6.0f}{median(ratios):7.2f}  {min(ratios):.2f} to {max(ratios):.2f}", flush=True)


if __name__ == "__main__":
    main()
