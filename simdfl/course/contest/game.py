"""One game: a simulated training with a parameter server, in which one attack meets one aggregator."""

from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np

from simdfl.course.contest.player import Budget, Player, playing
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build

PEERS, BYZANTINE, STEPS = 10, 3, 30
VARIANTS = {"mild_sign_flip": {"name": "sign_flip", "params": {"scale": 2.0}}}
"""Shipped attacks with other parameters than their defaults."""

_players: dict[str, Player] = {}
"""The students' files in the current game, by function. A scenario can name code, but not hold pipes."""


def scenario(attack: Any, aggregator: Any, steps: int = STEPS) -> dict[str, Any]:
    """Return the scenario of a game, for :func:`simdfl.simulate`.

    Parameters
    ----------
    attack : str, callable or None
        A shipped attack, one of :data:`VARIANTS`, or ``attack(honest_rows, n_byzantine, rng)``;
        with None all peers are honest.
    aggregator : str or callable
        A shipped aggregator, or ``aggregate(rows, f)``.
    steps : int
        Of training.
    """
    variant = VARIANTS.get(attack, {}) if isinstance(attack, str) else {}
    takes_f = aggregator == "krum" or callable(aggregator)
    return {
        "name": "contest",
        "peers": {"count": PEERS},
        "topology": {"name": "complete"},
        "adversaries": [] if attack is None else [{"name": attack, **variant, "count": BYZANTINE}],
        "learning": {
            "partition": {"name": "dirichlet", "params": {"alpha": 1.0}},
            "optimiser": {"learning_rate": 0.2},
            "evaluate_every": steps,
        },
        "protocol": {
            "name": "parameter_server",
            "steps": steps,
            "rule": {"name": aggregator, "params": {"f": BYZANTINE} if takes_f else {}},
        },
    }


@dataclass(frozen=True)
class Game:
    """Who plays, a student's file or a shipped name, and on which terms."""

    attack: Path | str | None
    aggregator: Path | str
    seed: int
    steps: int
    budget: Budget


def play(game: Game) -> dict[str, Any]:
    """Return the final ``accuracy``; or, under ``attack`` or ``aggregate``, why that side has forfeited."""
    sides = {"attack": game.attack, "aggregate": game.aggregator}
    with ExitStack() as stack:
        stack.callback(_players.clear)
        for function, side in sides.items():
            if isinstance(side, Path):
                _players[function] = stack.enter_context(playing(side, game.budget))
        try:
            for player in _players.values():
                player.load()
            attack = _ask_attack if "attack" in _players else game.attack
            aggregator = _ask_aggregator if "aggregate" in _players else game.aggregator
            loaded = load_given(scenario(attack, aggregator, game.steps), {}, game.seed, ())
            with np.errstate(all="ignore"):  # an attack may send any numbers
                run = build(loaded.scenario).run()
        except Exception:  # the simulation may have wrapped a Forfeit
            if failures := {name: player.failure for name, player in _players.items() if player.failure}:
                return failures
            raise
    return {"accuracy": float(run.steps[-1]["accuracy"])}


def _ask_attack(honest_rows: np.ndarray, n_byzantine: int, rng: np.random.Generator) -> np.ndarray:
    """Call the student's attack, unless the model has diverged: it must not forfeit a game that it has won."""
    size = honest_rows.shape[1]
    if not np.isfinite(honest_rows).all():
        return np.full(size, np.nan, dtype=np.float32)
    arguments = np.array(honest_rows), n_byzantine, rng
    return _players["attack"].call("attack", arguments, [(size,), (n_byzantine, size)])


def _ask_aggregator(rows: np.ndarray, f: int) -> np.ndarray:
    return _players["aggregate"].call("aggregate", (rows, f), [rows.shape[1:]])
