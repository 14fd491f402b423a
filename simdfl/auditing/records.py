"""Reading a published file of records, one for each of some steps and contributors."""

from pathlib import Path

from simdfl.auditing.findings import Damaged
from simdfl.auditing.judging import Slot
from simdfl.auditing.reading import open_file, size_of

HEAD_BYTES = 12
"""Size of a record's header: step and contributor."""


class Records:
    """A file of fixed-size records, keyed by step and contributor.

    Parameters
    ----------
    name : str
        The file's name.
    size : int
        Bytes of a record behind its head.
    most : int
        Maximum number of records.
    """

    def __init__(self, folder: Path, name: str, size: int, most: int) -> None:
        self._folder, self._name, self._size = folder, name, size
        self.places: dict[Slot, int] = {}
        total, record = size_of(folder, name), HEAD_BYTES + size
        if total % record or total > record * most:
            raise Damaged(f"{name}: truncated, or longer than all gradients")
        with open_file(folder, name) as file:
            for at in range(0, total, record):
                file.seek(at)
                head = file.read(HEAD_BYTES)
                slot = int.from_bytes(head[:8], "little"), int.from_bytes(head[8:], "little")
                self.places[slot] = at + HEAD_BYTES

    def read(self, slot: Slot) -> bytes | None:
        """Return the record of a step and contributor, or None if there is none."""
        if slot not in self.places:
            return None
        with open_file(self._folder, self._name) as file:
            file.seek(self.places[slot])
            return file.read(self._size)
