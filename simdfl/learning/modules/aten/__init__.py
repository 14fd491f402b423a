"""Graphs of PyTorch's core ATen operators, evaluated in JAX. A graph is plain data: nothing here imports torch.

``graph`` evaluates one, by the table in ``rules``. The rules themselves are in ``elementwise``, ``reductions``,
``shapes``, ``images`` and ``recurrent``; each takes the arguments of its operator, in torch's order. ``operands``
has what they share.

It may import its parent's modules, and what these may.
"""
