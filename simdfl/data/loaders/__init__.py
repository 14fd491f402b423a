"""Readers that turn files and Python objects into a ``Dataset``.

* ``images``, ``leaf``, ``synthetic_users``: MNIST, Fashion-MNIST and CIFAR-10; LEAF's files; FedProx's generator
* ``texts``, ``text_files``: windows of tokens, and the files that hold text
* ``tables``: the data set ``table``; ``frames`` reads its file formats, and ``table_records`` makes samples of
  rows
* ``features``, ``spellings``, ``row_numbers``, ``dirty_cells``: encoding columns; variant spellings; index
  columns; words among numbers
* ``bag_of_words``, ``text_columns``: hashing sentences, and finding them in a table; ``foresight`` tells a
  scenario that its samples will be sparse
* ``image_folders``, ``array_files``: the data sets ``image_folder`` and ``arrays``
* ``pixels``, ``image_arrays``: decoding image files; the order of axes and the scale of images in arrays
* ``own_arrays``, ``containers``: data given in Python

It may import ``files``, ``libraries``, ``tabular`` and the bottom layer of simdfl.
"""
