"""Outside the registry and a protocol's own code, nothing branches on a protocol's name: it asks the traits.

To name a protocol in order to run it, or in a message, is no branch.
"""

import ast
import re
from pathlib import Path

import pytest

from simdfl.plugins.protocols import SHIPPED

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("simdfl", "topologies", "adversaries", "contracts_model")
MAY_NAME = ("simdfl/plugins/protocols.py",)
GROUPS = {"PROTOCOLS"}
NAME_OF_PROTOCOL = re.compile(r"""(protocol\.name|\[['"]protocol['"]\]|\.protocol)$""")
IN_SCRIPT = re.compile(
    r"""\bprotocol(\.(includes|startsWith|endsWith)\(| *[!=]==? *["'`])"""
    rf"""|([!=]==? *|case )["'`]({"|".join(SHIPPED)})["'`]"""
)


def is_name(node):
    return isinstance(node, ast.Constant) and node.value in SHIPPED


def is_names(node):
    if isinstance(node, ast.Tuple | ast.List | ast.Set):
        return bool(node.elts) and all(map(is_name, node.elts))
    return isinstance(node, ast.Dict) and bool(node.keys) and all(map(is_name, node.keys))


def is_branch(node):
    if isinstance(node, ast.Compare):
        sides = [node.left, *node.comparators]
        if any(is_name(side) or getattr(side, "id", "") in GROUPS for side in sides):
            return True
        has_text = any(isinstance(side, ast.Constant) and isinstance(side.value, str) for side in sides)
        return has_text and any(NAME_OF_PROTOCOL.search(ast.unparse(side)) for side in sides)
    if isinstance(node, ast.Attribute) and node.attr in ("startswith", "endswith"):
        return bool(NAME_OF_PROTOCOL.search(ast.unparse(node.value)))
    return is_names(node) or (isinstance(node, ast.MatchValue) and is_name(node.value))


def branches(source):
    if not re.search("|".join([*SHIPPED, "protocol", "PROTOCOLS"]), source):
        return []
    return sorted({node.lineno for node in ast.walk(ast.parse(source)) if is_branch(node)})


def files(suffix):
    paths = (path for package in PACKAGES for path in (ROOT / package).rglob(f"*{suffix}"))
    return {path.relative_to(ROOT).as_posix(): path.read_text("utf-8") for path in paths}


def test_no_module_branches_on_the_name_of_a_protocol():
    sources = {name: source for name, source in files(".py").items() if name not in MAY_NAME}
    assert [f"{name}:{line}" for name, source in sources.items() for line in branches(source)] == []


def test_no_script_of_a_page_does():
    scripts = files(".js")
    assert scripts
    assert [name for name, source in scripts.items() if IN_SCRIPT.search(source)] == []


@pytest.mark.parametrize(
    "source",
    [
        'name == "btard"',
        'name not in ("verified", "btard")',
        'DIRECT = ["all_reduce"]',
        'RATES = {"verified": 250.0}',
        '"gossip" in scenario.protocol.name',
        'about["protocol"].endswith("sgd")',
        "name in PROTOCOLS",
        'match name:\n case "async_gossip": pass',
    ],
)
def test_branches_are_seen(source):
    assert branches(source)


def test_branches_in_scripts_are_seen():
    assert IN_SCRIPT.search('run.protocol.includes("gossip")')
    assert IN_SCRIPT.search('kind === "parameter_server"')


def test_choosing_a_protocol_is_no_branch():
    assert not branches('tree = {"protocol": {"name": "all_reduce" if plain else "verified"}}')
