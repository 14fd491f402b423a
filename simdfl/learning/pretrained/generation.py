"""Text that a language model generates, to be read in a summary."""

import numpy as np
from scipy.special import softmax

from simdfl.data.loaders.texts import Text
from simdfl.learning.engine import kernels
from simdfl.learning.model import Model

NEW_TOKENS = 16
TOP_K = 10
TEMPERATURE = 0.7
"""Small models repeat themselves if they always take the most probable token."""


def continue_prompts(model: Model, params: np.ndarray, data: Text, rng: np.random.Generator) -> list[str]:
    """Return how parameters (d,) continue each prompt of the data, by top-k sampling."""
    [context] = data.input_shape
    continued = []
    for prompt in data.prompts:
        tokens = data.vocabulary.encode(prompt)
        given = len(tokens)
        for _ in range(NEW_TOKENS):
            seen = [*data.first_tokens, *tokens[len(data.first_tokens) - context :]]
            x = np.zeros((1, context), dtype=np.float32)  # one shape, so one program; padding comes after `seen`
            x[0, : len(seen)] = seen
            logits = np.asarray(kernels.predict(model, params, x, len(seen) - 1), np.float64)[0, : data.n_classes]
            if not np.isfinite(logits).all():
                break
            best = np.argsort(-logits, kind="stable")[:TOP_K]
            tokens.append(int(rng.choice(best, p=softmax(logits[best] / TEMPERATURE))))
        # Alone, the first new token could lose its leading space.
        continued.append(data.vocabulary.decode(tokens)[len(data.vocabulary.decode(tokens[:given])) :])
    return continued
