"""A peer's part in the PVSS randomness beacon: dealing, reveal and reconstruction."""

from simdfl.releases.old_modules import moved_from

__getattr__ = moved_from(__name__)
