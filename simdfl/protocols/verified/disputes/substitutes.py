"""Who checks a gradient: its drawn checkers, and in a job with exact rollbacks their substitutes.

The checks of step s are due with the commitments of step s + 2. A checker that has missed step s + 1 or s + 2,
or has deferred its checks, may not have made them. So the next peer in the ring that has acted in step s + 2
without deferring takes over. That one's checks are due two steps later in turn::

    step           s | s + 1   s + 2 | s + 3   s + 4 | ...
    checks of s      | drawn     due | substitutes   |

A gradient of a convicted peer gets at least b checkers, as fewer may all have been its accomplices.
"""

from collections import defaultdict
from collections.abc import Sequence, Set
from typing import NamedTuple

from contracts_model import Terms
from contracts_model.draw import draw_checkers, ring_of_checkers
from simdfl.chain.history import ChainHistory

CHECKING_STEPS = 2
"""A checker begins after its commitment in one step, and finishes before its commitment in the next."""


class Attendance(NamedTuple):
    """Who has acted without deferring in the step in which checks were due, and who in the step before, too."""

    present: Set[int]
    finished: Set[int]


def due_steps(step: int, opened: int, closing: int, is_over: bool) -> list[int]:
    """Return the steps with which checks of a step were due, and whose COMMIT is over.

    >>> due_steps(3, 8, 20, False), due_steps(17, 20, 20, False), due_steps(17, 20, 20, True)
    ([5, 7], [19], [19, 20])
    """
    steps = list(range(step + CHECKING_STEPS, opened, CHECKING_STEPS))
    return [*steps, closing] if is_over and opened == closing else steps


def drawn_checkers(history: ChainHistory, terms: Terms, step: int) -> dict[int, list[int]]:
    """Return by peer for whose gradients of a step it is drawn, among the peers that acted in it."""
    contributors = history.makers[step + 1]
    if not terms.replay_steps:
        return draw_checkers(
            history.randomness[step + 1], sorted(history.acted(step)), contributors, terms.checks
        )
    assigned = defaultdict(list)
    for contributor, ring in _rings(history, terms, step, contributors).items():
        for checker in with_substitutes(ring, contributor, terms.checks, seen=()):
            assigned[checker].append(contributor)
    return assigned


def _rings(history: ChainHistory, terms: Terms, step: int, contributors: Sequence[int]) -> dict[int, list[int]]:
    """Return for each contributor of a step a ring, in which its checkers and their substitutes precede it.

    With replays, a new checker must first recompute the contributor's updates since the last restart. So the
    order stays until the next one, and a peer that has missed a step meanwhile is the last choice.
    """
    acted = history.acted(step)
    if not terms.replay_steps:
        return dict.fromkeys(contributors, ring_of_checkers(history.randomness[step + 1], sorted(acted)))
    restart = history.rollbacks.last_restart(step)
    order = ring_of_checkers(history.randomness[restart + 1], range(terms.n_peers))
    steady = acted.intersection(*map(history.acted, range(restart, step)))
    rings = {}
    for contributor in contributors:
        place = order.index(contributor)
        farthest_first = [peer for peer in order[place + 1 :] + order[:place] if peer in acted]
        rings[contributor] = [*sorted(farthest_first, key=steady.__contains__), contributor]
    return rings


def with_substitutes(ring: Sequence[int], contributor: int, count: int, seen: Sequence[Attendance]) -> set[int]:
    """Return all who owe a check of a gradient, so that `count` peers have made one or can still make it.

    Peer 3 is checked by the two peers before it. Peer 2 is absent, and so is then its substitute, peer 0:

    >>> first, second = Attendance({0, 1, 3, 4}, {0, 1, 3, 4}), Attendance({3, 4}, {3, 4})
    >>> [sorted(with_substitutes(range(5), 3, 2, seen)) for seen in ([], [first], [first, second])]
    [[1, 2], [0, 1, 2], [0, 1, 2, 4]]
    """
    place = ring.index(contributor)
    nearest_first = [ring[place - distance] for distance in range(1, len(ring))]
    pending = nearest_first[:count]
    owing, done = set(pending), set[int]()
    for present, finished in seen:
        done.update(peer for peer in pending if peer in finished)
        if len(done) == count:
            break
        candidates = [*nearest_first, *sorted(set(present).difference(ring))]
        available = [peer for peer in candidates if peer in present and peer not in done]
        pending = available[: count - len(done)]
        owing.update(pending)
    return owing


def assign_with_substitutes(
    history: ChainHistory, terms: Terms, step: int, due: Sequence[int]
) -> dict[int, list[int]]:
    """Return by peer whose included gradients of a step it must check, given who acted in the steps `due`."""
    seen = [attendance(history, each, history.closing_step(terms)) for each in due]
    culprits = history.rollbacks.culprits
    assigned = defaultdict(list)
    for contributor, ring in _rings(history, terms, step, history.counted[step]).items():
        count = max(terms.checks, terms.byzantine) if contributor in culprits else terms.checks
        for checker in with_substitutes(ring, contributor, count, seen):
            assigned[checker].append(contributor)
    return assigned


def attendance(history: ChainHistory, step: int, closing: int) -> Attendance:
    """Return who has finished the checks that were due in a step; the closing one waits for all of them."""
    present = history.acted(step) - history.deferred[step]
    return Attendance(present, present if step == closing else present & history.acted(step - 1))
