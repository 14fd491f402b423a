"""Utilities that know nothing of federated learning: the machine, caches, stores and encodings."""
