"""Resumable downloads with a progress bar, safe for concurrent processes.

What has arrived lies in a hidden file beside the target. That file is also the lock: other processes wait for it,
and then find the target.
"""

import fcntl
import os
import sys
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from http.client import HTTPException, IncompleteRead
from pathlib import Path
from typing import IO, Any
from urllib.error import HTTPError

from simdfl.errors import SimdflError

CONNECT_S = 20.0
CHUNK_BYTES = 1 << 16
SHOWN_BYTES = 1 << 20
"""Smaller downloads show no progress."""


class UnreachableError(SimdflError):
    """The server did not send the whole file; the text is the reason."""


def download(url: str, target: Path, check: Callable[[bytes], None]) -> None:
    """Download a file to `target`, unless another process does so meanwhile.

    Parameters
    ----------
    target : Path
        It appears whole or not at all.
    check : callable
        Gets the content, and raises if that is not the file. Then nothing is kept.

    Raises
    ------
    UnreachableError
        If the transfer fails. The next call goes on from what has arrived.
    OSError
        If the folder cannot be written.
    """
    with _partial_file(target) as partial:
        if target.exists():
            partial.truncate(0)
            return
        for chunk in _rest(url, partial, target.name):
            partial.write(chunk)
        partial.seek(0)
        try:
            check(partial.read())
        except Exception:
            partial.truncate(0)
            raise
        os.replace(partial.name, target)


@contextmanager
def _partial_file(target: Path) -> Iterator[IO[bytes]]:
    """Yield the locked file of what has arrived; if it stays empty, it goes with the folders made for it."""
    path = target.with_name(f".{target.name}.partial")
    made = [folder for folder in path.parents if not folder.exists()]
    while True:
        path.parent.mkdir(parents=True, exist_ok=True)
        with open(path, "a+b", opener=lambda name, flags: os.open(name, flags | os.O_NOFOLLOW, 0o666)) as file:
            with suppress(OSError):  # some network file systems have no locks
                fcntl.flock(file, fcntl.LOCK_EX)
            if not _is_at(path, file):
                continue  # whoever held the lock has moved it
            try:
                yield file
            finally:
                if not file.seek(0, os.SEEK_END):
                    with suppress(OSError):
                        path.unlink()
                        for folder in made:
                            folder.rmdir()
            return


def _is_at(path: Path, file: IO[bytes]) -> bool:
    """Return whether an open file still has this path; another process may remove that at any moment."""
    try:
        return os.path.samestat(path.stat(), os.fstat(file.fileno()))
    except FileNotFoundError:
        return False


def _rest(url: str, partial: IO[bytes], name: str) -> Iterator[bytes]:
    """Yield what `partial` lacks; it is emptied first if the server sends the file from its start."""
    try:
        with _ask(url, partial.seek(0, os.SEEK_END)) as answer:
            if answer.status != HTTPStatus.PARTIAL_CONTENT:
                partial.truncate(0)
            done, length = partial.seek(0, os.SEEK_END), answer.headers.get("Content-Length")
            total = done + int(length) if length else None
            with _bar(name, done, total) as advance:
                while chunk := answer.read(CHUNK_BYTES):
                    yield chunk
                    done += len(chunk)
                    advance(done)
            if total is not None and done < total:
                raise IncompleteRead(b"")
    except IncompleteRead as error:
        raise UnreachableError("the download was cut; start again to go on with it") from error
    except (OSError, ValueError, HTTPException) as error:  # URLError is an OSError
        if isinstance(error, HTTPError):
            error.close()
        raise UnreachableError(str(getattr(error, "reason", error))) from error


def _ask(url: str, offset: int) -> Any:
    """Return the server's answer to a request for the bytes from `offset` on."""
    # On macOS urllib asks the system for its proxies, which is not safe in a forked process.
    proxies = urllib.request.getproxies_environment() if sys.platform == "darwin" else None
    opener = urllib.request.build_opener(urllib.request.ProxyHandler(proxies))
    request = urllib.request.Request(url, headers={"Range": f"bytes={offset}-"} if offset else {})
    try:
        return opener.open(request, timeout=CONNECT_S)
    except HTTPError as error:
        if not offset or error.code != HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
            raise
        error.close()
        return _ask(url, 0)


@contextmanager
def _bar(name: str, done: int, total: int | None) -> Iterator[Callable[[int], None]]:
    """Yield a callback for the bytes received: it moves a bar on a terminal; elsewhere one line is printed."""
    is_long = total is None or total >= SHOWN_BYTES
    if not (is_long and sys.stderr.isatty()):
        if is_long:
            print(f"downloading {name}" + (f", {total / 1e6:.0f} MB" if total else ""), file=sys.stderr)
        yield lambda done: None
        return
    from rich import progress
    from rich.console import Console

    columns = (progress.BarColumn(bar_width=30), progress.DownloadColumn(), progress.TimeRemainingColumn())
    with progress.Progress(f"downloading {name}", *columns, console=Console(stderr=True)) as bars:
        task = bars.add_task(name, total=total, completed=done)
        yield lambda done: bars.update(task, completed=done)
