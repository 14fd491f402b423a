"""The blockchain: a slot-based block source that runs real contract calls, with mempool, fees and receipts.

``blockchain`` is the actor, with its ``mempool``, ``execution`` and ``forks``; ``profiles`` names chains, and
``channel`` is the peers' BFT sidechain. A peer sends through ``client`` and ``account``, bumps fees by
``bidding``, and reads ``view`` and ``history``. The contracts themselves are in ``contracts_model``;
``compiled`` runs a user's bytecode.

It may import ``crypto``, ``kernel``, ``network`` and the bottom layer.
"""
