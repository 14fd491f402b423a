"""BTARD (Gorbunov et al., 2022), the verified protocol's predecessor without a chain; begin at ``algorithm``."""

from simdfl.releases.old_modules import moved_from

__getattr__ = moved_from(__name__)
