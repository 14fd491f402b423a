"""Studies over many runs: every attack against every protocol, and what a cheating peer can gain.

It may import ``execution``, ``protocols``, ``results``, ``scenario``, ``simulation`` and the bottom layer.
"""
