import sys

import pytest

from simdfl.plugins import own_code


@pytest.fixture(autouse=True)
def _own_sources(monkeypatch):
    """Keep the modules and artifacts of one test out of the sources of other tests' results."""
    monkeypatch.setattr(own_code, "_loaded", {})
    monkeypatch.setattr(own_code, "_named", {})
    monkeypatch.setattr(own_code, "_others", {*own_code._others, *sys.modules})
    yield
    own_code.forget_named()
