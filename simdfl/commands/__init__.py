"""The commands of ``simdfl``; :mod:`simdfl.cli` dispatches to them.

A module that declares arguments is loaded for ``simdfl --help``, so it imports numpy and all else that is heavy
inside its functions. ``doctor`` and ``live`` hold work, and are loaded only when they run.

It may import ``auditing``, ``chain``, ``course``, ``execution``, ``lab``, ``learning``, ``live``, ``planning``,
``results``, ``scenario``, ``simulation``, ``studies`` and the bottom layer.
"""
