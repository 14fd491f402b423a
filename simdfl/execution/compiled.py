"""Bounds the memory that compiled programs take in a process that does many jobs.

JAX keeps every program that it has compiled, a few megabytes each. A sweep over learning rates, model sizes or
batch sizes compiles new ones for each point and never uses them again.
"""

import gc
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

MOST_PROGRAMS = 32
"""Programs that a process may gather beyond those of its first job; then all are dropped."""
MOST_IN_USERS_PROCESS = 500
"""The same where the user's own programs are dropped with them. Each program takes dozens of memory mappings,
and a process that reaches Linux's limit of 65,530 crashes: after about 400 runs of varied models."""
COMPILED = "/jax/core/compile/backend_compile_duration"
"""JAX's event for a program that was compiled, or loaded from the cache on disk."""


class _Programs:
    """Counts the programs that JAX holds."""

    def __init__(self) -> None:
        import jax.monitoring

        self.count = 0
        self.of_first_job: int | None = None
        jax.monitoring.register_event_duration_secs_listener(self._note)

    def _note(self, event: str, duration_secs: float, **details: Any) -> None:
        self.count += event == COMPILED

    def trim(self, most: int) -> None:
        """Drop all programs if too many have gathered; those that are still needed are compiled again."""
        if self.of_first_job is None:
            self.of_first_job = self.count
        elif self.count > self.of_first_job + most:
            import jax

            jax.clear_caches()
            gc.collect()
            self.count, self.of_first_job = 0, None


_programs = cache(_Programs)


@contextmanager
def bounded_programs(most: int | None = None) -> Iterator[None]:
    """Do one job, and afterwards drop the compiled programs if over `most`, or `MOST_PROGRAMS`, are new."""
    programs = _programs()
    yield
    programs.trim(MOST_PROGRAMS if most is None else most)
