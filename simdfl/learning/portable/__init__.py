"""Portable arithmetic: float32 programs whose results have the same bits on every machine.

``compiling.portable`` compiles a JAX function. ``interpreter`` walks its jaxpr and replaces each primitive by its
entry in ``rules``, built from ``basic`` (IEEE operations that no compiler fuses), ``elementary`` (exp, log, …),
``sums`` and ``products`` (exact integer sums, which have no order). ``autodiff``, ``functions`` and ``updates``
fix the formulas that JAX and optax are free to change between versions. ``host_math`` and ``streams`` do the
same on the host, for NumPy's functions and random streams. ``known_results`` tests a device.

It may import its parent's modules, and what these may, but no package beside it.
"""
