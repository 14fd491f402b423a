"""The entry points of ``loop``, compiled by numba at their first call. Importing this module imports numba."""

from pathlib import Path

from simdfl.network.bulk import agenda, connection, fairness, flows, loop
from simdfl.network.compiled.code import Called, entry_point, forget_old_code, make_callable

forget_old_code(Path(__file__).parent)
make_callable(agenda, connection, fairness, flows, loop, allocating=fairness.WITH_LISTS)
submit = Called(entry_point(loop.submit))
advance = Called(entry_point(loop.advance))
