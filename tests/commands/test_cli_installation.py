"""What an installation of the working tree does, as `make demo` makes it."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

ROOT = Path(__file__).parents[2]
BUILD = "import sys; from setuptools import build_meta; build_meta.build_editable(sys.argv.pop())"
START = "import site, sys; site.addsitedir(sys.argv[1]); print([place for place in sys.path if place[0] != '/'])"


def test_python_looks_for_no_modules_in_the_working_folder(tmp_path: Path) -> None:
    """An installed package must add no relative folder to the import path: an untrusted party could plant one of
    that name in the folder of a run.
    """
    tree, installed = tmp_path / "tree", tmp_path / "installed"
    tree.mkdir()
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, tree)
    settings = tomllib.loads((tree / "pyproject.toml").read_text(encoding="utf-8"))["tool"]["setuptools"]
    for name in settings["packages"]["find"]["include"]:
        package = name.rstrip("*")
        shutil.copytree(ROOT / package, tree / package, ignore=shutil.ignore_patterns("__pycache__"))
    installed.mkdir()
    subprocess.run([sys.executable, "-c", BUILD, installed], cwd=tree, capture_output=True, check=True)
    with zipfile.ZipFile(next(installed.glob("*.whl"))) as wheel:
        wheel.extractall(installed)
    command = [sys.executable, "-I", "-S", "-c", START, installed]
    assert subprocess.run(command, capture_output=True, text=True, check=True).stdout == "[]\n"
