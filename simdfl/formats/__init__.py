"""What earlier releases have stored, in the terms of today's code. No other package knows how they differ.

* ``revisions``: the revisions of the rules; ``rules`` turns one into explicit arguments
* ``earlier_data``, ``earlier_models``, ``earlier_optimisers``: these as a revision made them
* ``defaults``, ``old_keys``: the frozen defaults, and keys that are gone
* ``manifests``, ``scenarios``, ``tables``: the files of a folder, completed in memory

It may import ``learning``, ``scenario`` and the bottom layer.
"""
