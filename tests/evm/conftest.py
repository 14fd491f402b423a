"""Without Ethereum's execution specifications, this folder is reported as skipped."""

from importlib.util import find_spec

import pytest


def pytest_collect_file():
    if not find_spec("ethereum"):
        pytest.skip("tests/evm needs Ethereum's execution specifications, which make test installs")
