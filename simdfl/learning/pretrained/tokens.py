"""The data set ``tokens``: a text in the tokens of a pretrained model."""

import json
from collections.abc import Sequence
from itertools import takewhile
from pathlib import Path

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.files.packing import decode
from simdfl.data.loaders.text_files import read_texts
from simdfl.data.loaders.texts import WHERE, Text, windows_by_site
from simdfl.data.sites import Files
from simdfl.errors import UserError
from simdfl.learning.pretrained.hub import TOKENIZER, Repository, hashes_of, library, read_json
from simdfl.notices import INERT_KEY, notify

SAMPLE = Path(__file__).with_name("sample.txt")
"""Prose about this simulator, from an early version of its manual. Manifests bind it: never change it."""
PROMPTS = 3
PROMPT_TOKENS = 6
MOST_TOKENS = 2**24
"""Samples are float32, which holds larger whole numbers only approximately."""


class Subwords:
    """The vocabulary in a ``tokenizer.json``; it adds no special tokens.

    Raises
    ------
    UserError
        If the file holds none.
    """

    def __init__(self, path: Path) -> None:
        tokenizers = library("tokenizers")
        whole = json.dumps(read_json(path) | {"truncation": None, "padding": None})  # else a text would be cut
        try:
            loaded = tokenizers.Tokenizer.from_str(whole)
            self._tokenizer = loaded.compile() if hasattr(loaded, "compile") else loaded  # from version 1.0 on
        except Exception as error:  # the library raises nothing more specific
            raise UserError(f"{path}: holds no tokenizer ({error!s:.100}); get the file again") from error
        self.sha256 = hashes_of([path])[path.name]
        self.size: int = max(self._tokenizer.get_vocab().values(), default=0) + 1
        if self.size > MOST_TOKENS:
            raise UserError(
                f"{path}: numbers its tokens up to {self.size:,}; at most {MOST_TOKENS:,} are possible"
            )

    def encode(self, text: str) -> list[int]:
        """Return the tokens of a text."""
        return list(self._tokenizer.encode(text, add_special_tokens=False).ids)

    def first_tokens(self) -> tuple[int, ...]:
        """Return the special tokens that the tokenizer's post-processor puts before a text, such as ``<s>``."""
        plain, whole = self.encode("a"), list(self._tokenizer.encode("a", add_special_tokens=True).ids)
        return tuple(takewhile(lambda token: token not in plain, whole))

    def decode(self, tokens: Sequence[int]) -> str:
        """Return the text of tokens."""
        return str(self._tokenizer.decode(list(tokens), skip_special_tokens=False))


def load_tokens(
    rng: np.random.Generator,
    folder: Path,
    *,
    tokenizer: str,
    revision: str | None = None,
    file: Files | None = None,
    fields: str | list[str] | None = None,
    context: int = 64,
    stride: int | None = None,
    test_fraction: float = 0.1,
    n_train: int | None = None,
    n_test: int | None = None,
    prompts: list[str] | None = None,
    bos: bool = False,
) -> Dataset:
    """Return the windows of a text in the tokens of a pretrained model.

    Parameters
    ----------
    tokenizer : str
        A name on the Hub, or a folder with a ``tokenizer.json``: the base of the model.
    revision : str, optional
        A commit, tag or branch on the Hub.
    file : str, or list or dict of str, optional
        Plain text or records, as in the data set ``text``; unless given, a sample of prose about this simulator.
    fields, context, stride, test_fraction, n_train, n_test
        As in the data set ``text``.
    prompts : list of str, optional
        What the trained model continues in the summary; the beginnings of three test samples unless given.
    bos : bool
        Whether every window and prompt begins with the tokenizer's first special token, as part of the context.

    Raises
    ------
    UserError
        If tokenizer or text cannot be read, the text is too short, or a prompt does not fit into the context.
    """
    repository = Repository(tokenizer, revision)
    if revision is not None and repository.is_folder:
        notify(f"{WHERE}.revision has no effect: the tokenizer is a folder.", INERT_KEY, f"{WHERE}.revision")
    vocabulary = Subwords(repository.need(TOKENIZER))
    if file is None and fields is not None:
        notify(f"{WHERE}.fields has no effect without a file.", INERT_KEY, f"{WHERE}.fields")
    texts = {"the sample text": SAMPLE.read_bytes()} if file is None else read_texts(file, fields, folder)
    parts = {name: np.array(vocabulary.encode(decode(raw, name)), np.int32) for name, raw in texts.items()}
    first = vocabulary.first_tokens() if bos else ()
    if bos and not first:
        notify(
            f"{WHERE}.bos has no effect: this tokenizer puts no token before a text.",
            INERT_KEY,
            f"{WHERE}.bos",
        )
    if 0 < context <= len(first):
        raise UserError(f"{WHERE}.context: {context} leaves no room beside bos; use a longer one")
    context -= len(first)
    samples = windows_by_site(parts, rng, context, stride, test_fraction, n_train, n_test)
    for prompt in prompts or ():
        if not 0 < len(vocabulary.encode(prompt)) <= context:
            raise UserError(f"{WHERE}.prompts: {prompt!r:.60} must have 1 to {context} tokens, the context")
    if prompts is None:
        beginnings = samples["x_test"][:PROMPTS, :PROMPT_TOKENS].astype(int).tolist()
        prompts = [prompt for prompt in map(vocabulary.decode, beginnings) if vocabulary.encode(prompt)]
    for key in ("x_train", "x_test") if first else ():
        samples[key] = np.insert(samples[key], [0] * len(first), first, axis=1)
    return Text(
        "tokens",
        **samples,
        n_classes=vocabulary.size,
        is_text=True,
        vocabulary=vocabulary,
        prompts=tuple(prompts),
        first_tokens=first,
    )
