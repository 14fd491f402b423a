"""Modules of PyTorch. Torch builds and exports a module; all that a run computes with it is computed by JAX.

``building`` constructs a module with the same weights on every processor, ``exporting`` turns its forward pass
into a graph for :mod:`~simdfl.learning.modules.aten`, ``checking`` compares that with torch itself, and
``adapter`` joins them. ``places`` finds the user's line for a refusal. All of these import torch.

It may import its parent's modules, and what these may; of the packages beside it, only ``aten``.
"""
