"""Portable arithmetic: float32 programs whose results have the same bits on every machine.

``compiling.portable`` compiles a JAX function. ``interpreter`` walks its jaxpr and replaces each primitive by its
entry in ``rules``, built from ``basic`` (IEEE operations that no compiler fuses), ``elementary`` (exp, log, …),
``sums`` and ``products`` (exact integer sums, which have no order). ``autodiff``, ``functions`` and ``updates``
fix the formulas that JAX and optax are free to change between versions. ``streams`` does the same for NumPy's
random streams, as ``simdfl.support.host_math`` does for its functions. ``known_results`` tests a device.

It may import its parent's modules, and what these may, but no package beside it.
"""
