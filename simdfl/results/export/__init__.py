"""``simdfl export``: a run's final model as safetensors, with a model card and an in-toto statement.

It may import its parent's modules, and what these may; of the packages beside it, only ``storage``.
"""
