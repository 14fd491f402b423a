"""Verification and disputes: recomputation, the evidence that it needs, challenges and votes.

It may import its parent's modules, and what these may; of the packages beside it, only ``beacon`` and
``partitioned``.
"""
