"""Results as tables, and the file formats of a run folder.

* ``tables``: the tables of a run or sweep; ``collecting`` makes them and the provenance from results in memory
* ``folder_reader``: reading a folder; ``run_files``: which files in it are simdfl's
* ``publication``: the files for auditors
* ``graph_copy``, ``perfetto``: a user's graph, and the timeline
* ``examples``, ``leakage``: a few training images, and reconstructed ones
* ``arrays``, ``spreadsheets``: Arrow arrays, and CSV that is safe to open

It may import its parent's modules, and what these may; of the packages beside it, only ``metrics``.
"""
