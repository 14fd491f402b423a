"""What keeps programs and stored results of earlier releases working: ``docs/reference/compatibility.md``.

Nothing here imports a heavy library.

It may import only the bottom layer of simdfl.
"""
