"""What is measured: the columns of all tables, and arithmetic on plain figures.

* ``table_columns``, ``figure_columns``: every column, declared once as a ``Column`` (``column_record``) with
  meaning, label, unit and type
* ``columns``: all of them by name
* ``measures``, ``key_labels``: headings and scales of those columns, and of varied keys
* ``run_metrics``: one run's figures as a row of a sweep
* ``overhead``, ``run_overhead``: targets and all ratios to the twin; what a single run keeps and says
  of them
* ``intervals``: confidence intervals and tests over seeds

It may import its parent's modules, and what these may, but no package beside it.
"""
