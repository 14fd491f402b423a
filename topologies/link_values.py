"""Latency and bandwidth among the attributes of links, under the names and units that people give them."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from simdfl.data.tabular import numerals
from simdfl.data.tabular.units import BITS_PER_SECOND, SECONDS, scale, split_unit
from topologies.errors import TopologyError, require, unknown
from topologies.latency_names import is_latency, kind_in, preference

LATENCY, BANDWIDTH = "latency_s", "bandwidth_bps"
"""The attributes of an overlay's links: one-way latency in seconds, and bits per second in each direction."""
RATES = {"bandwidth", "bw", "capacity", "throughput", "linkspeed", "linkspeedraw", "linkbandwidth", "datarate"}
UNTOLD = {"id", "key", "LinkSpeed", "LinkLabel"}
"""Attributes that number links, or that repeat the Internet Topology Zoo's ``LinkSpeedRaw``."""
FOR_ALL_LINKS = {"loss": "network.loss", "jitter": "network.jitter"}
"""By a word in an attribute's name, the key that sets it; no link has a value of its own."""
LONGEST_S, NARROWEST_BPS = 60.0, 1e3
"""The bounds of ``network.latency_ms`` and ``network.uplink_mbps``."""
BITS_FROM = 1e6
"""Bandwidths without a unit are bits per second if one reaches this, else Mbit/s."""
ASSUMED = {1e-3: ("ms", "latency_s"), 1.0: ("bit/s", "bandwidth_mbps"), 1e6: ("Mbit/s", "bandwidth_bps")}
"""By its factor, a unit that is assumed, and how to state another one."""

Link = tuple[Any, Any, dict[str, Any]]


@dataclass(frozen=True)
class Meaning:
    """An attribute that gives `quantity`; `factor` converts its unit, if its name has one, and `share` halves."""

    quantity: str
    factor: float | None
    share: float = 1.0


def meaning_of(attribute: str) -> Meaning | None:
    """Return what an attribute's name says, or None if it is neither a latency nor a bandwidth.

    >>> meaning_of("RTT (ms)"), meaning_of("weight")
    (Meaning(quantity='latency_s', factor=0.001, share=0.5), None)
    """
    base, factor = split_unit(attribute, BITS_PER_SECOND)
    if base == "linkspeedraw":  # the Internet Topology Zoo; its LinkSpeed has the unit in another attribute
        return Meaning(BANDWIDTH, 1.0)
    if (base in RATES and (factor or base != "linkspeed")) or (factor and base in ("", "rate", "speed")):
        return Meaning(BANDWIDTH, factor)
    if is_latency(attribute):
        return Meaning(
            LATENCY, split_unit(attribute, SECONDS)[1], 0.5 if kind_in(attribute) == "round_trip" else 1.0
        )
    return None


def link_values(
    links: Sequence[Link], renames: Mapping[str, str | None], where: str, separator: str = ","
) -> tuple[list[dict[str, float]], list[str]]:
    """Return latency and bandwidth of each link, as far as it has them, and notes on what was assumed or unused.

    Parameters
    ----------
    links : sequence of (node, node, attributes)
    renames : mapping
        By attribute, what it means (``"latency_ms"``, ``"rtt_s"``, ``"bandwidth_bps"``, …); None ignores it.
    where : str
        Names the graph in messages.
    separator : str
        Of the file's cells, which tells how to read ``1.234``.

    Raises
    ------
    TopologyError
        If an attribute in `renames` is unknown or has an impossible value.
    """
    present = list(dict.fromkeys(str(key) for _, _, attributes in links for key in attributes))
    for attribute, meant in renames.items():
        if attribute not in present:
            raise unknown(f"attribute of the links of {where}:", attribute, present)
        is_known = meant is None or meaning_of(meant) is not None
        require(
            is_known, f"attributes.{attribute}: got {meant!r}; use latency_ms, rtt_ms, bandwidth_mbps or null"
        )
    meanings = {key: meaning_of(renames.get(key) or key) for key in present if renames.get(key, key) is not None}
    values: list[dict[str, float]] = [{} for _ in links]
    notes, unused = [], []
    # What the user has named comes first, then what has a unit.
    for attribute in sorted(
        meanings, key=lambda key: (key not in renames, not getattr(meanings[key], "factor", 0), preference(key))
    ):
        cells = ["" if (cell := link[2].get(attribute)) is None else str(cell).strip() for link in links]
        meaning = meanings[attribute]
        if meaning is None or all(meaning.quantity in own for own in values):
            if attribute not in UNTOLD and _says_something(set(cells)):
                unused.append(attribute)
            continue
        try:
            numbers, factor = _read(cells, links, meaning, separator)
        except ValueError as error:
            raise TopologyError(
                f"{where}: {attribute} {error}; or set topology.params.attributes: {{{attribute}: null}}"
            ) from None
        for own, number in zip(values, numbers):
            if not math.isnan(number):
                own.setdefault(meaning.quantity, number)
        if meaning.factor is None and any(map(numerals.is_number, set(cells))):
            unit, other = ASSUMED[factor]
            notes.append(
                f"{where}: the links' {attribute!r} has no unit and is taken as {unit}; otherwise say so as in "
                f"topology.params.attributes: {{{attribute}: {other}}}, or null to ignore it."
            )
    return values, notes + _about_unused(unused, where)


def _about_unused(unused: list[str], where: str) -> list[str]:
    keys = {name: key for name in unused for word, key in FOR_ALL_LINKS.items() if word in name.lower()}
    notes = [
        f"{where}: no use is made of the links' {name!r}; {key} sets it for all." for name, key in keys.items()
    ]
    if unused := [name for name in unused if name not in keys]:
        notes.append(
            f"{where}: no use is made of the links' {', '.join(map(repr, unused[:5]))}; for a latency or "
            f"bandwidth, say so as in topology.params.attributes: {{{unused[0]}: latency_ms}}"
            f"{'; for weights of gossip, use the topology mixing_matrix' * ('weight' in unused)}."
        )
    return notes


def _says_something(cells: set[str]) -> bool:
    """Return whether an attribute has numbers, other than the weight 1 that libraries give every link."""
    return bool(cells - {"", "1", "1.0"}) and any(map(numerals.is_quantity, cells))


def _read(cells: list[str], links: Sequence[Link], meaning: Meaning, separator: str) -> tuple[list[float], float]:
    """Return an attribute in seconds or bits per second, and the factor of its bare numbers.

    Raises
    ------
    ValueError
        That names the first link whose value is impossible.
    """
    is_time, distinct = meaning.quantity == LATENCY, list(dict.fromkeys(cells))
    mark, numbers, cell = numerals.decimal_mark(distinct, separator), {}, ""
    try:
        bare = [numerals.read(cell := text, lambda: mark) for text in distinct if numerals.is_number(text)]
        factor = meaning.factor or (1e-3 if is_time else 1.0 if max(bare, default=0) >= BITS_FROM else 1e6)
        to_unit = scale(SECONDS if is_time else BITS_PER_SECOND, factor)
        for cell in distinct:
            number = numbers[cell] = numerals.read(cell, lambda: mark, to_unit) * meaning.share
            if (number < 0 or number > LONGEST_S) if is_time else number < NARROWEST_BPS:
                raise ValueError(f"is impossible; use {'0 to 60 s' if is_time else 'at least 1 kbit/s'}")
    except ValueError as error:
        a, b, _ = links[cells.index(cell)]
        raise ValueError(f"{cell[:40]!r} of the link from {a} to {b} {error}") from None
    return [numbers[cell] for cell in cells], factor
