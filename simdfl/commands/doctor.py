"""``simdfl doctor``: what this machine offers, and whether its device computes as verification needs it."""

import os
import platform
from collections.abc import Callable, Iterator
from importlib.metadata import version

import jax
import numpy as np
import psutil

from simdfl import __version__
from simdfl.chain.compiled.contract import INSTALL, has_evm
from simdfl.data.dataset import Dataset
from simdfl.errors import UserError, on_one_line
from simdfl.learning.engine import backend
from simdfl.learning.engine.gradients import GradientEngine, shake
from simdfl.learning.models import make_model
from simdfl.learning.portable import known_results
from simdfl.learning.portable.form import VARIABLE, default_form
from simdfl.learning.sampling import batch_seed
from simdfl.rng import Rng
from simdfl.support import accelerators
from simdfl.support.folders import cache_folder
from simdfl.support.machine import CORES, available_cores, usable_cores, using_cores

MODELS = {"mlp": (8, 8, 1), "cnn": (8, 8, 1), "transformer": (16,)}
"""With their inputs. Between them they have matrix products, convolutions and scatters, which GPUs reorder."""
N_CLASSES, BATCH_SIZE = 10, 32
FLOAT32_ERROR = 1e-5
"""Relative error of a float32 product at most; TF32 has about 3e-4, and bfloat16 2e-3."""

Finding = tuple[str, str, str]
"""What was looked at, what was found, and the cure if that is a problem."""


def examine(show: Callable[[str], None] = print) -> bool:
    """Show a line for each finding, and then the cures; return whether all is well."""
    cures: dict[str, None] = {}
    for what, found, cure in findings():
        show(on_one_line(f"{what:<25}{found}"))
        if cure:
            cures[cure] = None
    for line in [f"Problem: {cure}" for cure in cures] or ["No problem found."]:
        show(line)
    return not cures


def findings() -> Iterator[Finding]:
    """Yield what is installed and present, and then the results of tests on the device."""
    try:
        cores = usable_cores()
    except UserError as error:
        yield CORES, os.environ[CORES], f"{error}."
        cores = available_cores()
    with using_cores(cores):
        yield from _of_machine()


def _of_machine() -> Iterator[Finding]:
    libraries = ", ".join(f"{name} {version(name)}" for name in ("jax", "jaxlib", "numpy"))
    yield "simdfl", f"{__version__}, Python {platform.python_version()}, {libraries}", ""
    memory = f"{psutil.virtual_memory().available / 1e9:.1f} GB of memory available"
    yield "system", f"{platform.system()} {platform.machine()}, {usable_cores()} cores, {memory}", ""
    evm = f"py-evm {version('py-evm')}" if has_evm() else f"not installed ({INSTALL})"
    yield "compiled contracts", evm, ""
    yield "cache folder", str(cache_folder("")), ""
    gpus, chips = len(accelerators.visible_gpus(os.environ)), accelerators.tpu_chips()
    yield "accelerators", f"{gpus} NVIDIA GPUs, {chips} TPU chips", ""
    plugins = [*accelerators.plugins(), *(["libtpu"] if accelerators.has_tpu_plugin() else [])]
    yield "JAX plugins", ", ".join(plugins) or "none", ""
    for name in ("JAX_PLATFORMS", "XLA_FLAGS"):
        yield name, os.environ.get(name) or "not set", ""
    try:
        backend.start()
    except UserError as error:
        yield "device", "does not start", f"{error}."
        return
    alone = ", one process at a time" if accelerators.has_one_owner() else ""
    yield "device", backend.device_name() + alone, backend.unused_accelerator() or ""
    yield _products()
    yield _portable()
    yield from map(_repeats, MODELS)


def _products() -> Finding:
    numbers = Rng(0).stream("doctor").standard_normal((256, 256), np.float32)
    exact = numbers.astype(np.float64) @ numbers
    with backend.full_precision():
        found = np.asarray(jax.numpy.matmul(numbers, numbers))
    error = np.linalg.norm(found - exact) / np.linalg.norm(exact)
    cure = "products are less precise than float32; unset JAX_DEFAULT_MATMUL_PRECISION unless you want that."
    return "float32 products", f"relative error {error:.0e}", "" if error < FLOAT32_ERROR else cure


def _portable() -> Finding:
    try:
        form = default_form()
    except UserError as error:
        return VARIABLE, os.environ[VARIABLE], f"{error}."
    if fault := known_results.fault(form):
        return "portable arithmetic", f"misses known results ({form.value} form)", f"{fault}."
    return "portable arithmetic", f"gives the known results ({form.value} form)", ""


def _repeats(name: str) -> Finding:
    """Compute one gradient twice, and once more with a program that is compiled anew, as an auditor does."""
    what, flags = f"gradient of {name}", f"remove your own XLA_FLAGS, so that {accelerators.DETERMINISTIC} holds"
    first, second = _gradient(name), _gradient(name)
    if first != second:
        cure = f"this device does not repeat its bits, so its runs cannot be audited; {flags}, or use the CPU."
        return what, "differs between two calls", cure
    jax.clear_caches()
    if _gradient(name) != first:
        cure = f"each compilation gives other bits, so runs may fail their audit; {flags}, or use the CPU."
        return what, "differs between two compilations", cure
    return what, "repeats bit for bit, also when compiled again", ""


def _gradient(name: str) -> bytes:
    rng, shape = Rng(0).stream("doctor", name), MODELS[name]
    is_text = len(shape) == 1
    x = (rng.integers(N_CLASSES, size=(64, *shape)) if is_text else rng.random((64, *shape))).astype(np.float32)
    y = rng.integers(N_CLASSES, size=64, dtype=np.int32)
    model = make_model(name, {}, shape, N_CLASSES)
    engine = GradientEngine(model, Dataset("noise", x, y, x, y, N_CLASSES, is_text), BATCH_SIZE)
    state = engine.put(shake(model.init(rng), None, rng))
    return engine.request(state, batch_seed(b"doctor", 0, 0)).value().tobytes()
