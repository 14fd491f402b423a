"""A user's compiled contracts, executed by py-evm inside the simulated chain.

``contract`` has the public class, and ``artifacts`` reads compilers' output. The rest needs the extra
``compiled``: ``deployment`` joins the chain to the ``evm`` and its ``state``, ``interface`` translates calls,
events and errors, and ``values`` their arguments.

It may import its parent's modules, and what these may, but no package beside it.
"""
