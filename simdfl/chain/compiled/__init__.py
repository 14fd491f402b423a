"""A user's compiled contracts, executed by py-evm inside the simulated chain.

``contract`` has the public class, ``artifacts`` reads compilers' output, ``linking`` puts libraries into it, and
``settings`` holds the chain's limits. The rest needs the extra ``compiled``: ``deployment`` joins the chain to
the ``evm`` and its ``state``, ``interface`` translates calls, events and errors, ``values`` their arguments, and
``tokens`` adds up ERC-20 transfers.

It may import its parent's modules, and what these may, but no package beside it.
"""
