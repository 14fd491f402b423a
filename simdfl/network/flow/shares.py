"""The bandwidth budget: each class of traffic that the adversary can trigger gets 1 / n of a peer's link.

The limiters read their divisor here, and default deadlines allow for what is left (:data:`BUSY`).
"""

from fractions import Fraction


def slowdown(*divisors: int) -> float:
    """Return how many times as long a transfer takes while these classes use their shares of the link.

    >>> slowdown(3), slowdown(3, 6, 18)
    (1.5, 2.25)
    """
    return float(1 / (1 - sum(Fraction(1, divisor) for divisor in divisors)))


# ---- Shares of a link, as divisors of its rate

ANSWERING_SLOWDOWN = 3
"""Responses with gradients, checkpoints and PVSS transcripts."""
SHOWING_SLOWDOWN = 2
"""Evidence that is disclosed for the first time; it gets more, as there is no other source."""
SLOWDOWN_WHILE_SHOWING = 10
"""All other responses while evidence is being disclosed."""
TALK_SHARE = 4
"""Gossip announcements and requests to all neighbours."""
CALLS_SHARE = 6
"""Sidechain transactions of all Byzantine peers."""
BLOCKS_SHARE = 3
"""New sidechain blocks and their certificates, on the slowest link that is allowed."""
OLD_BLOCKS_SHARE = 18
"""Sidechain blocks that neighbours have missed."""
AGAIN_WEIGHT = 0.25
"""No divisor: the joint weight of all retransmissions among responses, where every other queue has weight 1."""
BUSY = {
    "step": slowdown(ANSWERING_SLOWDOWN),
    "epoch": slowdown(ANSWERING_SLOWDOWN, CALLS_SHARE, OLD_BLOCKS_SHARE),
}
"""By anchoring policy, the slowdown of a transfer that deadlines allow for. Evidence has terms of its own in
them; gossip announcements and new blocks are not counted."""
