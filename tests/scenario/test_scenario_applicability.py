"""The marks on the fields of a scenario are read, and none that a key needs is missing."""

from __future__ import annotations

import inspect
import re
from typing import Annotated, get_args, get_origin

import pytest

from simdfl.plugins.protocols import SHIPPED
from simdfl.scenario import JobSettings, Scenario
from simdfl.scenario.applicability import uses
from simdfl.scenario.catalogue import KINDS_AT
from simdfl.scenario.contract_terms import USUAL_WITH_SUM_S
from simdfl.scenario.fields import Registered, Section
from simdfl.scenario.inert_keys import inert_keys
from simdfl.scenario.manifest_settings import complete, declare
from simdfl.scenario.marks import DEADLINE, LIVE, UNDECLARED, Mark, fields_by_key, is_within, marked
from simdfl.scenario.resolve.files import FILE_KEYS
from simdfl.scenario.sections import Contracts

FIELDS = fields_by_key(Scenario)


class Inner(Section):
    plain: int = 0
    size: Annotated[int | None, LIVE] = None


class Outer(Section):
    always: Annotated[Inner, UNDECLARED] = Inner()
    optional: Inner | None = None


def test_marks_are_found_in_sections_and_in_optional_ones():
    assert marked(Outer, LIVE) == ["always.size", "optional.size"]
    assert marked(Outer, UNDECLARED) == ["always"]


def test_a_manifest_declares_no_key_that_its_protocol_ignores():
    ignored = [key for key in FIELDS if not uses(SHIPPED["verified"], key)]
    assert not [key for key in ignored if not is_within(key, marked(Scenario, UNDECLARED))], "mark it UNDECLARED"


def test_an_undeclared_key_is_left_out_at_any_depth():
    learning = {"nominal_parameters": 5, "privacy": {"data": "private", "leakage": {"step": 1}}}
    scenario = Scenario(name="x", peers={"count": 8}, learning=learning)
    declared = declare(scenario)
    assert declared["learning"]["privacy"] == {"data": "private", "dp": None}
    assert "nominal_parameters" not in declared["learning"]
    assert "peers" not in declared


def test_a_key_that_takes_a_name_says_of_which_kind():
    check = get_args(Registered)[-1]
    named = {key for key, field in FIELDS.items() if check in [*field.metadata, *parts_of(field.annotation)]}
    assert "topology.name" in named
    assert not named - KINDS_AT.keys() - FILE_KEYS, "add it to KINDS_AT, or to FILE_KEYS"


def parts_of(annotation):
    """Yield all that is nested in a type."""
    for part in get_args(annotation):
        yield part
        yield from parts_of(part)


def test_no_mark_stands_inside_a_union_or_a_list_where_nothing_reads_it():
    for key, field in FIELDS.items():
        parts = list(parts_of(field.annotation))
        if get_origin(field.annotation) in (list, tuple):
            parts += [mark for inner in getattr(parts[0], "model_fields", {}).values() for mark in inner.metadata]
        assert not [part for part in parts if isinstance(part, Mark)], key


@pytest.mark.parametrize(("protocol", "reason"), [("parameter_server", "server"), ("all_reduce", "latency_ms")])
def test_the_first_condition_that_holds_is_the_reason(protocol, reason):
    network = {"latency_kind": "one_way", "latency_ms": 5, "server": {"access_latency_ms": 50}}
    scenario = Scenario(name="x", protocol={"name": protocol}, network=network)
    assert reason in dict(inert_keys(scenario))["network.latency_kind"]


def test_a_key_is_read_as_its_section_is_unless_it_has_a_mark_of_its_own():
    keys = ("contracts.pause_s", "contracts.reveal_s", "chain.demand.load", "protocol.rule.params.f", "seed")
    assert [uses(SHIPPED["all_reduce"], key) for key in keys] == [False, True, False, True, True]


def test_the_deadlines_are_those_that_the_contracts_get():
    assert set(marked(Contracts, DEADLINE)) == USUAL_WITH_SUM_S.keys()


def test_job_settings_announce_the_sections_that_a_manifest_declares():
    declared = declare(Scenario(name="x"))
    announced = re.findall(r"(?m)^        (\w+): \w+ = ", inspect.getsource(JobSettings))
    assert announced == list(declared)
    assert isinstance(complete(declared), JobSettings)
