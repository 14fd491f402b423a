import pytest


@pytest.fixture(autouse=True)
def _own_sources(own_sources):
    """These tests load artifacts and modules of their own."""
