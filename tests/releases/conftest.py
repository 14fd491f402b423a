import shutil
from pathlib import Path

import pytest

collect_ignore_glob = ["*/program.py"]


@pytest.fixture
def stored(tmp_path, monkeypatch):
    """Return a function that makes a copy of a release's folder the working folder."""

    def enter(release):
        monkeypatch.chdir(shutil.copytree(Path(__file__).parent / release, tmp_path / release))
        return Path()

    return enter
