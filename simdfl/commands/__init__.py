"""The commands of ``simdfl``; :mod:`simdfl.cli` dispatches to them."""
