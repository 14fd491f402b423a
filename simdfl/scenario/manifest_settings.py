"""What a job declares of its scenario: every setting in full, so that no reader depends on a default."""

import json
from functools import cache
from typing import Any

from pydantic import ValidationError, create_model

from simdfl.crypto.hashing import digest_of_pieces
from simdfl.scenario.contract_terms import name_manifest
from simdfl.scenario.job_settings import JobSettings
from simdfl.scenario.marks import UNDECLARED, by_section, marked
from simdfl.scenario.schema import Scenario

FORMAT = "simdfl.manifest.v3"
"""A reader demands every declared key, so :mod:`simdfl.formats.manifests` must add a new one to stored runs."""
DRAWS_LABEL = "simdfl/draws"
"""Hashed into the name of a job's draws; another text would change every draw."""
_UNDECLARED = by_section(marked(Scenario, UNDECLARED))
OUTSIDE = set(_UNDECLARED[""])
"""The sections that a job does not declare: adversaries, faults, churn, the network, and where results go."""
WITHOUT_EFFECT = {section: set(names) for section, names in _UNDECLARED.items() if section}
"""Nor, by section, what only other protocols use, or the simulation: a manifest's reader would believe it."""


def _excluded() -> dict[str, Any]:
    """Return the undeclared keys as the tree that pydantic's ``exclude`` takes."""
    tree: dict[str, Any] = {}
    for section, names in WITHOUT_EFFECT.items():
        branch = tree
        for part in section.split("."):
            branch = branch.setdefault(part, {})
        branch.update(dict.fromkeys(names, True))
    return tree | dict.fromkeys(OUTSIDE, True)


def declare(scenario: JobSettings) -> dict[str, Any]:
    """Return all declared settings of a scenario, as JSON values."""
    return scenario.model_dump(mode="json", exclude=_excluded())


def name_draws(scenario: Scenario, dataset_root: bytes, first_weights: memoryview) -> bytes:
    """Return the digest that seeds a job's draws: of its seed, its data and its first weights.

    No other setting enters it, so a job keeps its validators and batches when a key or a default changes.
    With ``beacon.paired`` it is one value for all jobs, so that those with other data or models draw alike too.
    """
    if scenario.beacon.paired:
        return name_manifest({})
    return digest_of_pieces(DRAWS_LABEL, [str(scenario.seed).encode()], [dataset_root], [first_weights])


def complete(declared: Any) -> JobSettings:
    """Return declared settings as an object whose sections and keys are a scenario's.

    Raises
    ------
    ValueError
        If they are not what :func:`declare` can have written.
    """
    try:
        settings = _settings().model_validate_json(json.dumps(declared))
    except ValidationError as error:
        where = ".".join(map(str, error.errors()[0]["loc"]))
        raise ValueError(f"its configuration has an impossible {where or 'form'}") from None
    if declare(settings) != declared:
        raise ValueError("its configuration lacks settings, or has some without an effect")
    return settings


@cache
def _settings() -> type[JobSettings]:
    """Return the declared part of a scenario as a model, without the checks that need the other parts."""
    fields: dict[str, Any] = {
        name: (field.annotation, field) for name, field in Scenario.model_fields.items() if name not in OUTSIDE
    }
    return create_model("DeclaredSettings", __base__=JobSettings, **fields)


def learning_rate(settings: JobSettings) -> dict[str, Any]:
    """Return the schedule as :func:`~simdfl.learning.optimisation.optimisers.make_optimiser` takes it.

    A cosine ends with the run unless told otherwise.
    """
    optimiser = settings.learning.optimiser
    return dict(optimiser.schedule.completed(optimiser.learning_rate, settings.protocol.steps))
