"""What a finished run guarantees of its model: the one place that decides it."""

from fractions import Fraction

from contracts_model import Terms
from contracts_model.incentives import collusion_probability
from simdfl.plugins.protocols import SHIPPED
from simdfl.simulation.recording.result import Row
from simdfl.simulation.setups.verified.coverage import detection_probability
from simdfl.simulation.world import World

SURE = Fraction(1)


def guarantee_figures(world: World, outcome: str, kept: int | None) -> Row:
    """Return ``guarantee``, ``guarantee_gap``, ``escape_probability`` and ``assumed_byzantine``.

    `kept` counts the invalid gradients in the final model. A figure that does not apply is None.
    """
    tolerated = _tolerated(world)
    figures: Row = {"assumed_byzantine": tolerated, "guarantee_gap": None, "escape_probability": None}
    if tolerated is None:
        return figures | {"guarantee": "none"}
    if len(world.peers) - len(world.honest) > tolerated:
        return figures | {"guarantee": "outside_threat_model"}
    gap, escape = ("no_rollbacks", SURE) if world.job is None else _gap(world, world.job.terms, outcome, kept)
    kind = "probabilistic" if escape else "certain"
    return figures | {"guarantee": kind, "guarantee_gap": gap, "escape_probability": float(escape)}


def _tolerated(world: World) -> int | None:
    """Return b, or None unless gradients are recomputed in a way that simdfl knows."""
    if world.job is not None:
        terms = world.job.terms
        return terms.byzantine if terms.validators or terms.checks else None
    protocol = world.scenario.protocol
    if protocol.name in SHIPPED and world.traits.is_checked and protocol.validators:
        return (len(world.peers) - 1) // 2  # without a contract, a majority of the peers decides
    return None


def _gap(world: World, terms: Terms, outcome: str, kept: int | None) -> tuple[str | None, Fraction]:
    """Return why an invalid gradient can stay in the model, and a bound on the probability that it does."""
    if not terms.rollback_steps:
        return "no_rollbacks", SURE
    if outcome != "completed":
        return "ended_early", SURE
    escape = 1 - detection_probability(world, terms)
    if not terms.checks:
        return "validators", escape
    if terms.canary_permille:
        return "canaries", SURE
    if collusion_probability(terms.n_founders, terms.byzantine, terms.checks):
        return "few_checkers", escape
    if escape:
        return "missed_checks", escape
    return ("no_conviction", SURE) if kept else (None, escape)
