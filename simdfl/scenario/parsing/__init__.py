"""The stages from what a user typed to values that the schema can check; ``scenario.load`` calls them.

* ``yaml_text``, ``locate``: the YAML dialect, and the file and line of each value
* ``overrides``: ``--set`` and the changes of baselines
* ``normalise``: units, spellings and short forms in their canonical form
* ``foreign_names``: other libraries' names
* ``recipes``: torch's optimisers, schedulers and losses as plain settings
* ``files``, ``site_files``: files that a scenario names
* ``peer_count``, ``regression_rate``, ``fallbacks``: defaults that follow from other settings
* ``error_messages``: the sentence for a value that the schema refuses
* ``conflicts``, ``misplaced``, ``edits``: refusals as data, cures for what belongs elsewhere, and their edits
* ``idioms``: other tools' words for our keys
* ``requests``: a command or call with its changes, and the changes that ask for a corrected scenario

It may import its parent's modules, and what these may; of the packages beside it, only ``sections``.
"""
