"""The citation and the changelog name the version that they belong to."""

from __future__ import annotations

import tomllib
from pathlib import Path

import yaml

import simdfl

ROOT = Path(__file__).parents[2]


def test_the_citation_is_of_this_version() -> None:
    citation = yaml.safe_load((ROOT / "CITATION.cff").read_text(encoding="utf-8"))
    version = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"]
    assert f'__version__ = "{version}"\n' in (ROOT / "simdfl/__init__.py").read_text(encoding="utf-8")
    assert citation["version"] == version
    assert citation["license"] == "Apache-2.0"


def test_this_release_is_in_the_changelog_and_every_upgrade_opens_with_what_to_do() -> None:
    _, *upgrades, _first = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").split("\n## ")
    assert simdfl.__version__ in [section.split()[0] for section in upgrades]
    assert {section.splitlines()[2] for section in upgrades} == {"### What to do"}
