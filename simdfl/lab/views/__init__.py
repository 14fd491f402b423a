"""Four views of a run's inside: secret sharing, contracts, network and aggregation.

A view is one more setting (``view``), so the server queues, shares and keeps it as it does a run, and an export
carries it in the same way. It is computed when a page asks for it, by running the scenario with observers.
This module says what each view needs and offers; its sibling of the same name computes it, and the script of the
same name in ``page/`` draws it.

It may import its parent's modules, and what these may.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from importlib import import_module
from typing import Any

from pydantic import ValidationError

from simdfl.errors import UserError
from simdfl.lab.settings import Settings


@dataclass(frozen=True)
class Control:
    """A setting as the views offer it: its name, and a label for each value to choose from.

    It is offered only if the settings in ``needs`` have one of these values: otherwise it has no effect.
    """

    name: str
    options: Mapping[Any, str]
    needs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)


@dataclass(frozen=True)
class View:
    """One view.

    Parameters
    ----------
    title : str
        The name on its tab.
    controls : sequence of str
        The settings that it offers; any other is shown once it differs from its default.
    needs : mapping of str to sequence of str
        Settings that must have one of these values. The first takes the place of any other.
    exported : sequence of str
        The controls that work in the export of a lesson.
    """

    title: str
    controls: tuple[str, ...]
    needs: Mapping[str, tuple[str, ...]]
    exported: tuple[str, ...] = ()


def _numbers(values: Iterable[int], unit: str = "", zero: str = "") -> dict[int, str]:
    return {value: (zero if zero and not value else f"{value} {unit}".strip()) for value in values}


CONTROLS = {
    "defence": Control(
        "protocol",
        {
            "none": "all-reduce",
            "clip": "no validators",
            "check": "verified",
            "all": "checkers",
            "undo": "checkers, rollback",
            "gossip": "gossip SGD",
        },
    ),
    "liars": Control("Byzantine peers", _numbers(range(4))),
    "send": Control(
        "attack",
        {
            "loud": "sign flip",
            "hidden": "ALIE",
            "shifted": "strong ALIE",
            "labels": "label flip",
            "dice": "last revealer",
            "lazy": "lazy validator",
        },
    ),
    "times": Control("scale", _numbers((1, 3, 10, 1000)), {"send": ("loud", "dice")}),
    "radius": Control("radius τ", _numbers((1, 2, 3, 5, 10))),
    "draw": Control("beacon", {"shared": "PVSS", "paid": "commit-reveal", "skip": "RANDAO"}),
    "topology": Control(
        "topology", {"complete": "complete", "ring": "ring", "star": "star", "exponential": "exponential"}
    ),
    "latency": Control("latency", _numbers((0, 10, 300, 1500), "ms", "by location")),
    "bandwidth": Control("bandwidth", _numbers((0, 1, 10, 1000), "Mbit/s", "by location")),
    "loss": Control("loss", _numbers((0, 2, 10), "%")),
    "partition": Control("partition", _numbers((0, 10, 150), "s", "none")),
    "network": Control("location", {"world": "worldwide", "campus": "one campus", "satellite": "satellite"}),
    "deposit": Control("stake", _numbers((1, 8, 32, 100), "ETH")),
    "mistakes": Control("canaries", _numbers((0, 20, 50), "%")),
    "validators": Control("validators", _numbers((1, 2, 3))),
    "peers": Control("peers", _numbers((8, 12, 16))),
    "steps": Control("steps", _numbers((16, 24, 40))),
}
_VERIFIED = ("check", "clip", "all", "undo")
_LINKS = ("topology", "latency", "bandwidth", "loss", "partition")
VIEWS = {
    "shares": View("Secret sharing", ("liars", "send"), {"defence": _VERIFIED, "draw": ("shared",)}, ("send",)),
    "contracts": View("Contracts", ("liars", "send", "draw", "deposit"), {"defence": _VERIFIED}),
    "network": View("Network", ("defence", *_LINKS), {"defence": (*_VERIFIED, "gossip")}, _LINKS),
    "aggregation": View(
        "Aggregation",
        ("defence", "liars", "send", "times", "radius"),
        {"defence": (*_VERIFIED, "none")},
        ("send", "radius"),
    ),
}


def in_view(settings: Settings, view: str) -> Settings:
    """Return settings as a view shows them: with what it needs, and without an exercise.

    >>> in_view(Settings(liars=2), "contracts").model_dump(exclude_defaults=True)
    {'view': 'contracts', 'liars': 2, 'defence': 'check'}
    """
    needs = VIEWS[view].needs
    needed = {key: values[0] for key, values in needs.items() if getattr(settings, key) not in values}
    return settings.model_copy(update={"view": view, "exercise": 0, **needed})


def variations(settings: Settings, keys: Iterable[str] | None = None) -> Iterator[Settings]:
    """Yield the settings of a view, and those that differ from them in one control.

    Parameters
    ----------
    settings : Settings
        As :func:`in_view` returns them.
    keys : iterable of str, optional
        The controls to vary; by default all that the view offers.
    """
    yield settings
    view = VIEWS[settings.view]
    for key in view.controls if keys is None else keys:
        control = CONTROLS[key]
        has_effect = all(getattr(settings, other) in values for other, values in control.needs.items())
        for value in control.options if has_effect else ():
            if value != getattr(settings, key) and value in view.needs.get(key, (value,)):
                with suppress(ValidationError):  # more Byzantine peers than so few peers tolerate
                    yield Settings.model_validate(settings.model_dump() | {key: value})


def compute_view(settings: Settings) -> dict[str, Any]:
    """Run the settings, and return what their view shows.

    Raises
    ------
    UserError
        If the run has nothing for this view.
    """
    for key, values in VIEWS[settings.view].needs.items():
        if getattr(settings, key) not in values:
            raise UserError(f"view={settings.view} needs {key}={' or '.join(values)}; change one of them")
    return import_module(f"{__name__}.{settings.view}").show(settings)
