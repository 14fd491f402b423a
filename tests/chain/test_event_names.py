"""Events are dispatched by name, and one without a handler is ignored, so a misspelt handler would be silent."""

import ast
from pathlib import Path

import pytest

import contracts_model
from simdfl.chain.block import WAKING_EVENTS
from simdfl.chain.history import ChainHistory
from simdfl.results.replay.chronicle import Chronicle


@pytest.fixture(scope="module")
def logged() -> dict[str, set[str]]:
    """Return the events that the contracts of ``verified`` log, with the fields that each always has."""
    events: dict[str, set[str]] = {}
    for path in Path(contracts_model.__file__).parent.rglob("*.py"):
        if path.stem == "committee":
            continue
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            match node:
                case ast.Call(func=ast.Attribute(attr="log"), args=[_, ast.Constant(value=str(name))]):
                    fields = {str(keyword.arg) for keyword in node.keywords}
                    events[name] = events.get(name, fields) & fields
    return events


@pytest.mark.parametrize("reader", [ChainHistory, Chronicle])
def test_every_handler_belongs_to_an_event_of_the_contracts(reader: type, logged: dict[str, set[str]]) -> None:
    handled = {name.removeprefix("_on_") for name in dir(reader) if name.startswith("_on_")}
    assert handled
    assert handled - {name.lower() for name in logged} == set()


def test_peers_wait_only_for_events_and_fields_that_are_logged(logged: dict[str, set[str]]) -> None:
    for name, fields in WAKING_EVENTS.items():
        assert set(filter(None, fields)) <= logged[name], name
