"""The partitioned exchange: ``summing`` is the phase SUM, ``messages`` its wire, and ``accepted`` its result.

It may import its parent's modules, and what these may, but no package beside it.
"""
