"""The first stage: from what a user typed to one tree of plain values, each with its origin.

It opens no file and imports none of the user's code.

* ``yaml_text``, ``locate``: the YAML dialect, and the tree with the file and line of each value
* ``overrides``: ``--set``, and the changes of baselines and sweeps
* ``torch_objects``: the settings that an optimiser, a scheduler or a loss of torch brings along
* ``normalise``: units, spellings and short forms in their canonical form

It may import its parent's modules, and what these may, but no package beside it.
"""
