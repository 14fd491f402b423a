"""Bulk messages as fluid flows that share links, for both engines.

``fairness`` computes max-min fair rates. ``flows`` decides when, and tells when each flow ends. ``connection``
queues the messages between two hosts, and ``loop`` runs each connection as a flow. These are plain functions on
the records of ``rows`` and ``agenda``, which run as they stand or compiled (``tables``, ``machine_code``).
``transfers`` is their Python side: messages, partitions and outages. Nothing here knows of inboxes, relays or
protocols.

It may import its parent's modules, and what these may; of the packages beside it, only ``compiled``.
"""
