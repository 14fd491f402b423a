"""constraints.txt pins what pyproject.toml asks for, on each supported Python, and nothing else is in it."""

import tomllib

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.support.tiers import TESTS

PROJECT = tomllib.loads((TESTS.parent / "pyproject.toml").read_text())["project"]
PINS = [line for line in (TESTS.parent / "constraints.txt").read_text().splitlines() if not line.startswith("#")]
PYTHONS = [line.split()[-1] for line in PROJECT["classifiers"] if "Python :: 3." in line]


def required(lines, python):
    environment = {"python_version": python, "python_full_version": f"{python}.9"}
    for requirement in map(Requirement, lines):
        if requirement.name == "simdfl":
            for extra in requirement.extras:
                yield from required(PROJECT["optional-dependencies"][extra], python)
        elif requirement.marker is None or requirement.marker.evaluate(environment):
            yield canonicalize_name(requirement.name), requirement.specifier


@pytest.mark.parametrize("python", PYTHONS)
def test_every_requirement_has_a_pin_within_its_bounds(python):
    pinned = {name: str(pin).removeprefix("==") for name, pin in required(PINS, python)}
    for name, bounds in required([*PROJECT["dependencies"], "simdfl[dev,docs,evm]"], python):
        assert bounds.contains(pinned.get(name, "0!0"), prereleases=True), f"{name}: run make constraints"
        assert name in pinned


def test_the_makefiles_python_is_the_least_that_the_package_requires():
    version = (TESTS.parent / ".python-version").read_text().strip()
    assert (PROJECT["requires-python"], PYTHONS[0]) == (f">={version}", version)


def test_no_registry_is_named():
    assert "://" not in (TESTS.parent / "constraints.txt").read_text()


@pytest.mark.parametrize(
    ("extra", "name", "broken"),
    [("cuda", "numba", "0.63.0b1"), *((extra, "flax", "0.12.12") for extra in ("flax", "dev", "docs"))],
)
def test_releases_that_are_known_to_be_broken_are_excluded(extra, name, broken):
    wanted = required([*PROJECT["dependencies"], f"simdfl[{extra}]"], PYTHONS[0])
    assert not all(bounds.contains(broken, prereleases=True) for library, bounds in wanted if library == name)
