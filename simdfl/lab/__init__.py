"""A page on which a class plays with the protocol: ``simdfl lab``.

``settings`` is all that a page can ask for. ``queue`` decides whose wish is computed next and keeps results,
``workers`` compute them, and ``server`` speaks to browsers; only the last one knows of the network.
``hosted_course`` is all that the lab knows of the course, which is built on it.
``what_if`` and ``partition`` complete a scenario from a pilot run.
``digits`` shows what a model reads, and ``backdoor`` what it reads in digits with a mark.

It may import ``aggregation``, ``chain``, ``crypto``, ``execution``, ``learning``, ``network``,
``results``, ``scenario``, ``simulation`` and the bottom layer.
"""
