"""Publicly verifiable secret sharings behind one interface.

All give secrets to the same receivers; they differ in how a dealer proves that the shares fit together. ``ldei``
is the smallest and fastest and can pack many secrets into one sharing, ``schoenmakers`` is the simplest.

It may import its parent's modules, and what these may; of the packages beside it, only ``groups``.
"""

from simdfl.crypto.sharing.base import Dealing, Setting, SharingScheme
from simdfl.crypto.sharing.ldei import Ldei
from simdfl.crypto.sharing.schoenmakers import Schoenmakers
from simdfl.crypto.sharing.scrape import Scrape
from simdfl.crypto.sharing.transcript import Transcript

SHARINGS: dict[str, SharingScheme] = {
    "ldei": Ldei(),
    "scrape": Scrape(),
    "schoenmakers": Schoenmakers(),
}

__all__ = [
    "SHARINGS",
    "Dealing",
    "Ldei",
    "Schoenmakers",
    "Scrape",
    "Setting",
    "SharingScheme",
    "Transcript",
]
