"""Compare simdfl's defaults for texts with scikit-learn's tf-idf and logistic regression, on the same split.

    python -m benchmarks.text_classification FOLDER [PROTOCOL]

The folder holds the files of :data:`DATA`, which ``docs/extend/texts.md`` credits. Missing sets are passed over.
"""

import csv
import sys
from collections.abc import Callable
from pathlib import Path

import pandas as pd
from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.linear_model import LogisticRegression
from sklearn.model_selection import train_test_split
from sklearn.pipeline import make_pipeline

import simdfl

Split = tuple[pd.DataFrame, pd.DataFrame]
COLUMNS = ["label", "text"]


def _drawn(rows: pd.DataFrame) -> Split:
    train, test = train_test_split(rows[COLUMNS], test_size=0.2, random_state=0)
    return train, test


def sms_spam(folder: Path) -> Split:
    """Read ``data/sms.tsv`` of github.com/justmarkham/pycon-2016-tutorial."""
    return _drawn(pd.read_csv(folder / "sms.tsv", sep="\t", names=COLUMNS, quoting=csv.QUOTE_NONE))


def sentence_polarity(folder: Path) -> Split:
    """Read ``data/rt-polaritydata`` of github.com/dennybritz/cnn-text-classification-tf."""
    files = {label: folder / "rt-polaritydata" / f"rt-polarity.{label}" for label in ("neg", "pos")}
    rows = [(label, line) for label, file in files.items() for line in file.read_text("utf-8").splitlines()]
    return _drawn(pd.DataFrame(rows, columns=COLUMNS))


def ag_news(folder: Path) -> Split:
    """Read the 7,600 articles in ``data/ag_news_csv/test.csv`` of github.com/mhjabreel/CharCnn_Keras."""
    rows = pd.read_csv(folder / "ag_news_csv" / "test.csv", names=["label", "title", "description"])
    return _drawn(rows.assign(text=rows["title"] + " " + rows["description"]))


def banking77(folder: Path) -> Split:
    """Read ``banking_data`` of github.com/PolyAI-LDN/task-specific-datasets, with its own split."""
    train, test = (
        pd.read_csv(folder / "banking_data" / name).rename(columns={"category": "label"})
        for name in ("train.csv", "test.csv")
    )
    return train, test


def tweet_emotions(folder: Path) -> Split:
    """Read ``datasets/emotion`` of github.com/cardiffnlp/tweeteval, with its own split."""

    def lines(name: str) -> list[str]:
        return (folder / "emotion" / name).read_text("utf-8").splitlines()

    train, test = (
        pd.DataFrame({"label": lines(f"{split}_labels.txt"), "text": lines(f"{split}_text.txt")})
        for split in ("train", "test")
    )
    return train, test


DATA: tuple[Callable[[Path], Split], ...] = (sms_spam, sentence_polarity, ag_news, banking77, tweet_emotions)


def accuracies(train: pd.DataFrame, test: pd.DataFrame, protocol: str) -> tuple[float, float]:
    """Return the test accuracy of simdfl and that of scikit-learn, each with its defaults."""
    run = simdfl.simulate({"protocol.name": protocol, "learning.dataset": {"train": train, "test": test}})
    reference = make_pipeline(TfidfVectorizer(), LogisticRegression()).fit(train["text"], train["label"])
    return run.figures["accuracy"], reference.score(test["text"], test["label"])


def main(folder: str, protocol: str = "parameter_server") -> None:
    """Print a row for each data set."""
    for read in DATA:
        try:
            train, test = read(Path(folder))
        except FileNotFoundError as error:
            print(f"{read.__name__}: {error.filename} is missing")
            continue
        ours, reference = accuracies(train, test, protocol)
        sizes = f"{len(train):,} training and {len(test):,} test texts"
        print(f"{read.__name__}: {sizes}; simdfl {ours:.1%}, scikit-learn {reference:.1%}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
