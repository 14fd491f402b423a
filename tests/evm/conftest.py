"""Without the extra `evm`, this folder is reported as skipped, and nothing in it is imported."""

from importlib.util import find_spec

import pytest


def pytest_collect_file():
    if not all(map(find_spec, ("ethereum", "pyrevm"))):
        pytest.skip("tests/evm needs the extra evm, which has wheels for Python 3.11 and 3.12")
