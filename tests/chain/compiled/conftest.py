import pytest

from simdfl.plugins import own_code


@pytest.fixture(autouse=True)
def _own_sources(monkeypatch):
    """Keep the artifacts of one test out of the sources of later tests' results."""
    monkeypatch.setattr(own_code, "_loaded", {})
    monkeypatch.setattr(own_code, "_named", {})
    yield
    own_code.forget_named()
