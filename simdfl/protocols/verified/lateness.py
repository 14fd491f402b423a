"""How a Byzantine peer finds the last moment at which a transaction still counts, and is not punished."""

from collections.abc import Callable

from contracts_model import Phase
from simdfl.kernel.actor import Life
from simdfl.protocols.verified.peer import Member


def send_last(peer: Member, phase: Phase, step: int, send: Callable[[], object]) -> Life:
    """Call `send` at the last moment of a step's COMMIT or REVEAL, unless that phase is over."""
    while peer.phase[:2] == (phase, step + 1):
        last_s = _last_moment_s(peer)
        if peer.env.now >= last_s:
            send()
            return
        looks_again_s = peer.env.now + peer.tick_s if peer.job.terms.grace_percent else last_s
        yield peer.env.until_time(min(last_s, looks_again_s))


def _last_moment_s(peer: Member) -> float:
    """Return that moment, unless the deadline moves again."""
    terms, chain = peer.job.terms, peer.chain
    deadline_s = chain.when_s(peer.phase.deadline_s)
    if peer.is_in_grace:  # honest peers end the phase only a block later, and a miss costs no stake
        return deadline_s
    is_paced = peer.phase.phase == Phase.COMMIT
    unused_s = terms.commit_s / 2 if is_paced else 0.0  # a later commitment would get it suspended
    return deadline_s - unused_s - chain.answer_s
