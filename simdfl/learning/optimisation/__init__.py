"""What is done with a gradient: optimiser steps, learning rates, and compression.

* ``optimisers``, ``own_optimisers``: the optimisers by name, and the adapter for any optax transformation
* ``forecast``: the outer optimiser of a job with overlap
* ``local_optimisers``: those of local steps, which a validator must reproduce bit for bit
* ``schedules``: the learning rate by step
* ``compression``: quantisation, top-k and error feedback

It may import its parent's modules, and what these may; of the packages beside it, only ``portable``.
"""
