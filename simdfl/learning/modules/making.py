"""From a user's Flax, Equinox or PyTorch module, its class, or a function that builds it, to a model."""

import inspect
import math
import re
import sys
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

import jax
import numpy as np

from simdfl.errors import UserError
from simdfl.learning.model import Model
from simdfl.learning.modules.adapter import BATCH, MODE_FLAGS, Adapter, Adapting, Refusal, blaming_user
from simdfl.learning.modules.flops import count_flops
from simdfl.learning.modules.model import ModuleModel
from simdfl.learning.modules.outputs import Arrangement, arrangement_for
from simdfl.learning.portable.functions import fixed_formulas
from simdfl.notices import Notice
from simdfl.plugins.registry import bind, parameters_of
from simdfl.rng import Rng

NNX, LINEN, EQUINOX, TORCH = "flax.nnx", "flax.linen", "equinox", "torch.nn"
ASKS_FOR_INTEGERS = re.compile(r"integer|Long, Int|long, int")
"""In the frameworks' complaints about real numbers as indices."""


def framework_of(thing: Any) -> str | None:
    """Return the framework of a module or of its class; None for anything else. Nothing is imported."""
    kind = thing if isinstance(thing, type) else type(thing)
    loaded = [name for name in (NNX, LINEN, EQUINOX, TORCH) if name in sys.modules]
    return next((name for name in loaded if issubclass(kind, sys.modules[name].Module)), None)


def makes_module(factory: Any) -> bool:
    """Return whether this is a module, its class, or a function that takes the seed of one."""
    if framework_of(factory) is not None:
        return True
    named = parameters_of(factory)
    return any(key in named and named[key].default is named[key].empty for key in ("rngs", "key"))


def keeping_torch_stream() -> AbstractContextManager[None]:
    """Return a context after which the user's random stream in torch is as before, if they use torch."""
    return sys.modules["torch"].random.fork_rng(devices=[]) if TORCH in sys.modules else nullcontext()


@dataclass(frozen=True)
class Use:
    """What a run knows of a module's task beside the shape of a sample.

    Parameters
    ----------
    way : str
        Who computes the passes of a PyTorch module: ``jax``, ``torch`` or ``auto``.
    samples : (2 * BATCH, *shape) float32, optional
        Real ones on which torch tries it; random ones, if not given.
    target_shape : tuple of int
        Of a target that is an image or a sequence.
    has_classes : bool
        Whether the entries of such a target are class labels.
    adapting : Adapting
        How the module becomes a function of its arrays.
    """

    way: str = "jax"
    samples: np.ndarray | None = field(default=None, compare=False)
    target_shape: tuple[int, ...] = ()
    has_classes: bool = True
    adapting: Adapting = field(default_factory=Adapting)


@dataclass(frozen=True)
class Shape:
    """What the data ask of a module: the shape of a sample, the width of an output, and whether they are text.

    With `is_integer`, the module is given integers although the samples are no text.
    """

    input_shape: tuple[int, ...]
    n_classes: int
    is_text: bool = False
    is_integer: bool = False
    use: Use = Use()

    def example(self) -> np.ndarray:
        """Return a batch of zeros."""
        return np.zeros((BATCH, *self.input_shape), np.int32 if self.is_text or self.is_integer else np.float32)

    def varied_example(self) -> np.ndarray:
        """Return a batch of random samples, large enough for BatchNorm to pass a gradient on."""
        rng, size = Rng(0).stream("module-example"), (2 * BATCH, *self.input_shape)
        if self.is_text or self.is_integer:
            return rng.integers(self.n_classes if self.is_text else 2, size=size, dtype=np.int32)
        return rng.random(size, np.float32)

    def real_example(self) -> np.ndarray:
        """Return such a batch from the training data, if the run has given one."""
        samples = self.use.samples
        if samples is None:
            return self.varied_example()
        return samples.round().astype(np.int32) if self.is_text or self.is_integer else samples


def module_model(where: str, factory: Any, params: Mapping[str, Any], shape: Shape) -> Model:
    """Return the model of a module.

    Parameters
    ----------
    where : str
        Key path for messages.
    factory : object
        A module; or a class or function, which is given those of ``input_shape``, ``n_classes`` (or
        ``num_classes``), ``rngs`` and ``key`` that it names.
    params : mapping
        Its other arguments.

    Raises
    ------
    UserError
        If the module cannot be built, cannot read the samples, or returns something else than one output a class.
    """
    is_built = framework_of(factory) is not None and not isinstance(factory, type)
    if is_built and params:
        raise UserError(f"{where}.params: the module is built already; give its class, or leave params out")

    def make(seed: int) -> Any:
        if is_built:
            return factory
        build = partial(construct, where, factory, params, shape, seed)
        return blaming_user(f"{where}: cannot be built", build) if framework_of(factory) == TORCH else build()

    def adapt(module: Any, seed: int, shape: Shape) -> Adapter:
        with jax.threefry_partitionable(True):  # the same weights, whatever the user has configured
            return _tried(where, shape, module, partial(_adapt, where, module, shape, seed))

    def traced(shape: Shape) -> tuple[Shape, Adapter, float, Any]:
        adapter = adapt(first, 0, shape)
        if not jax.tree.leaves(adapter.params):
            raise UserError(f"{where}: the module has no parameters to train")
        if adapter.passes is not None:
            outputs = jax.ShapeDtypeStruct((BATCH, *adapter.passes.output_shape), np.float32)
            return shape, adapter, adapter.flops, outputs
        call = jax.make_jaxpr(partial(adapter.call, adapter.params, adapter.buffers, key=None), return_shape=True)
        with fixed_formulas():  # they count a convolution's own operations, not those of a faster form
            jaxpr, outputs = _tried(where, shape, first, lambda: call(shape.example()))
        if adapter.library is None and "random_bits" in str(jaxpr):
            adapter.notices = (_drawing_in_evaluation(where),)
        return shape, adapter, count_flops(jaxpr) / BATCH, outputs

    first = make(0)
    shape, adapter, flops, outputs = _with_floats_or_integers(traced, shape)
    width, arrangement = _fit(where, outputs, shape, is_built)
    name = getattr(factory, "__name__", type(factory).__name__)
    common = (name, shape.input_shape, width, 1, "float32")
    model = ModuleModel(
        *common,
        adapter=adapter,
        initialise=lambda seed: adapt(make(seed), seed, shape).params,
        is_text=shape.is_text,
        flops=max(1.0, flops),
        buffers=adapter.buffers,
        reads_integers=shape.is_integer,
        answers_each_token=shape.is_text and outputs.ndim > 2,
        arrangement=arrangement,
        positions=math.prod(shape.use.target_shape) if shape.use.has_classes else 1,
    )
    if framework_of(first) == TORCH:
        from simdfl.learning.modules.pytorch.holding import trained_arrays

        return replace(model, initialise=lambda seed: trained_arrays(make(seed)), builds_portably=not is_built)
    if is_built and framework_of(factory) != LINEN:
        return model
    return replace(model, make_buffers=lambda: adapt(make(0), 0, shape).buffers)


def _drawing_in_evaluation(where: str) -> Notice:
    return Notice(
        f"{where}: the module draws random numbers in evaluation too, as dropout does, so the reported metrics "
        "are those of one fixed draw; unless that is meant, switch it by an argument train or deterministic.",
        "random_in_evaluation",
        where,
    )


def _with_floats_or_integers[T](use: Callable[[Shape], T], shape: Shape) -> T:
    """Return what a module gives for real numbers, or for integers if it takes only these, as embeddings do."""
    try:
        return use(shape)
    except UserError as error:
        if shape.is_text or isinstance(error, Refusal):
            raise
        try:
            return use(replace(shape, is_integer=True))
        except Refusal:
            raise
        except UserError:
            if ASKS_FOR_INTEGERS.search(str(error.__cause__)):
                raise
            raise error from error.__cause__


def construct(where: str, factory: Any, params: Mapping[str, Any], shape: Shape, seed: int) -> Any:
    """Return what a class or function builds from a seed, given those of the data's sizes that it names."""
    named = parameters_of(factory).keys() - params.keys()
    offered: dict[str, Any] = {"input_shape": shape.input_shape, "key": _key(seed)}
    if shape.use.has_classes or not shape.use.target_shape:  # else no number says which axis they would be
        offered |= dict.fromkeys(("n_classes", "num_classes"), shape.n_classes)
    required = [name for name, one in parameters_of(factory).items() if one.default is one.empty]
    if framework_of(factory) == LINEN:  # each call sets these fields anew
        offered |= {name: MODE_FLAGS[name] for name in required if name in MODE_FLAGS}
    if "rngs" in named:
        from flax import nnx

        offered["rngs"] = nnx.Rngs(_key(seed))
    if inspect.isfunction(factory) and inspect.getfullargspec(factory).varkw:  # as torchvision's functions
        further = {key: params[key] for key in params if key not in parameters_of(factory)}
        factory, params = partial(factory, **further), {key: params[key] for key in params if key not in further}

    def call() -> Any:
        with jax.threefry_partitionable(True):
            return bind(
                f"{where}.params", factory, params, {key: offered[key] for key in offered if key in named}
            )

    is_of_jax = framework_of(factory) in (NNX, LINEN, EQUINOX) or not {"rngs", "key"}.isdisjoint(required)
    if is_of_jax or TORCH not in sys.modules:
        made = call()
        if framework_of(made) != TORCH:  # else the function has imported torch by itself
            return made
    from simdfl.learning.modules.pytorch.building import build

    return build(where, call, seed, shape.example())


def _key(seed: int) -> jax.Array:
    return jax.random.key(seed, impl="threefry2x32")


def _adapt(where: str, module: Any, shape: Shape, seed: int) -> Adapter:
    framework = None if isinstance(module, type) else framework_of(module)
    adapting = shape.use.adapting
    if framework == NNX:
        from simdfl.learning.modules.flax_nnx import NnxAdapter

        return NnxAdapter(module, adapting)
    if framework == LINEN:
        from simdfl.learning.modules.flax_linen import LinenAdapter

        return LinenAdapter(module, jax.device_put(shape.example()), _key(seed), adapting)
    if framework == EQUINOX:
        from simdfl.learning.modules.equinox_module import EquinoxAdapter

        return EquinoxAdapter(module, adapting)
    if framework == TORCH:
        from simdfl.learning.modules.pytorch.choosing import choose_adapter

        return choose_adapter(
            where, module, shape.varied_example(), shape.real_example(), shape.use.way, adapting
        )
    kinds = "a Flax, Equinox or PyTorch module"
    raise UserError(f"{where}.name: returned a {type(module).__name__}; it must be {kinds}")


def _tried(where: str, shape: Shape, module: Any, work: Callable[[], Any]) -> Any:
    if framework_of(module) == TORCH:  # its adapter reports a failure of torch's own forward pass
        return blaming_user(f"{where}: the module cannot be copied or translated to JAX", work)
    return blaming_user(f"{where}: the module fails on samples of shape {shape.input_shape}", work)


def _fit(where: str, outputs: Any, shape: Shape, is_built: bool) -> tuple[int, Arrangement]:
    """Return the width of a module's outputs, and how they line up with the targets."""
    got, use = getattr(outputs, "shape", ()), shape.use
    if not use.target_shape or got[:1] != (BATCH,):
        return _width(where, outputs, shape, is_built), Arrangement()
    n_classes = shape.n_classes if use.has_classes else None
    return shape.n_classes, arrangement_for(where, got[1:], use.target_shape, n_classes)


def _width(where: str, outputs: Any, shape: Shape, is_built: bool) -> int:
    """Return how many outputs a module has for a sample, or for a token; a language model may have spare ones."""
    got = getattr(outputs, "shape", None)
    is_one_row = got is not None and len(got) == 2 and got[0] == BATCH
    leading = (BATCH, *shape.input_shape) if shape.is_text and not is_one_row else (BATCH,)
    if got == (*leading, shape.n_classes) or (got == leading and shape.n_classes == 1):
        return shape.n_classes
    if shape.is_text and got is not None and got[:-1] == leading and got[-1] > shape.n_classes:
        return int(got[-1])
    returned = f"a {type(outputs).__name__}" if got is None else f"shape {got}"
    raise UserError(
        f"{where}: for a batch of {BATCH} the module returns {returned}; the data ask for one array of shape "
        f"{(*leading, shape.n_classes)}; {_cure_for_width(got, leading, shape.n_classes, is_built)}"
    )


def _cure_for_width(got: tuple[int, ...] | None, leading: tuple[int, ...], wanted: int, is_built: bool) -> str:
    if wanted == 2 and got in (leading, (*leading, 1)):
        return "give it two outputs, one for each class, or train a single logit with learning.loss: multi_label"
    if got is None or leading not in (got, got[:-1]):
        return "return the logits alone, in that shape"
    head = f"give it a last layer of width {wanted}"
    return head if is_built else f"set params: {{num_classes: {wanted}}} if it takes that argument, or {head}"
