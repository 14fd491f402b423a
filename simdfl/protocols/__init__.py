"""Training protocols; each reads like its paper's algorithm. ``node`` is the base of a user's own.

It may import ``aggregation``, ``chain``, ``crypto``, ``kernel``, ``learning``, ``network``, ``peers``,
``scenario`` and the bottom layer.
"""

from simdfl.plugins.protocols import SHIPPED

PROTOCOLS = tuple(SHIPPED)
"""Names of the shipped protocols. Code that treats them differently asks their traits instead."""
