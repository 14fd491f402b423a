"""Keeps a pass apart from torch's global state, so that its bits depend on no other thread and on no core."""

import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from typing import Any, Self

import torch
from torch.utils._python_dispatch import TorchDispatchMode, _pop_mode, _push_mode

_IN_USE = threading.RLock()


class _Uncompiled:
    """Switches ``torch.compile`` off while any thread is inside: it would trace simdfl's own modes too."""

    def __init__(self) -> None:
        self._lock, self._inside, self._stance = threading.Lock(), 0, ExitStack()

    def __enter__(self) -> None:
        with self._lock:
            if not self._inside and "torch._dynamo" in sys.modules:  # else nothing has been compiled
                self._stance.enter_context(torch.compiler.set_stance("force_eager"))
            self._inside += 1

    def __exit__(self, *_: Any) -> None:
        with self._lock:
            self._inside -= 1
            if not self._inside:
                self._stance.close()


_UNCOMPILED = _Uncompiled()


@contextmanager
def using_torch() -> Iterator[None]:
    """Give one thread torch's global state, with gradients on and in float32; the user's state returns after."""
    with (
        _IN_USE,
        torch.inference_mode(False),
        torch.enable_grad(),
        torch.random.fork_rng(devices=[]),
        _UNCOMPILED,
    ):
        users_type = torch.get_default_dtype()
        torch.set_default_dtype(torch.float32)
        try:
            yield
        finally:
            torch.set_default_dtype(users_type)


@contextmanager
def on_one_core() -> Iterator[None]:
    """Let this thread compute alone and in float32; several threads would add in another order.

    Only the main thread gets its number of threads back, as each change rebuilds a pool that all threads share.
    """
    users_threads = torch.get_num_threads()
    if users_threads != 1:
        torch.set_num_threads(1)
    try:
        with torch.inference_mode(False), torch.autocast("cpu", enabled=False), _UNCOMPILED:
            yield
    finally:
        if users_threads != 1 and threading.current_thread() is threading.main_thread():
            torch.set_num_threads(users_threads)


@cache
def is_random(operator: Any) -> bool:
    """Return whether an operator draws random numbers. Fused attention is tagged so, but has no dropout here."""
    return torch.Tag.nondeterministic_seeded in operator.tags and "attention" not in operator.__name__


class Intercepting(TorchDispatchMode):
    """A mode that several threads may enter at once: unlike torch's own, it sets no global flags."""

    @classmethod
    def _should_skip_dynamo(cls) -> bool:
        """Spare every operator a wrapper, and the process the import of torch's compiler."""
        return False

    def __enter__(self) -> Self:
        _push_mode(self)
        return self

    def __exit__(self, *_: Any) -> None:
        _pop_mode()


class OwnStream(Intercepting):
    """Gives a pass the random numbers that follow ``torch.manual_seed(seed)``.

    Torch has one generator for all threads, which is lent to this pass for each draw. With a `seed` of None, the
    caller has seeded it and keeps other threads away.
    """

    def __init__(self, seed: int | None) -> None:
        super().__init__()
        self._seed = seed
        self._state: torch.Tensor | None = None

    def __torch_dispatch__(self, operator: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        if self._seed is None or not is_random(operator):
            return operator(*arguments, **options or {})
        generator = torch.default_generator
        with _IN_USE:
            users_state = generator.get_state()
            if self._state is None:
                generator.manual_seed(self._seed)
            else:
                generator.set_state(self._state)
            try:
                return operator(*arguments, **options or {})
            finally:
                self._state = generator.get_state()
                generator.set_state(users_state)


@contextmanager
def seeded(seed: int, is_exclusive: bool) -> Iterator[OwnStream]:
    """Yield the mode for a forward pass. An exclusive one has torch to itself until its backward pass is over."""
    with _IN_USE:  # without the lock, this could be the type that another pass has set for itself
        is_float32 = torch.get_default_dtype() == torch.float32
    if is_float32 and not is_exclusive:
        yield OwnStream(seed)
        return
    with using_torch():
        torch.default_generator.manual_seed(seed)
        yield OwnStream(None)
