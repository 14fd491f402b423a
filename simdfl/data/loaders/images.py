"""Images in their standard files: MNIST and Fashion-MNIST (IDX), CIFAR-10 (the binary version).

Pixels become float32 in [0, 1], images (height, width, channels). The published split is kept; `n_train` and
`n_test` draw that many samples of each side. The Python version of CIFAR-10 is not read: it is pickled, and
unpickling runs code.

References
----------
LeCun, Cortes, Burges, "The MNIST database of handwritten digits" (the IDX format).
Xiao, Rasul, Vollgraf, "Fashion-MNIST", arXiv:1708.07747.
Krizhevsky, "Learning multiple layers of features from tiny images", 2009;
https://www.cs.toronto.edu/~kriz/cifar.html.
"""

import gzip
import io
import math
import struct
import tarfile
import zlib
from pathlib import Path, PurePosixPath

import numpy as np

from simdfl.data.dataset import Dataset, choose
from simdfl.data.files.published_files import Checking, PublishedFile, find_copy, name_data, obtain
from simdfl.errors import UserError

PIXEL_MAX = np.float32(255.0)
WHERE = "learning.dataset"
N_CLASSES = 10
IDX_UNSIGNED_BYTES = 0x08
CIFAR_SHAPE = (3, 32, 32)
CIFAR_RECORD = 1 + math.prod(CIFAR_SHAPE)
CIFAR_TRAIN = tuple(f"data_batch_{i}.bin" for i in range(1, 6))
CIFAR_TEST = ("test_batch.bin",)
CIFAR_LIMIT = 100_000 * CIFAR_RECORD
"""Bytes of one batch file at most: ten times the published ones."""

Arrays = tuple[np.ndarray, np.ndarray]


def _idx_files(
    base: str, prefix: str, sums: tuple[tuple[str, str], ...], elsewhere: tuple[str, ...]
) -> tuple[PublishedFile, ...]:
    """Return the four files of a data set; `sums` are the MD5 of each as published and unpacked."""
    names = [f"{part}-{kind}-ubyte" for part in ("train", "t10k") for kind in ("images-idx3", "labels-idx1")]
    return tuple(
        PublishedFile(f"{prefix}/{name}.gz", f"{base}/{name}.gz", "md5", packed, {name: unpacked}, elsewhere)
        for name, (packed, unpacked) in zip(names, sums)
    )


MNIST_FILES = _idx_files(
    "https://ossci-datasets.s3.amazonaws.com/mnist",
    "mnist",
    (
        ("f68b3c2dcbeaaa9fbdd348bbdeb94873", "6bbc9ace898e44ae57da46a324031adb"),
        ("d53e105ee54ea40749a09fcbcd1e9432", "a25bea736e30d166cdddb491f175f624"),
        ("9fb629c4189551a2d022fa330f9573f3", "2646ac647ad5339dbf082846283269ea"),
        ("ec29112dd5afa0611ce80d1b7f02629c", "27ae3e4e09519cfbb04c329615203637"),
    ),
    ("MNIST/raw",),  # torchvision's
)
FASHION_FILES = _idx_files(
    "http://fashion-mnist.s3-website.eu-central-1.amazonaws.com",
    "fashion-mnist",
    (
        ("8d4fb7e6c68d591d4c3dfef9ec88bf0d", "f4a8712d7a061bf5bd6d2ca38dc4d50a"),
        ("25c81989df183df01b3e8a0aad5dffbe", "9018921c3c673c538a1fc5bad174d6f9"),
        ("bef4ecab320f06d8554ea6380940ec79", "8181f5470baa50b63fa0f6fddb340f0a"),
        ("bb300cfdad3c16e7a12a480ee83cd310", "15d484375f8d13e6eb1aabb0c3f46965"),
    ),
    ("FashionMNIST/raw", "/usr/share/datasets/fashion-mnist"),  # torchvision's, and Debian's
)
CIFAR_FILE = PublishedFile(
    "cifar-10-binary.tar.gz",
    "https://www.cs.toronto.edu/~kriz/cifar-10-binary.tar.gz",
    "md5",
    "c32a1d4ab5d03f1284b67883e8d87530",
    {
        "data_batch_1.bin": "5dd7e06a14cb22eb9f671a540d1b7c25",
        "data_batch_2.bin": "5ea93a67294ea407fff1d09f752e9692",
        "data_batch_3.bin": "942cd6a4bcdd0dd3c604fbe906cb4421",
        "data_batch_4.bin": "ae636b3ba5c66a11e91e8cb52e771fcb",
        "data_batch_5.bin": "53f37980c15c3d472c316c40844f3f0d",
        "test_batch.bin": "803d5f7f4d78ea53de84dbe85f74fb6d",
    },
    ("cifar-10-batches-bin",),
)


def read_idx(raw: bytes, name: str, dimensions: int) -> np.ndarray:
    """Return the array of a gzipped IDX file of unsigned bytes.

    Parameters
    ----------
    raw : bytes
        The compressed file.
    name : str
        For messages.
    dimensions : int
        How many the array must have.

    Raises
    ------
    UserError
        If the file is no such thing, is cut short or goes on after its end.
    """
    with gzip.GzipFile(fileobj=io.BytesIO(raw)) as stream:
        return _parse_idx(stream, name, dimensions)


def _parse_idx(stream: io.BufferedIOBase, name: str, dimensions: int) -> np.ndarray:
    try:
        zero, kind, found = struct.unpack(">HBB", stream.read(4))
        if (zero, kind, found) != (0, IDX_UNSIGNED_BYTES, dimensions):
            raise UserError(
                f"{WHERE}: {name} is no IDX file of unsigned bytes in {dimensions} dimensions; get it again"
            )
        shape = struct.unpack(f">{found}I", stream.read(4 * found))
        size = math.prod(shape)
        content = stream.read(size + 1)
    except (OSError, EOFError, zlib.error, struct.error) as error:
        raise UserError(f"{WHERE}: {name} is damaged ({error}); delete it and get it again") from error
    if len(content) != size:
        more = "more" if len(content) > size else "fewer"
        raise UserError(f"{WHERE}: {name} holds {more} bytes than its header says ({size}); get it again")
    return np.frombuffer(content, dtype=np.uint8).reshape(shape)


def _obtain_idx(file: PublishedFile, folder: Path, checksum: Checking, dimensions: int) -> np.ndarray:
    copy = find_copy(file, folder) if checksum == "published" else None
    if copy is None:
        return read_idx(obtain(WHERE, file, folder, checksum), file.name, dimensions)
    [content] = copy.values()
    return _parse_idx(io.BytesIO(content), file.name, dimensions)


def _read_idx_pair(files: tuple[PublishedFile, ...], folder: Path, checksum: Checking) -> Arrays:
    images_file, labels_file = files
    images, labels = _obtain_idx(images_file, folder, checksum, 3), _obtain_idx(labels_file, folder, checksum, 1)
    if len(images) != len(labels):
        raise UserError(
            f"{WHERE}: {images_file.name} has {len(images)} images for {len(labels)} labels; get both again"
        )
    return images[..., None], labels


def read_cifar(raw: bytes, name: str) -> tuple[Arrays, Arrays]:
    """Return training and test images (n, 32, 32, 3) uint8 with labels, from the gzipped tar of binary batches.

    Raises
    ------
    UserError
        If it is no such archive, lacks a batch, or a batch is no whole number of records.
    """
    batches: dict[str, bytes] = {}
    try:
        with tarfile.open(fileobj=io.BytesIO(raw), mode="r:gz") as archive:
            for member in archive:
                short = PurePosixPath(member.name).name
                stream = archive.extractfile(member) if short in (*CIFAR_TRAIN, *CIFAR_TEST) else None
                if stream is not None:
                    batches[short] = stream.read(CIFAR_LIMIT)
    except (OSError, EOFError, zlib.error, tarfile.TarError) as error:
        raise UserError(f"{WHERE}: {name} is damaged ({error}); delete it and get it again") from error
    for short in (*CIFAR_TRAIN, *CIFAR_TEST):
        content = batches.get(short, b"")
        if not content or len(content) % CIFAR_RECORD:
            raise UserError(
                f"{WHERE}: {short} in {name} is no whole number of {CIFAR_RECORD}-byte records "
                f"({len(content)} bytes); get the binary version again"
            )
    return _cifar_records(batches, CIFAR_TRAIN), _cifar_records(batches, CIFAR_TEST)


def _cifar_records(batches: dict[str, bytes], names: tuple[str, ...]) -> Arrays:
    rows = np.frombuffer(b"".join(batches[name] for name in names), dtype=np.uint8).reshape(-1, CIFAR_RECORD)
    return rows[:, 1:].reshape(-1, *CIFAR_SHAPE).transpose(0, 2, 3, 1), rows[:, 0]


def _as_dataset(
    name: str, rng: np.random.Generator, train: Arrays, test: Arrays, n_train: int | None, n_test: int | None
) -> Dataset:
    sides: list[Arrays] = []
    rows = {}
    for key, (images, labels), count in (("n_train", train, n_train), ("n_test", test, n_test)):
        if len(labels) and labels.max() >= N_CLASSES:
            raise UserError(
                f"{WHERE}: {name!r} has labels 0 to {N_CLASSES - 1}, a file holds {labels.max()}; get it again"
            )
        chosen = rows[key] = choose(rng, len(labels), count, f"{WHERE}.params.{key}")
        sides.append((images[chosen].astype(np.float32) / PIXEL_MAX, labels[chosen].astype(np.int32)))
    if sides[0][0].shape[1:] != sides[1][0].shape[1:]:
        raise UserError(f"{WHERE}: training and test images of {name!r} differ in size; get the files again")
    dataset = Dataset(name, *sides[0], *sides[1], N_CLASSES)
    return dataset if n_train is None else dataset.drawn_from(len(train[1]), rows["n_train"])


def load_mnist(
    rng: np.random.Generator,
    folder: Path,
    *,
    n_train: int | None = None,
    n_test: int | None = None,
    checksum: Checking = "published",
) -> Dataset:
    """Return 60,000 and 10,000 handwritten digits (28, 28, 1), or as many of them as asked for.

    Raises
    ------
    UserError
        If a file cannot be had, is damaged or another one, or there are fewer samples than wanted.
    """
    return _load_idx("mnist", MNIST_FILES, rng, folder, n_train, n_test, checksum)


def load_fashion_mnist(
    rng: np.random.Generator,
    folder: Path,
    *,
    n_train: int | None = None,
    n_test: int | None = None,
    checksum: Checking = "published",
) -> Dataset:
    """Return 60,000 and 10,000 articles of clothing (28, 28, 1); as :func:`load_mnist`."""
    return _load_idx("fashion_mnist", FASHION_FILES, rng, folder, n_train, n_test, checksum)


def _load_idx(
    name: str,
    files: tuple[PublishedFile, ...],
    rng: np.random.Generator,
    folder: Path,
    n_train: int | None,
    n_test: int | None,
    checksum: Checking,
) -> Dataset:
    train, test = (_read_idx_pair(files[at : at + 2], folder, checksum) for at in (0, 2))
    return _as_dataset(name_data(name, checksum), rng, train, test, n_train, n_test)


def load_cifar10(
    rng: np.random.Generator,
    folder: Path,
    *,
    n_train: int | None = None,
    n_test: int | None = None,
    checksum: Checking = "published",
) -> Dataset:
    """Return 50,000 and 10,000 photographs (32, 32, 3) of ten classes; as :func:`load_mnist`."""
    copy = find_copy(CIFAR_FILE, folder) if checksum == "published" else None
    if copy is None:
        train, test = read_cifar(obtain(WHERE, CIFAR_FILE, folder, checksum), CIFAR_FILE.name)
    else:
        train, test = _cifar_records(copy, CIFAR_TRAIN), _cifar_records(copy, CIFAR_TEST)
    return _as_dataset(name_data("cifar10", checksum), rng, train, test, n_train, n_test)
