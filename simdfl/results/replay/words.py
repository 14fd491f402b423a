"""Names of peers, steps and hashes in a sentence; and for every phase, why it has its place in the order."""

from collections.abc import Sequence
from typing import NamedTuple

from simdfl.plugins.protocols import Traits, known_traits
from simdfl.support.formatting import listed

RAISED = str.maketrans("-0123456789", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹")
HASH_DIGITS = 8
FEW = 3
"""So many peers or cases are named one by one."""


class Phase(NamedTuple):
    """Name of a phase, and why it has its place in the order: plainly, and in the paper's words."""

    name: tuple[str, str]
    why: tuple[str, str]


PHASES = {
    "register": Phase(
        ("Join", "Register"),
        ("Whoever cheats loses its deposit. So everybody has something to lose.", "Who lies can lose its stake."),
    ),
    "deal": Phase(
        ("Close secrets", "Deal"),
        (
            "What is closed now can later be neither changed nor kept back.",
            "What is dealt now can later be neither changed nor held back.",
        ),
    ),
    "compute": Phase(
        ("Work", "Compute"),
        (
            "Who works on which examples is public. So anybody can do the same work again.",
            "Batches follow from public randomness, so anybody can compute a gradient again.",
        ),
    ),
    "commit": Phase(
        ("Promise", "Commit"),
        (
            "Whoever sees the others' proposals first could fit its lie to them.",
            "Hashes come first: whoever sees the others' gradients can no longer change its own.",
        ),
    ),
    "exchange": Phase(
        ("Exchange", "Exchange"),
        (
            "All fingerprints are public by now. A proposal that does not fit its fingerprint is thrown away.",
            "Gradients are seen only now that all hashes are final: nobody can fit its own to them.",
        ),
    ),
    "court": Phase(
        ("Court", "Court"),
        (
            "Nobody is simply believed. The others do the work again, and more than half must find the same.",
            "Nobody is believed: judges recompute, and more than half must find the same.",
        ),
    ),
    "beacon": Phase(
        ("Draw", "Beacon"),
        (
            "When the proposals were made, nobody knew who would check them. So every lie is a risk.",
            "Gradients are final before validators are drawn: nobody knows who will check it.",
        ),
    ),
    "recover": Phase(
        ("Rescue", "Recover"),
        (
            "Silence must not pay. Whoever could choose the draw would never be checked.",
            "Silence must not pay: whoever could choose what is drawn would never be checked.",
        ),
    ),
    "update": Phase(
        ("Learn", "Update"),
        (
            "A very long proposal could pull the average anywhere. Once shortened, it pulls like the others.",
            "Clipping bounds how far a liar pulls the mean, and all have the same model afterwards.",
        ),
    ),
    "end": Phase(
        ("End", "End"),
        (
            "Everything that was written down is public: anybody can check this run again, years later.",
            "All calls are on chain: anybody can check this run again, years later.",
        ),
    ),
}
WITHOUT_CHAIN = {
    "compute": Phase(
        ("Work", "Compute"),
        (
            "Together the peers look at far more examples than one could alone.",
            "The mean gradient of many batches is better than that of any one.",
        ),
    ),
    "exchange": Phase(
        ("Exchange", "Exchange"),
        (
            "Here is no promise, no draw and no court: nobody would notice a lie.",
            "No hashes, no beacon and no court: what arrives is used.",
        ),
    ),
    "court": Phase(
        ("Removal", "Removal"),
        ("Whoever is caught takes no further part.", "Whoever is caught takes no further part."),
    ),
    "update": Phase(
        ("Learn", "Update"),
        (
            "The model goes where the proposals pull it, also where a liar pulls.",
            "What the rule lets through moves the weights.",
        ),
    ),
    "end": Phase(
        ("End", "End"),
        (
            "Nothing was written down. Nobody can find out later who lied.",
            "Nothing is published that an auditor could check.",
        ),
    ),
}
"""The same where nobody checks anybody."""
WITHOUT_SHARES = {
    "deal": Phase(
        ("Close secrets", "Commit to secrets"),
        (
            "What is closed now can no longer be changed. But nobody else can open it.",
            "A hash binds its secret, but nobody else can open it.",
        ),
    ),
    "recover": Phase(
        ("Left out", "Skip"),
        (
            "Nobody has pieces of this secret, so the draw has to do without it.",
            "There are no shares to reconstruct it from: the last revealer can bias the output.",
        ),
    ),
}
"""What differs where secrets are not shared."""
WITH_SUMS = {
    "exchange": Phase(
        ("Add up", "Sum"),
        (
            "Pieces travel faster than whole proposals. But a peer could add wrongly, so all test the sum.",
            "The sketch is drawn after the sum is fixed, so a false sum passes only with a false report.",
        ),
    ),
}
"""What differs in a partitioned exchange."""


_OF_ITS_OWN = ("This protocol has rules of its own.", "The protocol's own code decides this.")
OWN = WITHOUT_CHAIN | {
    name: Phase(WITHOUT_CHAIN[name][0], _OF_ITS_OWN) for name in ("exchange", "court", "update", "end")
}
"""The same where it is unknown what the messages mean."""


def words_of(protocol: str | Traits) -> dict[str, Phase]:
    """Return the words for the phases of a protocol."""
    traits = protocol if isinstance(protocol, Traits) else known_traits(protocol)
    if traits.sends == "messages":
        return OWN
    if traits.has_stakes:
        return PHASES
    return PHASES | {"end": WITHOUT_CHAIN["end"]} if traits.is_checked else WITHOUT_CHAIN


def raised(number: int) -> str:
    """Return a step's number as an exponent.

    >>> "r" + raised(21), "r" + raised(-1)
    ('r²¹', 'r⁻¹')
    """
    return str(number).translate(RAISED)


def short(text: str) -> str:
    """Return the beginning of a hash."""
    return text[:HASH_DIGITS]


def peers_named(peers: Sequence[int]) -> str:
    """Return peers by name, or their number if there are many.

    >>> peers_named([4]), peers_named([4, 7]), peers_named(range(9))
    ('peer 4', 'peers 4 and 7', '9 peers')
    """
    if len(peers) == 1:
        return f"peer {peers[0]}"
    return f"peers {listed(peers)}" if len(peers) <= FEW else f"{len(peers)} peers"


def guilty_label(peers: Sequence[int]) -> str:
    """Return a step's convictions in so few words that they fit the chain's box.

    >>> guilty_label([4]), guilty_label([4, 7]), guilty_label([1, 10, 11, 12])
    ('guilty: peer 4', 'guilty: peers 4 and 7', 'guilty: 4 peers')
    """
    return f"guilty: {peers_named(peers)}" if len(peers) < FEW else f"guilty: {len(peers)} peers"


def is_or_are(peers: Sequence[int]) -> str:
    """Return the verb that fits so many peers."""
    return "is" if len(peers) == 1 else "are"
