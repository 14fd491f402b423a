"""The third stage: a resolved tree becomes a ``Scenario``, or is refused.

* ``refusal``: the one call of the schema, and a sentence for each mistake
* ``hints``: the table of what to write in place of other tools' words

It may import its parent's modules, and what these may; of the packages beside it, only ``parsing``.
"""
