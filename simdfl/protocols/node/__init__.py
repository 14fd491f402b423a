"""A protocol of one's own: subclass :class:`Node`, and write its generator ``run``."""

from simdfl.protocols.node.actor import Node

__all__ = ["Node"]
