"""Copies on disk of files that are only in memory, for code that needs a path.

They lie in a temporary folder that only its owner can enter, and end with the last run of this process. The
process locks and marks the folder, so a later one can tell that of a killed process, and remove it.
"""

import atexit
import fcntl
import hashlib
import os
import shutil
import tempfile
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from simdfl.errors import UserError
from simdfl.support.folders import OWNER_FILE, is_in_use, write_whole

PREFIX = "simdfl-copies-"


class TemporaryCopies:
    """The copies of one process, whose threads may run several jobs at once."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._runs = 0
        self._folder: Path | None = None
        self._cleanup = ExitStack()

    def path_of(self, name: str, digest: str, content: bytes) -> Path:
        """Return the path of a copy with this file name. One that is made outside any run may last until exit.

        Raises
        ------
        UserError
            If it cannot be written.
        """
        try:
            with self._mutex:
                copy = (self._folder or self._make_folder()) / digest / name
                if not copy.exists():
                    copy.parent.mkdir(exist_ok=True)
                    write_whole(copy, content, OWNER_FILE)
                return copy
        except OSError as error:
            raise UserError(
                f"{name}: its temporary copy cannot be written ({error.strerror}); make room, or name another "
                "folder by the environment's TMPDIR"
            ) from error

    def _make_folder(self) -> Path:
        self._folder = Path(tempfile.mkdtemp(prefix=PREFIX))
        descriptor = os.open(self._folder, os.O_RDONLY)
        self._cleanup.callback(os.close, descriptor)
        self._cleanup.callback(shutil.rmtree, self._folder, ignore_errors=True)
        with suppress(OSError):  # some network file systems have no locks
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            _mark_of(self._folder).touch(OWNER_FILE)
        return self._folder

    @contextmanager
    def during_run(self) -> Iterator[None]:
        """Keep the copies during a block, and remove them when no such block is left."""
        with self._mutex:
            self._runs += 1
        try:
            yield
        finally:
            with self._mutex:
                self._runs -= 1
                if not self._runs:
                    self.remove()

    def remove(self) -> None:
        """Remove all copies now."""
        self._cleanup.close()
        self._folder = None


COPIES = TemporaryCopies()
atexit.register(COPIES.remove)


def _mark_of(folder: Path) -> Path:
    """Return the file which says that simdfl has made and locked this very folder, on this machine.

    It is valid neither in a user's copy of the folder, nor on another machine, which might not see the lock.
    """
    place = os.fsencode(f"{os.uname().nodename}/{folder.name}")
    return folder / f".locked-{hashlib.sha256(place).hexdigest()[:16]}"


def remove_abandoned() -> None:
    """Remove the copies that killed processes of this user have left."""
    with suppress(OSError):  # there may be no temporary folder at all
        for folder in Path(tempfile.gettempdir()).glob(f"{PREFIX}*"):
            with suppress(OSError):
                if folder.lstat().st_uid == os.getuid() and _mark_of(folder).exists() and not is_in_use(folder):
                    shutil.rmtree(folder)
