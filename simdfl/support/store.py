"""Results on disk that survive ``kill -9``: an append-only file of pure results by content.

A run cannot be frozen, since its peers are generators in the middle of their lives. But it is deterministic: run
again it makes the same steps, and what took long (gradients, proofs, aggregates) can be read back, not computed.
So a checkpoint is this file, and resuming is a quick replay up to where the run was, then going on.

Each record carries a checksum. What follows a damaged record (the torn tail of a killed process) is dropped and
computed again. The header binds the file to one scenario, revision and arithmetic. A key holds *everything*
that a result depends on, as in :mod:`simdfl.support.memo`.
"""

import fcntl
import hashlib
import os
import struct
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from simdfl.errors import UserError, WrongPlace
from simdfl.support.folders import OWNER_FILE, OWNER_FOLDER

MAGIC = b"simdfl.store.v1\n"
KEY_BYTES = CONTEXT_BYTES = 32
CHECK_BYTES = 8
LENGTH = struct.Struct("<I")
HEAD_BYTES = LENGTH.size + KEY_BYTES
HEADER_BYTES = len(MAGIC) + CONTEXT_BYTES


class Nothing:
    """A store that remembers nothing: every result is computed."""

    failure = ""
    """The system's reason, once the disk has refused a write; from then on nothing more is kept."""

    def find(self, kind: str, parts: Sequence[bytes]) -> bytes | None:
        """Return None."""
        return None

    def keep(self, kind: str, parts: Sequence[bytes], value: bytes) -> None:
        """Forget it."""

    def get(self, kind: str, parts: Sequence[bytes], compute: Callable[[], bytes]) -> bytes:
        """Return the result of `compute`.

        >>> Nothing().get("square", [b"2"], lambda: b"4")
        b'4'
        """
        value = self.find(kind, parts)
        if value is None:
            value = compute()
            self.keep(kind, parts, value)
        return value

    def flush(self) -> None:
        """Do nothing."""

    def close(self) -> None:
        """Do nothing."""


NOTHING = Nothing()


class Store(Nothing):
    """A store in one file, which only its owner can read: gradients reveal samples.

    Parameters
    ----------
    path : Path
        The file; made if it does not exist.
    context : bytes
        32 bytes that name scenario, revision and arithmetic.
    most_bytes : int
        Size from which on nothing is added; what is missing is computed again.
    resume : bool
        False: what an earlier run left is dropped.

    Raises
    ------
    UserError
        If the file belongs to something else, or another process uses it.
    """

    def __init__(self, path: Path, context: bytes, most_bytes: int, resume: bool) -> None:
        self._path = path
        self._most_bytes = most_bytes
        self._places: dict[bytes, tuple[int, int]] = {}
        self.found = 0
        path.parent.mkdir(OWNER_FOLDER, parents=True, exist_ok=True)
        self._file: BinaryIO = os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT, OWNER_FILE), "r+b")
        self._lock()
        with suppress(OSError):  # an existing file may be open to all
            os.fchmod(self._file.fileno(), OWNER_FILE)
        size = self._read(context) if resume else 0
        self._file.truncate(size)
        self._end = size
        if not size:
            self._append(MAGIC + context)
        self.flush()

    def _lock(self) -> None:
        try:
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            self._file.close()
            raise WrongPlace(
                f"{self._path}: another run uses it; wait for it, or choose another folder"
            ) from error

    def _read(self, context: bytes) -> int:
        """Index all whole records; return where they end, 0 for a file without a whole header."""
        header = self._file.read(HEADER_BYTES)
        if len(header) < HEADER_BYTES:
            return 0
        if header != MAGIC + context:
            self._file.close()
            raise UserError(
                f"{self._path}: holds the progress of another scenario, revision of simdfl, library or machine; "
                f"run without --resume to start again"
            )
        end = HEADER_BYTES
        while (record := self._read_record()) is not None:
            key, length = record
            self._places[key] = (end + HEAD_BYTES, length)
            end += HEAD_BYTES + length + CHECK_BYTES
        return end

    def _read_record(self) -> tuple[bytes, int] | None:
        head = self._file.read(HEAD_BYTES)
        if len(head) < HEAD_BYTES:
            return None
        [length] = LENGTH.unpack_from(head)
        if length > self._most_bytes:
            return None
        rest = self._file.read(length + CHECK_BYTES)
        if len(rest) < length + CHECK_BYTES or _check(head, rest[:length]) != rest[length:]:
            return None
        return head[LENGTH.size :], length

    def find(self, kind: str, parts: Sequence[bytes]) -> bytes | None:
        """Return the value kept under `kind` and `parts`, or None."""
        place = self._places.get(_key(kind, parts))
        if place is None:
            return None
        offset, length = place
        self.found += 1
        return os.pread(self._file.fileno(), length, offset)

    def keep(self, kind: str, parts: Sequence[bytes], value: bytes) -> None:
        """Append a value, unless the file or the disk is full."""
        size = HEAD_BYTES + len(value) + CHECK_BYTES
        if self.failure or self._end + size > self._most_bytes:
            return
        key = _key(kind, parts)
        head = LENGTH.pack(len(value)) + key
        place = (self._end + HEAD_BYTES, len(value))
        self._append(head + value + _check(head, value))
        if not self.failure:
            self._places[key] = place

    def _append(self, raw: bytes) -> None:
        left = memoryview(raw)
        try:
            while left:
                written = os.pwrite(self._file.fileno(), left, self._end)
                self._end += written
                left = left[written:]
        except OSError as error:
            self.failure = str(error.strerror)

    def flush(self) -> None:
        """Bring everything so far to the disk."""
        try:
            os.fsync(self._file.fileno())
        except OSError as error:
            self.failure = str(error.strerror)

    def close(self) -> None:
        """Flush, and let others use the file."""
        self.flush()
        self._file.close()


def _key(kind: str, parts: Sequence[bytes]) -> bytes:
    """Return a hash of an injective encoding: every part with its length."""
    pieces = [kind.encode(), *parts]
    return hashlib.sha256(b"".join(len(piece).to_bytes(8, "little") + piece for piece in pieces)).digest()


def _check(head: bytes, value: bytes) -> bytes:
    return hashlib.blake2b(head + value, digest_size=CHECK_BYTES).digest()
