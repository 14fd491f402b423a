"""Text as samples of a language model: windows of tokens, and what comes after each.

A sample is `context` consecutive tokens as float32, its label the token that follows. A model that reads tokens
learns to predict every token of the window from those before it, the label being the last. Windows begin every
`stride` tokens; the last part of the text is for testing, so that no test window overlaps a training one.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, Protocol

import numpy as np

from simdfl.data.dataset import Dataset, choose
from simdfl.data.files.published_files import Checking, PublishedFile, name_data, obtain
from simdfl.data.loaders.text_files import read_texts
from simdfl.data.named_splits import divide
from simdfl.data.sites import Files
from simdfl.data.splitting import note_unused, user_numbers
from simdfl.errors import UserError
from simdfl.notices import notify
from simdfl.rng import is_portable, not_portable

WHERE = "learning.dataset.params"
BYTES = 256
Tokens = Literal["characters", "bytes"]

TEST_FRACTION = 0.1
SHAKESPEARE = PublishedFile(
    "tiny_shakespeare.txt",
    "https://raw.githubusercontent.com/karpathy/char-rnn/master/data/tinyshakespeare/input.txt",
    "sha256",
    "86c4e6aa9db7c042ec79f339dcb96d42b0075e16b8fc2e86bf0ca57e2dc565ed",
)


class Vocabulary(Protocol):
    """Translates between text and tokens."""

    def encode(self, text: str) -> list[int]:
        """Return the tokens of a text; raise a :class:`UserError` if it has none."""

    def decode(self, tokens: Sequence[int]) -> str:
        """Return the text of tokens."""


@dataclass(frozen=True)
class Alphabet:
    """A vocabulary of single characters, in the order of their numbers; without any, of the bytes of UTF-8."""

    letters: str | None

    def encode(self, text: str) -> list[int]:
        """Return the tokens of a text.

        >>> Alphabet("abc").encode("cab"), Alphabet(None).encode("ä")
        ([2, 0, 1], [195, 164])
        """
        if self.letters is None:
            return list(text.encode())
        if unknown := sorted(set(text) - set(self.letters)):
            raise UserError(f"{text!r} has the character {unknown[0]!r}, which the data lack; use tokens: bytes")
        return [self.letters.index(letter) for letter in text]

    def decode(self, tokens: Sequence[int]) -> str:
        """Return the text of tokens."""
        if self.letters is None:
            return bytes(tokens).decode(errors="replace")
        return "".join(self.letters[token] for token in tokens)


@dataclass(frozen=True, eq=False)
class Text(Dataset):
    """Windows of a text, with its vocabulary and the `prompts` that a trained model continues in the summary."""

    vocabulary: Vocabulary = field(kw_only=True)
    prompts: tuple[str, ...] = field(default=(), kw_only=True)
    first_tokens: tuple[int, ...] = field(default=(), kw_only=True)
    """The special tokens with which every window begins."""


def tokenise(raw: bytes, tokens: Tokens, name: str) -> tuple[np.ndarray, int]:
    """Return the tokens (n,) int32 of a UTF-8 text and how many different ones there can be.

    Characters are numbered in the order of their code points, of those that occur.

    Raises
    ------
    UserError
        If characters are wanted and the text is not UTF-8.

    Examples
    --------
    >>> tokenise(b"cab", "characters", "x")[0].tolist()
    [2, 0, 1]
    """
    if tokens == "bytes":
        return np.frombuffer(raw, dtype=np.uint8).astype(np.int32), BYTES
    try:
        text = raw.decode("utf-8")
    except UnicodeDecodeError as error:
        raise UserError(f"{WHERE}.tokens: {name} is not UTF-8 ({error}); use tokens: bytes") from error
    points = np.frombuffer(text.encode("utf-32-le"), dtype="<u4")
    known, numbers = np.unique(points, return_inverse=True)
    return numbers.astype(np.int32), len(known)


def windows(tokens: np.ndarray, context: int, stride: int) -> tuple[np.ndarray, np.ndarray]:
    """Return samples (n, context) float32 and labels (n,) int32; none if the text is too short.

    >>> x, y = windows(np.arange(7), 3, 2)
    >>> x.tolist(), y.tolist()
    ([[0.0, 1.0, 2.0], [2.0, 3.0, 4.0]], [3, 5])
    """
    if len(tokens) <= context:
        return np.zeros((0, context), dtype=np.float32), np.zeros(0, dtype=np.int32)
    cut = np.lib.stride_tricks.sliding_window_view(tokens, context + 1)[::stride]
    return cut[:, :-1].astype(np.float32), cut[:, -1].astype(np.int32)


def text_dataset(
    name: str,
    texts: Mapping[str, bytes],
    rng: np.random.Generator,
    tokens: Tokens,
    context: int,
    stride: int | None,
    test_fraction: float,
    n_train: int | None,
    n_test: int | None,
) -> Dataset:
    """Return the windows of texts by their sites; the parameters are those of :func:`load_text`."""
    raw = b"".join(texts.values())
    lengths = [len(tokenise(text, tokens, site)[0]) for site, text in texts.items()] if len(texts) > 1 else []
    numbers, n_tokens = tokenise(raw, tokens, next(iter(texts)))
    parts = dict(zip(texts, np.split(numbers, np.cumsum(lengths[:-1], dtype=int))))
    samples = windows_by_site(parts, rng, context, stride, test_fraction, n_train, n_test)
    letters = None if tokens == "bytes" else "".join(sorted(set(raw.decode())))
    return Text(name, **samples, n_classes=n_tokens, is_text=True, vocabulary=Alphabet(letters))


def windows_by_site(
    parts: Mapping[str, np.ndarray],
    rng: np.random.Generator,
    context: int,
    stride: int | None,
    test_fraction: float,
    n_train: int | None,
    n_test: int | None,
) -> dict[str, Any]:
    """Return the samples and users of a :class:`Dataset`, by field, for the tokens (n,) of one or more sites.

    The end of each site's text is for testing, unless some parts are named as test or validation data.
    """
    stride = context if stride is None else stride
    if context < 1 or stride < 1 or not 0 < test_fraction < 1:
        raise UserError(
            f"{WHERE}: context and stride must be at least 1 and test_fraction between 0 and 1, "
            f"got {context}, {stride}, {test_fraction}"
        )
    trained, held = divide(parts) if len(parts) > 1 else (dict(parts), [])
    tested = {one.key: one.part for one in held}
    owners = user_numbers([one.owner for one in held] or trained, list(trained))
    if tested and test_fraction != TEST_FRACTION:
        note_unused("test_fraction", f", as {next(iter(tested))!r} is a test text")
    if not tested:
        for site, numbers in trained.items():
            trained[site], tested[site] = np.split(numbers, [len(numbers) - round(len(numbers) * test_fraction)])
    samples: dict[str, Any] = {}
    for side, texts, count in (("train", trained, n_train), ("test", tested, n_test)):
        x, y, sites = _joined_windows(texts, context, stride)
        if count is not None and count > len(y):
            notify(
                f"{WHERE}.n_{side}: is {count}, but the text has only {len(y)} such samples; all are used.",
                "short_text",
                f"{WHERE}.n_{side}",
            )
            count = None
        chosen = choose(rng, len(y), count, f"{WHERE}.n_{side}")
        samples |= {f"x_{side}": x[chosen], f"y_{side}": y[chosen]}
        if side == "train" and len(texts) > 1:
            if len(np.unique(sites[chosen])) < len(texts):
                raise UserError(f"{WHERE}.n_train: {count} samples leave a file without any; draw more")
            samples |= {"users": sites[chosen], "user_names": tuple(texts)}
        elif len(trained) > 1 and owners.max() >= 0:
            samples["test_users"] = owners[sites[chosen]]
    return samples


def _joined_windows(texts: Mapping[str, np.ndarray], context: int, stride: int) -> tuple[np.ndarray, ...]:
    """Return the samples of some texts, their labels, and the number of the text that each is from."""
    for name, numbers in texts.items():
        if len(numbers) <= context:
            raise UserError(
                f"{WHERE}.context: {name} gives no window of {context} + 1 tokens in {len(numbers)}; "
                "use a smaller context, another test_fraction or a longer text"
            )
    xs, ys = zip(*(windows(numbers, context, stride) for numbers in texts.values()))
    return np.concatenate(xs), np.concatenate(ys), np.repeat(np.arange(len(ys)), list(map(len, ys)))


def load_text(
    rng: np.random.Generator,
    folder: Path,
    *,
    file: Files,
    fields: str | list[str] | None = None,
    tokens: Tokens = "characters",
    context: int = 64,
    stride: int | None = None,
    test_fraction: float = TEST_FRACTION,
    n_train: int | None = None,
    n_test: int | None = None,
) -> Dataset:
    """Return the windows of a text file.

    Parameters
    ----------
    rng : np.random.Generator
        Draws the samples, if `n_train` or `n_test` are given.
    folder : Path
    file : str, or list or dict of str
        Plain text, or records in JSON Lines, JSON or Parquet. Several files are one for each peer.
    fields : str or list of str, optional
        The fields of a record that make its text; by default text, messages, or instruction, input and output.
    tokens : str
        ``characters`` (those that occur, the text being UTF-8) or ``bytes`` (256).
    context : int
        Tokens of a sample.
    stride : int, optional
        Tokens from the beginning of one sample to that of the next; `context`, if not given.
    test_fraction : float
        Part at the end that is kept for testing.
    n_train, n_test : int, optional
        Samples to draw of each side; all, if not given.

    Raises
    ------
    UserError
        If the file cannot be read, lies outside the folder or is too short, or a number is impossible.
    """
    texts = read_texts(file, fields, folder)
    return text_dataset("text", texts, rng, tokens, context, stride, test_fraction, n_train, n_test)


def load_tiny_shakespeare(
    rng: np.random.Generator,
    folder: Path,
    *,
    tokens: Tokens = "characters",
    context: int = 64,
    stride: int | None = None,
    test_fraction: float = TEST_FRACTION,
    n_train: int | None = None,
    n_test: int | None = None,
    checksum: Checking = "published",
) -> Dataset:
    """Return the windows of 1.1 million characters of Shakespeare; parameters as in :func:`load_text`.

    References
    ----------
    Karpathy, "The unreasonable effectiveness of recurrent neural networks", 2015 (the file).
    """
    raw = obtain("learning.dataset", SHAKESPEARE, folder, checksum)
    name = name_data("tiny_shakespeare", checksum)
    return text_dataset(name, {name: raw}, rng, tokens, context, stride, test_fraction, n_train, n_test)


def load_python_reference(
    rng: np.random.Generator,
    *,
    tokens: Tokens = "characters",
    context: int = 64,
    stride: int | None = None,
    test_fraction: float = TEST_FRACTION,
    n_train: int | None = None,
    n_test: int | None = None,
) -> Dataset:
    """Return the windows of the language reference that every Python carries for its ``help()``.

    About 400,000 characters. Each version of Python has its own text: anyone who audits a run needs the version
    that made it. Parameters as in :func:`load_text`.
    """
    from pydoc_data.topics import topics

    if is_portable(rng):
        raise not_portable("the data set python_reference, which changes with Python,", "give a text file")
    raw = "\n".join(topics[name] for name in sorted(topics)).encode()
    name = "python_reference"
    return text_dataset(name, {name: raw}, rng, tokens, context, stride, test_fraction, n_train, n_test)
