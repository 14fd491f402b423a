"""The JSON Schema for editors: it also admits units and short forms, and offers the registered names.

Only lists of types and annotations are added, so the strict schema, from which messages are made, is got back by
taking them away.
"""

from typing import Any

from simdfl.scenario.catalogue import KINDS_AT, names_at

SHORT_KEYS = {"name": str, "profile": str, "scheme": str, "policy": str, "data": str, "count": (int, float, str)}
"""A section may be given as the value of the first of these keys that it has."""
QUANTITY = r"^\s*[-+]?[.,]?[0-9]"
"""How a number with a unit begins."""


def widened(schema: dict[str, Any]) -> dict[str, Any]:
    """Return a scenario's strict schema, changed in place, as editors should have it."""
    for key in KINDS_AT:
        *above, last = key.split(".")
        section = schema
        for part in above:
            section = _section(section["properties"][part], schema)
        section["properties"][last]["examples"] = list(names_at(key))
    for section in schema["$defs"].values():
        short = next((key for key in SHORT_KEYS if key in section.get("properties", ())), None)
        if short is not None:
            section["type"] = ["object", "string", "number"] if short == "count" else ["object", "string"]
    schema["$defs"]["DatasetConfig"]["type"].append("array")  # a file for each site
    _admit_units(schema)
    return schema


def _section(field: dict[str, Any], root: dict[str, Any]) -> dict[str, Any]:
    """Return the definition of the section that a field holds, alone, in a list or beside null."""
    choices = field.get("anyOf", [field.get("items", field)])
    reference = next(choice["$ref"] for choice in choices if "$ref" in choice)
    return root["$defs"][reference.rpartition("/")[2]]


def _admit_units(schema: Any) -> None:
    for part in schema.values() if isinstance(schema, dict) else schema if isinstance(schema, list) else ():
        _admit_units(part)
    if isinstance(schema, dict) and schema.get("type") in ("integer", "number"):
        schema |= {"type": [schema["type"], "string"], "pattern": QUANTITY}


def narrowed(part: dict[str, Any]) -> dict[str, Any]:
    """Return one object of the editors' schema as the strict one has it; for ``json.loads`` as `object_hook`."""
    if not isinstance(part.get("type"), list):
        return part
    return {key: value[0] if key == "type" else value for key, value in part.items() if value != QUANTITY}
