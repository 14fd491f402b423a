"""The verified protocol in real processes, over TCP and on an Ethereum node: a check of the simulator.

The peers are the simulator's own. Only their ports differ: ``clock`` is the wall clock, ``transport`` and
``wire`` are sockets, and ``replica`` follows the node. ``supervisor`` starts everything, and ``merging`` turns
what happened into a run like any other. It is not a product for deployment: all keys follow from the seed.

It may import ``aggregation``, ``chain``, ``crypto``, ``execution``, ``kernel``, ``learning``, ``network``,
``peers``, ``protocols``, ``scenario``, ``simulation`` and the bottom layer.
"""
