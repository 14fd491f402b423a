"""Rules for recurrent layers, each a loop for every layer and direction: core ATen writes out every time step."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import jax
import jax.numpy as jnp
from jax import Array, lax

from simdfl.learning.modules.aten.operands import Draws, NoRule, Rules, affine, dropout
from simdfl.learning.portable import functions

State = tuple[Array, ...]
"""The hidden state (batch, width), and an LSTM's cell state."""
Cell = Callable[[State, Array, Array], State]
"""From the state, the projected input and the projected hidden state to the next state."""


def _lstm(state: State, of_input: Array, of_hidden: Array) -> State:
    enter, forget, new, leave = jnp.split(of_input + of_hidden, 4, -1)
    memory = lax.logistic(forget) * state[1] + lax.logistic(enter) * lax.tanh(new)
    return lax.logistic(leave) * lax.tanh(memory), memory


def _gru(state: State, of_input: Array, of_hidden: Array) -> State:
    inputs, hiddens = jnp.split(of_input, 3, -1), jnp.split(of_hidden, 3, -1)
    reset, update = lax.logistic(inputs[0] + hiddens[0]), lax.logistic(inputs[1] + hiddens[1])
    return ((1 - update) * lax.tanh(inputs[2] + reset * hiddens[2]) + update * state[0],)


def _elman(activate: Callable[[Array], Array], _state: State, of_input: Array, of_hidden: Array) -> State:
    return (activate(of_input + of_hidden),)


def _sweep(cell: Cell, x: Array, state: State, weights: Sequence[Array], reverse: bool) -> tuple[State, Array]:
    """Return the last state and all hidden states of one pass over x : (time, batch, features)."""
    input_weight, hidden_weight = weights[0].T, weights[1].T
    input_bias, hidden_bias = weights[2:] or (None, None)

    def step(state: State, of_input: Array) -> tuple[State, Array]:
        state = cell(state, of_input, affine(state[0] @ hidden_weight, None, hidden_bias))
        return state, state[0]

    return lax.scan(step, state, affine(x @ input_weight, None, input_bias), reverse=reverse)


def _recurrent(
    cell: Cell,
    draws: Draws,
    x: Array,
    first: Any,
    weights: Sequence[Array],
    has_bias: bool,
    layers: int,
    rate: float,
    is_training: bool,
    is_bidirectional: bool,
    is_batch_first: bool,
) -> tuple[Array, ...]:
    each, directions = 4 if has_bias else 2, (False, True) if is_bidirectional else (False,)
    if len(weights) != each * layers * len(directions):
        raise NoRule("an LSTM with proj_size")
    x = x.swapaxes(0, 1) if is_batch_first else x
    finals: list[State] = []
    for layer in range(layers):
        x, outputs = dropout(draws, x, rate if is_training and layer > 0 else 0), []
        for reverse in directions:
            at = len(finals)
            state = tuple(part[at] for part in jax.tree.leaves(first))
            state, output = _sweep(cell, x, state, weights[each * at : each * (at + 1)], reverse)
            finals.append(state)
            outputs.append(output)
        x = jnp.concatenate(outputs, -1)
    return x.swapaxes(0, 1) if is_batch_first else x, *map(jnp.stack, zip(*finals))


RULES: Rules = {
    "lstm.input": partial(_recurrent, _lstm),
    "gru.input": partial(_recurrent, _gru),
    "rnn_tanh.input": partial(_recurrent, partial(_elman, lax.tanh)),
    "rnn_relu.input": partial(_recurrent, partial(_elman, functions.relu)),
}
