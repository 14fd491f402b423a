"""Fork choice: the tree of headers, in which the longest branch wins and the first seen breaks ties.

A proposer knows its own blocks at once and those of others `delay_s` later, and builds on the highest that it
knows. A block found before the head has reached its proposer becomes the head's sibling, and the next block
decides between the two.

**A block is final** once `depth` blocks of its branch lie on top of it. From then on nobody forks below it, and
only then is it executed. So no execution is ever rolled back.

References
----------
Nakamoto, "Bitcoin: a peer-to-peer electronic cash system", 2008, section 5.
"""

from dataclasses import dataclass

from simdfl.chain.sources import Found

ELSEWHERE = -1
"""The proposer of a forced reorganisation's branch, which contains no transaction of this job."""


@dataclass(eq=False)
class Header:
    """A node of the block tree.

    ``sibling`` is the number of earlier blocks at this height. ``arrivals`` is the number of transactions that
    had reached its proposer; the block is later executed with these.
    """

    number: int
    at_s: float
    maker: int
    parent: Header | None
    sibling: int = 0
    arrivals: int = 0


class Tree:
    """The last final header, and those above it that a fork can still undo.

    Parameters
    ----------
    delay_s : float
        Propagation delay of a block to other proposers.
    depth : int
        How many blocks a fork can undo at most.
    """

    def __init__(self, delay_s: float, depth: int = 0) -> None:
        self.head = self._final = Header(0, 0.0, 0, None)
        self._delay_s, self._depth = delay_s, depth
        self._headers = [self.head]
        self.made = 0
        self.reorganisations = 0
        """Number of changes of the canonical branch."""

    def place(self, found: Found) -> Header:
        """Add a block where its proposer builds; it is the new head if its branch is now the longest."""
        parent = self.head
        if self._delay_s:
            known = [header for header in self._headers if self._seen_s(header, found.maker) <= found.at_s]
            parent = max(known, key=lambda header: (header.number, -self._seen_s(header, found.maker)))
        return self._add(found, parent)

    def overtake(self, found: Found, depth: int) -> Header:
        """Force a reorganisation: add a block on a new branch that replaces the last `depth` blocks.

        The branch has as many empty blocks, of the same times, and this one is on top of them.
        """
        replaced: list[Header] = []
        parent = self.head
        while len(replaced) < depth and parent is not self._final:
            replaced.append(parent)
            assert parent.parent is not None
            parent = parent.parent
        for header in reversed(replaced):
            parent = self._add(Found(header.at_s, ELSEWHERE), parent)
        return self._add(found, parent)

    def _seen_s(self, header: Header, proposer: int) -> float:
        is_known = header.maker == proposer or header is self._final
        return header.at_s if is_known else header.at_s + self._delay_s

    def _add(self, found: Found, parent: Header) -> Header:
        number = parent.number + 1
        siblings = sum(header.number == number for header in self._headers)
        header = Header(number, found.at_s, found.maker, parent, siblings)
        self._headers.append(header)
        self.made += 1
        if number > self.head.number:
            self.reorganisations += parent is not self.head
            self.head = header
        return header

    def settle(self) -> list[Header]:
        """Return the blocks that have just become final, in order, and prune their rivals."""
        if not self._depth and self.head.parent is self._final:  # without forks, each block is final at once
            self._final = self.head
            self._headers = [self.head]
            return [self.head]
        branch, header = [], self.head
        while header is not self._final:
            branch.append(header)
            assert header.parent is not None
            header = header.parent
        settled = branch[self._depth :][::-1]
        if settled:
            self._final = settled[-1]
            stand = {self._final}
            for header in self._headers:  # parents come before their children
                if header.parent in stand:
                    stand.add(header)
            self._headers = [header for header in self._headers if header in stand]
        return settled

    def drop(self) -> None:
        """Forget the head, which was settled but never sent."""
        assert self.head.parent is not None
        self.head = self._final = self.head.parent
        self._headers = [self.head]
        self.made -= 1
