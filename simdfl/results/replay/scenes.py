"""Steps as scenes: the phases of the protocol in their order, each with its words and its place on the chain."""

from dataclasses import dataclass

from contracts_model.terms import Terms
from simdfl.plugins.protocols import Traits
from simdfl.results.replay.plain import plain_sentence, plainly_written
from simdfl.results.replay.sentences import event_label, sentence, written
from simdfl.results.replay.story import SETUP, Step, Window
from simdfl.results.replay.without_chain import phases_without_chain, tell_without_chain


@dataclass(frozen=True)
class Scene:
    """One phase of one step.

    ``text`` says what happens, first plainly and then in the paper's notation; so does ``written``, which is
    what the phase leaves on the chain. ``event`` is a short label where something happens that does not happen in
    every step. ``first`` and ``last`` are the blocks of its calls; a phase without calls stands at the last block
    before it.
    """

    phase: str
    text: tuple[str, str]
    event: str
    written: tuple[str, str] = ("", "")
    first: int = 0
    last: int = 0
    calls: int = 0
    gas: int = 0
    deadline_s: int | None = None


def phases_of(step: Step) -> list[str]:
    """Return the phases that a step went through, in the order of the protocol.

    The court stands behind the phase during which it had its last word.
    """
    entered = step.deadlines
    if step.number == SETUP:
        phases = ["register", *(name for name in ("deal", "beacon") if name in entered)]
    else:
        after_lock = ["beacon"] if step.is_closing else ["exchange", "beacon"]
        phases = ["compute", "commit", *(after_lock if "beacon" in entered else [])]
    if step.withheld:
        phases.append("recover")
    if step.cases or any(not removal.in_recovery for removal in step.removals):
        place = step.court_after if step.court_after in phases else phases[-1]
        phases.insert(phases.index(place) + 1, "court")
    if step.output and step.number != SETUP:
        phases.append("update")
    return phases + (["end"] if "end" in entered else [])


def scenes_of(step: Step, terms: Terms, stand: int) -> list[Scene]:
    """Return the scenes of a step; `stand` is the last block before it."""
    scenes = []
    for phase in phases_of(step):
        window = _window(step, phase) or Window(stand, stand)
        stand = max(stand, window.last)
        scenes.append(
            Scene(
                phase=phase,
                text=(plain_sentence(phase, step, terms), sentence(phase, step, terms)),
                event=event_label(phase, step),
                written=(plainly_written(phase, step), written(phase, step)),
                first=window.first,
                last=window.last,
                calls=window.calls,
                gas=window.gas,
                deadline_s=None if phase == "end" else step.deadlines.get(phase),
            )
        )
    return scenes


def _window(step: Step, phase: str) -> Window | None:
    """Return where a phase stands on chain; the court may have decided within the calls of another."""
    if phase == "court":
        return step.windows.get(phase) or step.windows.get(step.court_after)
    return step.windows.get(phase)


def scenes_without_chain(step: Step, protocol: str | Traits, rule: str) -> list[Scene]:
    """Return the scenes of a step of a protocol without a chain, or whose chain is not at hand."""
    return [
        Scene(phase, tell_without_chain(phase, step, protocol, rule), event_label(phase, step))
        for phase in phases_without_chain(step)
    ]
