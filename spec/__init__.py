"""The specification in executable form. It imports NumPy, and neither simdfl nor JAX."""
