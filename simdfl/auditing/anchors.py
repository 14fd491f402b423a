"""The audit of a job on a sidechain: its anchors on the base chain must agree with the re-executed blocks."""

from typing import Any, NamedTuple

from contracts_model.anchor import AnchorJob
from contracts_model.formats import read_words
from contracts_model.storage import members
from simdfl.auditing.chain import Chain
from simdfl.auditing.codes import Code
from simdfl.auditing.findings import Findings
from simdfl.auditing.published import Published


class Books(NamedTuple):
    """The sidechain's active set and banned peers as bit masks, and at its end the payouts in wei."""

    seated: int
    banned: int
    payouts: tuple[int, ...]


class Base(NamedTuple):
    """The base chain's record of a sidechain; `anchors` holds the arguments of each accepted anchor."""

    head: bytes
    anchors: list[tuple[Any, ...]]
    staked: set[int]
    banned: list[int]

    @property
    def last_block(self) -> bytes | None:
        """The sidechain's final block, which the anchor with the payouts names."""
        return next((root for _, root, _, _, amounts in self.anchors if amounts), None)


def execute_base(published: Published, findings: Findings, until_s: float) -> Base:
    """Execute the chain that has the stakes and the anchors."""
    chain, anchors, staked = Chain(published, "base", findings), [], set()
    for calls in chain.calls_until(until_s):
        for call in calls:
            staked |= {event.fields["peer"] for event in call.events if event.name == "Staked"}
            if call.function == "anchor" and not call.reason:
                anchors.append(call.arguments[:5])
    assert isinstance(chain.job, AnchorJob)
    return Base(chain.head, anchors, staked, list(members(chain.job.anchor.banned.mask())))


def check_anchors(base: Base, history: dict[bytes, Books], registered: set[int], findings: Findings) -> None:
    """Check the anchors against the re-executed sidechain, and that all `registered` peers have staked."""
    for epoch, root, seated, banned, amounts in base.anchors:
        books = history.get(root, Books(0, 0, ()))
        findings.require(
            "anchors", root in history, f"anchor {epoch} names no block of the sidechain", code=Code.ANCHOR_BLOCK
        )
        known = (read_words(seated), read_words(banned)) == books[:2]
        findings.require(
            "anchors",
            known,
            f"the members in anchor {epoch} differ from the sidechain's",
            code=Code.ANCHOR_MEMBERS,
        )
        right = not amounts or amounts == books.payouts
        findings.require(
            "anchors",
            right,
            f"the payouts in anchor {epoch} differ from those of the sidechain's contracts",
            code=Code.ANCHOR_PAYOUTS,
        )
    if base.last_block is None:
        findings.leave_open(
            "no anchor settles the sidechain's payouts, so only the peers vouch for its last blocks",
            code=Code.NO_FINAL_ANCHOR,
        )
    elif base.last_block in history and base.last_block != next(reversed(history)):
        findings.leave_open(
            "the sidechain has blocks after its last anchor, which the base chain's head does not authenticate",
            code=Code.UNANCHORED_BLOCKS,
        )
    findings.require(
        "anchors",
        registered <= base.staked,
        "some peers took part in the sidechain without a stake",
        code=Code.MISSING_STAKE,
    )
