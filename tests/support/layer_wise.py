"""A user's optimiser in a file of its own, which an audit can load without the tests."""

import optax


def lamb(learning_rate):
    return optax.lamb(learning_rate)
