"""The list of notice codes has every code that the source gives to a notice, and no other."""

import ast
from functools import cache

from simdfl import notices
from simdfl.notice_codes import FACTS, MEANINGS, WARNINGS
from simdfl.plugins.own_code import PACKAGES
from tests.support.tiers import TESTS

ROOT = TESTS.parent
PASS_CODES_ON = {"simdfl/notices.py", "simdfl/protocols/node/actor.py"}
"""Modules that make notices with the codes of others."""


def code_arguments(text):
    """Yield the expression that each call of ``notify`` or ``Notice`` gives as its code."""
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in ("notify", "Notice"):
            yield from node.args[1:2]
            yield from (keyword.value for keyword in node.keywords if keyword.arg == "code")


def values_of(expression):
    """Return the codes that an expression can have, with None for one that only a run would show."""
    match expression:
        case ast.Constant(value=code):
            return {code}
        case ast.Name(id=name) if name.isupper():
            return {getattr(notices, name, None)}
        case ast.IfExp(body=one, orelse=other):
            return values_of(one) | values_of(other)
    return {None}


@cache
def codes_by_module():
    found = {}
    for package in PACKAGES:
        for file in (ROOT / package).rglob("*.py"):
            text = file.read_text("utf-8")
            if "notify(" in text or "Notice(" in text:
                found[file.relative_to(ROOT).as_posix()] = set().union(*map(values_of, code_arguments(text)))
    return found


def test_the_list_has_exactly_the_codes_of_the_source():
    given = {notices.OTHER}.union(*codes_by_module().values()) - {None}
    assert given - MEANINGS.keys() == set(), "explain these in simdfl/notice_codes.py"
    assert MEANINGS.keys() - given == set(), "no notice has these any more"


def test_no_code_is_hidden_in_a_variable():
    hiding = {module for module, codes in codes_by_module().items() if None in codes}
    assert hiding == PASS_CODES_ON


def test_no_code_is_explained_twice():
    assert sum(map(len, [WARNINGS, *FACTS.values()])) == len(MEANINGS)
