"""Whether the deposits of scenarios make lying a loss, by the formulas of :mod:`contracts_model.incentives`.

A row a scenario; nothing is run. The price of a gradient is the user's to name.
"""

from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from contracts_model.incentives import MINUTE_WEI, Stakes, looking_pays_from
from simdfl.plugins.protocols import known_traits
from simdfl.scenario import Scenario, load
from simdfl.scenario.contract_terms import assumed_byzantine, count_checkers
from simdfl.units import format_wei

HEADINGS = (
    "scenario",
    "n",
    "b",
    "m",
    "detected",
    "stake",
    "safe from",
    "cheating earns",
    "exposed",
    "lazy validation earns",
    "checkers",
)


def stakes_of(scenario: Scenario, compute_wei: int = MINUTE_WEI) -> Stakes:
    """Return the stakes of a scenario's main run, with the number of Byzantine peers that it assumes.

    Parameters
    ----------
    scenario : Scenario
        Whose protocol is ``verified``.
    compute_wei : int
        The cost of computing one gradient.
    """
    c, n = scenario.contracts, scenario.peers.count
    return Stakes(
        n,
        assumed_byzantine(scenario, n),
        scenario.protocol.validators,
        scenario.protocol.canary_permille,
        c.deposit_wei,
        c.reward_wei,
        c.reporter_percent,
        compute_wei,
        count_checkers(scenario, n, assumed_byzantine(scenario, n)),
    )


def verified_stakes(paths: Iterable[str | Path], compute_wei: int = MINUTE_WEI) -> Iterator[tuple[str, Stakes]]:
    """Yield name and stakes of every scenario whose main run is verified."""
    for path in paths:
        scenario = load(path).scenario
        if known_traits(scenario.protocol.name).has_stakes:
            yield scenario.name, stakes_of(scenario, compute_wei)


def row(name: str, stakes: Stakes) -> tuple[str, ...]:
    """Return one line of the table."""
    safe_wei = stakes.safe_deposit_wei
    exposed = f"{float(stakes.exposed):.2%}" if stakes.exposed else "–"
    return (
        name,
        *(str(value) for value in (stakes.n, stakes.b, stakes.validators)),
        f"{float(stakes.caught):.2%}",
        format_wei(stakes.deposit_wei),
        "–" if safe_wei is None else format_wei(safe_wei),
        format_wei(int(stakes.cheating_wei)),
        exposed,
        format_wei(int(stakes.looking_away_wei)),
        str(stakes.checks),
    )


def table(rows: Sequence[tuple[str, Stakes]]) -> str:
    """Return the table in Markdown, and the rate of cheating from which validating pays."""
    lines = [HEADINGS, ("---",) * len(HEADINGS), *[row(name, stakes) for name, stakes in rows]]
    text = "\n".join("| " + " | ".join(line) + " |" for line in lines)
    shares = [looking_pays_from(s.compute_wei, s.deposit_wei, s.reporter_percent) for _, s in rows]
    if not shares:
        return text
    return (
        f"{text}\n\nThe reporter's share pays for validating if at least {float(max(shares)):.2%} of the "
        "gradients are invalid."
    )
