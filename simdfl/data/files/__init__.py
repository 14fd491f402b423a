"""Data files, before anything in them is a sample.

* ``packing``, ``sizes``, ``other_formats``: compression and encoding; limits; formats that are not read
* ``parquet``, ``records``, ``json_tables``, ``documents``: Parquet and Arrow; JSON; the text of a record
* ``data_folders``, ``folder_layout``, ``array_names``: what the names in a folder or in NumPy's files say
* ``published_files``, ``downloads``, ``unpacking``: finding a public data set, fetching it, and its archives

It may import only the bottom layer of simdfl.
"""
