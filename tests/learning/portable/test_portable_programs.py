"""The interpreter on whole programs: it computes and differentiates as JAX does, or refuses by name."""

from __future__ import annotations

from functools import partial
from hashlib import sha256

import jax
import jax.numpy as jnp
import numpy as np
import pytest
from jax import lax

from simdfl.errors import UserError
from simdfl.learning.portable import autodiff, compiling, sums
from simdfl.learning.portable.compiling import Program, portable
from simdfl.learning.portable.form import Form, default_form
from simdfl.learning.portable.rules import RULES

NUMBERS = np.random.default_rng(0)
X = NUMBERS.normal(size=(4, 6)).astype(np.float32)
IMAGES = NUMBERS.normal(size=(2, 5, 6, 4)).astype(np.float32)
AT = np.array([3, 0, 3, 1, 3])
NHWC = ("NHWC", "HWIO", "NHWC")


@jax.custom_jvp
def steep(x):
    return x * x


steep.defjvp(lambda x, dx: (steep(*x), 7 * dx[0]))


@jax.custom_vjp
def reversing(x):
    return x


reversing.defvjp(lambda x: (x, None), lambda _, g: (-g,))


def recurrent(x):
    last, states = lax.scan(lambda h, row: (jnp.tanh(h * x[0] + row), h), jnp.zeros(6), x, reverse=True)
    return states + last


def pooled(identity, combine, x):
    return lax.reduce_window(x, identity, combine, (3, 2), (2, 1), "SAME")


DIFFERENTIABLE = {
    "scan": recurrent,
    "cond": lambda x: lax.cond(x[0, 0] > 0, jnp.exp, jnp.sin, x) + lax.switch(1, [jnp.cos, jnp.square], x),
    "jit and remat": lambda x: jax.checkpoint(jax.jit(lambda y: y * jnp.exp(y)))(x) * x,
    "custom derivatives": lambda x: steep(x) + reversing(3 * x) + jax.nn.relu(x) + lax.stop_gradient(x),
    "embedding": lambda x: x[AT] * jnp.arange(5.0)[:, None],
    "scatter": lambda x: x.at[AT[:4]].add(x).at[1, 2].set(x[0, 0]),
    "max pooling": partial(pooled, -np.inf, lax.max),
    "min pooling": partial(pooled, np.inf, lax.min),
    "sum pooling": partial(pooled, 0.0, lax.add),
    "cumulative": lambda x: jnp.cumsum(x, 1) + lax.cumsum(x, 0, reverse=True),
    "extremes": lambda x: x.max(1, keepdims=True) - x.min(0) + jnp.maximum(x, 0.5) * jnp.minimum(x, x[0]),
    "order": lambda x: jnp.sort(x, 1)[:, :2] + lax.top_k(x, 2)[0],
    "broadcasts": lambda x: (x - x[0, 0]) / (2 + x[:, :1] ** 2) - x[:1] * x,
    "roots": lambda x: jnp.sqrt(x * x + 1) + lax.rsqrt(x * x + 2) + jnp.square(x) + (x * x + 1) ** -3,
    "logarithms": lambda x: jnp.log(abs(x)) + jnp.log1p(x * x) + jnp.expm1(x) + lax.logistic(x) + jnp.tanh(x),
    "waves": lambda x: jnp.sin(x) - 2 * jnp.cos(x) + lax.erf(x) + 3 * lax.erfc(x) + abs(x) ** 1.5,
    "batched product": lambda x: jnp.einsum("abc,dbc->bad", x.reshape(4, 3, 2), x.reshape(4, 3, 2)[:2]),
}
OTHERS = {
    "while": lambda x: lax.while_loop(lambda y: y.sum() < 500, lambda y: y * 1.5, abs(x)),
    "barrier in a loop": lambda x: lax.fori_loop(0, 3, lambda _, y: lax.optimization_barrier(y * 1.5), x),
    "while in lanes": jax.vmap(lambda row: lax.while_loop(lambda y: y[0] < 9, lambda y: y * 1.5, abs(row))),
    "products": lambda x: jnp.cumprod(x, 1) + x.prod(0) + lax.cummax(x, 1) + lax.cummin(x, 0),
    "scattered extremes": lambda x: x.at[AT[:4]].max(x) + x.at[AT[:4]].min(x[::-1]) + x.at[AT[:4]].subtract(x),
    "integers": lambda x: (x * 9).astype(jnp.int32) // 2 + x.argmax(1)[:, None] + jnp.argsort(x, 1),
    "polynomial": lambda x: jnp.polyval(jnp.array([0.3, -1.1, 0.7]), x),
    "dropout": lambda x: jax.random.bernoulli(jax.random.key(3), 0.5, x.shape) * x,
    "others": lambda x: jnp.exp2(x) + jnp.tan(x / 4) + lax.clamp(-0.5, x, 0.5) + jnp.round(x),
}


def assert_close(got, wanted, tolerance=3e-5):
    for one, other in zip(jax.tree.leaves(got), jax.tree.leaves(wanted), strict=True):
        assert (one.shape, one.dtype) == (other.shape, other.dtype)
        one, other = np.float64(one), np.float64(other)
        np.testing.assert_allclose(one, other, atol=tolerance * np.abs(other).max())


def as_bytes(tree):
    return [np.asarray(leaf).tobytes() for leaf in jax.tree.leaves(tree)]


def weighted(function):
    def total(*operands):
        y = function(*operands)
        return jnp.sum(y * np.linspace(1, 2, y.size, dtype=np.float32).reshape(y.shape))

    return total


@pytest.mark.extended
@pytest.mark.parametrize("name", DIFFERENTIABLE)
def test_values_and_gradients_are_those_of_jax(name):
    loss = weighted(DIFFERENTIABLE[name])
    assert_close(portable(autodiff.value_and_grad(loss))(X), jax.jit(jax.value_and_grad(loss))(X))


@pytest.mark.extended
@pytest.mark.parametrize("name", OTHERS)
def test_values_are_those_of_jax(name):
    assert_close(portable(OTHERS[name])(X), jax.jit(OTHERS[name])(X))


@pytest.mark.slow
@pytest.mark.parametrize(
    "form, options",
    [
        (Form.FLOAT64, {"window_strides": (2, 1), "rhs_dilation": (1, 2), "feature_group_count": 2}),
        (Form.INT8, {"window_strides": (1, 2), "lhs_dilation": (2, 1)}),
    ],
)
def test_a_convolution_and_its_gradients_have_the_same_bits_from_patches(form, options):
    kernel = NUMBERS.normal(size=(2, 2, 4 // options.get("feature_group_count", 1), 6)).astype(np.float32)
    convolve = partial(lax.conv_general_dilated, padding=((1, 0), (0, 2)), dimension_numbers=NHWC, **options)
    loss = weighted(lambda pair: convolve(*pair))
    here, there = (portable(autodiff.value_and_grad(loss), one)((IMAGES, kernel)) for one in (Form.CPU, form))
    assert as_bytes(here) == as_bytes(there)
    assert_close(here, jax.jit(jax.value_and_grad(loss))((IMAGES, kernel)), 1e-4)


def test_the_last_of_several_writes_to_one_place_stays():
    assert portable(lambda x: jnp.zeros(4).at[AT].set(x))(np.arange(1.0, 6.0)).tolist() == [2, 4, 0, 5]


def test_a_maximum_keeps_nan_however_long_it_is():
    x = np.ones((2, 8192), np.float32)
    x[0, 77] = np.nan
    np.testing.assert_array_equal(portable(lambda x: x.max(1))(x), [np.nan, 1])


def test_bfloat16_is_rounded_after_every_operation():
    x = X.astype(jnp.bfloat16)
    assert as_bytes(portable(lambda x: x * x + x)(x)) == as_bytes(x * x + x)  # by NumPy


def test_the_long_tail_of_a_softmax_is_not_lost():
    tail = NUMBERS.uniform(0, 2e-6, 50_000).astype(np.float32)
    tail[0] = 1.0
    total = portable(jnp.dot)(tail, np.ones_like(tail))
    assert float(total) == pytest.approx(tail.sum(dtype=np.float64), abs=3e-3)  # the tail is 0.05


def test_frozen_matrices_are_rounded_once_and_to_the_same_bits(monkeypatch):
    rounded, real = [], compiling._round
    monkeypatch.setattr(compiling, "_round", lambda *given: rounded.append(1) or real(*given))
    program = Program(
        lambda interpret, w, x: interpret(lambda x: jnp.einsum("ni,oi->no", x, w) @ w)(x), freezes_first=True
    )
    frozen, before = jnp.asarray(X * np.float32([1, 1, 1, 1, 1, 1e-35])), len(compiling._prepared)
    assert as_bytes(program(frozen, X)) == as_bytes(program(frozen, X)) == as_bytes(program(np.array(frozen), X))
    assert len(rounded) == 1
    assert program.lowered(frozen, X, platform="cpu").as_text().count("round_nearest_even") == 2
    del frozen
    assert len(compiling._prepared) == before


@pytest.mark.parametrize(
    "function, named",
    [
        (lax.lgamma, "'lgamma'"),
        (lambda x: lax.scan(lambda h, row: (jnp.arctan2(h, row), None), x[0], x)[0], "'atan2'"),
        (lambda x: jnp.linalg.cholesky(x[:, :4]), "'cholesky'"),
        (lambda x: x.astype(jnp.float16), "float16"),
        (lambda x: jnp.fft.fft(x).real, "complex64"),
        (lambda x: x * jax.random.uniform(jax.random.key(0, impl="rbg")), "rbg"),
        (lambda x: jax.pure_callback(np.argmax, jax.ShapeDtypeStruct((), np.int32), x), "'pure_callback'"),
        (lambda x: lax.platform_dependent(x, cpu=jnp.exp, default=jnp.sin), "platform_"),
    ],
)
def test_what_has_no_rule_is_refused_by_name(function, named):
    with pytest.raises(UserError, match=named):
        portable(function).trace(X)


def test_a_primitive_in_an_unknown_form_is_refused_in_one_sentence(monkeypatch):
    monkeypatch.setitem(RULES, "cumprod", lambda ops, x, *, former_parameter: x)
    with pytest.raises(UserError, match=f"'cumprod' as jax {jax.__version__}") as refusal:
        portable(jnp.cumprod).trace(X)
    assert "\n" not in str(refusal.value)


@pytest.mark.parametrize(
    "inside", [partial(lax.map, jnp.tanh), lambda x: lax.cond(x[0, 0] < 9, jnp.tanh, jnp.negative, x)]
)
def test_tanh_in_a_loop_or_branch_has_one_derivative_with_every_jax(inside):
    y = np.asarray(portable(jnp.tanh)(X))
    _, gradient = portable(autodiff.value_and_grad(lambda x: (inside(x) * X).sum()))(X)
    np.testing.assert_array_equal(gradient, X * (1 - y) + X * (1 - y) * y)


@pytest.mark.parametrize(
    ("function", "recorded"),
    [
        (jnp.expm1, "908728fa4041bef2"),
        (lambda x: lax.rsqrt(x * x + 1), "0f13cd9df8f39147"),
        (lax.erf, "527852d4425cc68b"),
        (lax.erfc, "9d0771ad4c551320"),
        (lambda x: lax.erf_inv(x / (1 + abs(x))), "1b247f9ebdedb2cd"),
        (lambda x: x / (2 + x[0] * x[0]) + jax.vmap(lambda one: one / (1 + one * one))(x), "38cbd3e6829704fe"),
    ],
    ids=["expm1", "rsqrt", "erf", "erfc", "erf_inv", "div"],
)
def test_derivatives_in_a_loop_have_the_bits_that_they_had_with_jax_0_10(function, recorded):
    _, gradient = portable(autodiff.value_and_grad(lambda x: (lax.map(function, x) * X).sum()))(X)
    assert sha256(np.asarray(gradient).tobytes()).hexdigest()[:16] == recorded


def test_what_no_result_depends_on_needs_no_rule():
    portable(lambda x: (lax.lgamma(x), x)[1]).trace(X)


def test_a_sum_that_cannot_be_exact_is_refused():
    with pytest.raises(UserError, match="terms"):
        portable(jnp.sum).trace(jax.ShapeDtypeStruct((sums.MOST_TERMS + 1,), np.float32))


def test_the_environment_chooses_the_form(monkeypatch):
    monkeypatch.setenv("SIMDFL_PORTABLE_FORM", "int8")
    assert "f64" not in portable(jnp.matmul).lowered(X, X.T, platform="cpu").as_text()
    monkeypatch.setenv("SIMDFL_PORTABLE_FORM", "cpu")  # its division would be wrong on an accelerator
    with pytest.raises(UserError, match="SIMDFL_PORTABLE_FORM"):
        default_form()
