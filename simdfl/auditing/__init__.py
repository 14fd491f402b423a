"""The public audit: a second, independent reading of what a run has published.

Nothing here is imported from where peers live (protocols, peers, simulation): what a peer computes and what an
auditor computes meet only in the published bytes. Shared are pure functions: contracts, cryptography, what the
settings of a manifest mean, and the update that a peer owes (:mod:`simdfl.learning.owed`).

Read :mod:`~simdfl.auditing.inspection` first: it is the audit from its first file to its last finding.

It may import ``aggregation``, ``chain``, ``crypto``, ``formats``, ``learning``, ``scenario`` and the bottom
layer.
"""
