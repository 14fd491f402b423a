"""A setting flows one way: parsing, resolve, validation. No stage calls an earlier one, or knows a later one."""

import pytest
from test_layers import ROOT, read_imports, written

SCHEMA = ("sections", "schema", "fields", "applicability", "verification", "privacy_checks", "keys", "catalogue")
DECLARATIONS = (*SCHEMA, "editor_schema", "contract_terms", "job_settings", "marks", "conflicts")
"""What says which keys there are; it belongs to no stage."""
TREE = ("parsing.locate", "parsing.yaml_text", "parsing.torch_objects")
"""The type that passes between the stages, and how to read its values; none of these changes a tree."""
MAY_IMPORT = {
    **dict.fromkeys(DECLARATIONS, DECLARATIONS),
    "parsing": ("parsing", *DECLARATIONS),
    "resolve": ("resolve", *TREE, *DECLARATIONS),
    "validation": ("validation", *TREE, *DECLARATIONS),
}
READERS = (
    "simdfl.data.readers",
    "simdfl.data.tabular",
    "simdfl.data.loaders",
    "simdfl.learning",
    "simdfl.network",
    "topologies",
)
"""What opens a user's data or graphs."""


def is_in(module, packages):
    return any(f"{module}.".startswith(f"{package}.") for package in packages)


def against_the_flow(imports):
    wrong = []
    for name, targets in imports.items():
        part = name.removeprefix("simdfl.scenario.").partition(".")[0]
        if not name.startswith("simdfl.scenario.") or part not in MAY_IMPORT:
            continue
        allowed = [f"simdfl.scenario.{other}" for other in MAY_IMPORT[part]]
        for target in targets:
            is_misdirected = is_in(target, ["simdfl.scenario"]) and not is_in(target, allowed)
            if is_misdirected or (is_in(target, READERS) and part != "resolve"):
                wrong.append(f"{name} imports {target}")
    return sorted(wrong)


def test_settings_flow_in_one_direction():
    assert against_the_flow(read_imports(ROOT)) == []


@pytest.mark.parametrize(
    ("module", "target"),
    [
        ("validation/hints", "simdfl.scenario.load"),
        ("validation/hints", "simdfl.scenario.resolve.files"),
        ("resolve/defaults", "simdfl.scenario.parsing.overrides"),
        ("parsing/normalise", "simdfl.scenario.validation.refusal"),
        ("sections/learning", "simdfl.scenario.parsing.locate"),
        ("parsing/normalise", "topologies.files"),
    ],
)
def test_an_import_against_it_is_seen(module, target, tmp_path):
    imports = written(tmp_path, {f"simdfl/scenario/{module}.py": f"def late():\n    import {target}\n"})
    assert len(against_the_flow(imports)) == 1
