"""From a sweep file to the scenarios of its runs; ``simdfl.execution`` runs them.

* ``sweep_file``: its keys
* ``axes``, ``random_search``: the choices of each axis, and the distributions of a random search
* ``points``: the plan: every point and seed, with its twin; ``pairing``: which runs share their random draws

It may import its parent's modules, and what these may; of the packages beside it, ``parsing``, ``resolve``,
``sections`` and ``validation``.
"""
