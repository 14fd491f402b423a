"""Attacks on the checkpoints that the peers' sidechain posts on the base chain."""

from typing import Any

from simdfl.peers.behaviour import Byzantine


class FalseAnchor(Byzantine):
    """Sign and post a sidechain checkpoint (anchor) with a wrong block hash.

    It does so for each epoch that has a step of its schedule. An anchor needs the signatures of a majority, and
    honest peers do not sign this one.
    """

    def anchors(self, epoch: int, content: tuple[Any, ...]) -> tuple[Any, ...]:
        """Return the anchor with its first byte changed."""
        root = bytes([content[0][0] ^ 1]) + content[0][1:]
        length = self.coalition.notes.get("epoch_steps", 1)
        steps = range(epoch * length, (epoch + 1) * length)
        return (root, *content[1:]) if any(map(self.is_attacking, steps)) else content
