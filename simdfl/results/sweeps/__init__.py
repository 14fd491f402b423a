"""The numbers of a sweep, on which its text and its charts agree.

* ``sweep_tables``: makes and writes ``runs``, ``steps`` and ``points``
* ``estimates``: means and intervals by point
* ``design``, ``effects``, ``significance``: the axes that a sweep varies, which of them matter, and the test
* ``conditions``: sweeps that vary one factor at a time: what each condition costs, and which ones break training
* ``cost_split``: one-off and recurring costs
* ``facets``: the runs that a figure shows, and the keys of its lines and panels
* ``point_labels``: short names of points
* ``sweep_setup``, ``environments``: the settings that all runs share, and the libraries that computed them

It may import its parent's modules, and what these may; of the packages beside it, only ``metrics`` and
``storage``.
"""
