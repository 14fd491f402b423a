"""Which training samples each peer holds.

* ``partitioners``: the partitions by name, such as IID and Dirichlet
* ``private_shards``: commitments to private data, and the disclosure of a batch to validators
* ``peer_data``: data and partition from the settings, alike for a run and its audit

It may import its parent's modules, and what these may, but no package beside it.
"""
