"""Where things lie that belong to a user's machine and to no run: the cache folder.

The cache folder is ``SIMDFL_CACHE``, else ``simdfl`` under ``XDG_CACHE_HOME``, else ``~/.cache/simdfl``. What
lies in it may be deleted at any time. Nothing in a run's results depends on it. Only its owner can read it, and
:mod:`simdfl.support.cache_bounds` bounds its size.

Wherever a file lies, :func:`write_whole` writes it all or nothing. :func:`locked` keeps two processes
from writing one folder at once.
"""

import hashlib
import os
import platform
import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

OWNER_FOLDER = 0o700
OWNER_FILE = 0o600


def cache_folder(purpose: str) -> Path:
    """Return the folder that holds what is cached for a purpose, such as ``data``; it need not exist.

    >>> cache_folder("data").name
    'data'
    """
    chosen = os.environ.get("SIMDFL_CACHE")
    if chosen:
        return Path(chosen).expanduser() / purpose
    base = Path(os.environ.get("XDG_CACHE_HOME", ""))  # its specification has a relative path ignored
    return (base if base.is_absolute() else _home() / ".cache") / "simdfl" / purpose


def _home() -> Path:
    """Return the home folder; for a user without one, as in some containers, a path that cannot be written."""
    try:
        return Path.home()
    except RuntimeError:
        return Path(os.devnull)


def make_cache_folder(purpose: str) -> Path:
    """Return :func:`cache_folder`, made for its owner alone if it is missing; raise OSError if that fails.

    An existing folder keeps its mode, since ``SIMDFL_CACHE`` may name a place that has other uses.
    """
    folder = cache_folder(purpose)
    folder.parent.mkdir(OWNER_FOLDER, parents=True, exist_ok=True)
    folder.mkdir(OWNER_FOLDER, exist_ok=True)
    return folder


def close_to_others(path: Path) -> None:
    """Take all rights from other users; a link or their own file is left alone."""
    with suppress(OSError):  # some file systems have no modes
        about = path.lstat()
        if about.st_mode & 0o077 and about.st_uid == os.getuid() and not path.is_symlink():
            path.chmod(about.st_mode & OWNER_FOLDER)


def use_compilation_cache() -> None:
    """Let JAX keep what it compiles in the cache folder, unless the environment says otherwise.

    ``SIMDFL_COMPILATION_CACHE`` is ``off``, or names another folder; JAX's own variables, where they are set,
    come first. Each kind of processor has a folder of its own, since JAX does not tell them apart and
    instructions change bits. It must be called before jax is imported, since it speaks to jax by the environment,
    which also reaches child processes.
    """
    chosen = os.environ.get("SIMDFL_COMPILATION_CACHE", "on")
    if chosen == "off":
        return
    # On a full or read-only disk, JAX would warn for each program, which it then simply compiles.
    warnings.filterwarnings("ignore", "Error (reading|writing) persistent compilation cache entry")
    if "JAX_COMPILATION_CACHE_DIR" in os.environ:
        return
    # How JAX compresses its entries depends on the version of Python, but their keys do not.
    name = f"{processor_kind()}-{sys.implementation.cache_tag}"
    try:
        folder = (make_cache_folder("compiled") if chosen == "on" else Path(chosen)) / name
        folder.mkdir(OWNER_FOLDER, parents=True, exist_ok=True)
    except OSError:  # a read-only home is no reason not to run
        return
    if chosen == "on":
        close_to_others(folder)
    os.environ["JAX_COMPILATION_CACHE_DIR"] = str(folder.absolute())
    os.environ.setdefault("JAX_PERSISTENT_CACHE_MIN_COMPILE_TIME_SECS", "0.3")


@cache
def processor_kind() -> str:
    """Return a short name for this machine's kind of processor and its instructions."""
    try:
        lines = Path("/proc/cpuinfo").read_text(encoding="utf-8", errors="replace").splitlines()
        told = {line for line in lines if line.startswith(("model name", "flags", "Features", "CPU part"))}
    except OSError:
        told = {platform.processor()}
    return hashlib.sha256("\n".join([platform.machine(), *sorted(told)]).encode()).hexdigest()[:16]


def write_whole(target: Path, content: bytes, mode: int = 0o666) -> None:
    """Write a file all or nothing."""
    partial = target.with_name(f".{target.name}.{os.getpid()}")
    try:
        partial.unlink(missing_ok=True)  # in a stranger's folder, it may be a link to another file
        partial.touch(mode)
        partial.write_bytes(content)
        partial.replace(target)
    finally:
        partial.unlink(missing_ok=True)


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Wait until no other process or thread has locked a folder, which need not exist yet, and lock it.

    The lock is a hidden file beside the folder, removed at the end. Where the file system offers no locks, or the
    parent folder is read-only, the block runs without one.
    """
    folder = folder.resolve()
    path = folder.parent / f".{folder.name}.lock"
    try:
        folder.parent.mkdir(parents=True, exist_ok=True)
        file = _lock(path)
    except OSError:
        file = None
    try:
        yield
    finally:
        with suppress(OSError):
            path.unlink()
        if file is not None:
            os.close(file)


def is_in_use(path: Path) -> bool:
    """Return whether a process holds a lock on a file or folder; in doubt, it does."""
    import fcntl

    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        finally:
            os.close(descriptor)
    except OSError:
        return True
    return False


def _lock(path: Path) -> int:
    """Return a locked descriptor of the file that is at `path` now: the last holder removes its file."""
    import fcntl

    while True:
        file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o666)
        try:
            fcntl.flock(file, fcntl.LOCK_EX)
            with suppress(FileNotFoundError):
                if os.path.samestat(os.fstat(file), path.stat()):
                    return file
        except BaseException:
            os.close(file)
            raise
        os.close(file)
