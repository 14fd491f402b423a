"""Made-up reviews, whose label follows from one word."""

from itertools import product

import numpy as np
import pandas as pd

WORDS = {"fine": "pos", "lovely": "pos", "superb": "pos", "dull": "neg", "awful": "neg", "poor": "neg"}
THINGS, DEGREES = ["film", "book", "meal", "hotel"], ["very", "quite", "rather", "truly"]


def reviews(**more):
    """Return 192 different sentences in a fixed random order; `more` columns are functions of the table."""
    parts = product(THINGS, DEGREES, WORDS, ["today", "as usual"])
    rows = [(f"The {thing} was {degree} {word} {when}.", WORDS[word]) for thing, degree, word, when in parts]
    table = pd.DataFrame(rows, columns=["text", "label"]).iloc[np.random.default_rng(0).permutation(len(rows))]
    return table.reset_index(drop=True).assign(**more)
