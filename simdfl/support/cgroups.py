"""The limits that Linux's control groups, of version 1 or 2, put on this process.

Docker's ``--cpus`` and Kubernetes' limits are quotas of processor time: the process still sees all cores.
"""

from collections.abc import Iterator
from math import inf
from pathlib import Path

MEMBERSHIP = Path("/proc/self/cgroup")
GROUPS = Path("/sys/fs/cgroup")


def cpu_quota() -> float:
    """Return the processor time that is allowed, in cores; infinite without a limit."""
    quotas = [inf]
    for folder in _folders("cpu"):
        match _numbers(folder, "cpu.max") or _numbers(folder, "cpu.cfs_quota_us", "cpu.cfs_period_us"):
            case [allowed_us, period_us]:
                quotas.append(allowed_us / period_us)
    return min(quotas)


def memory_limit_bytes() -> float:
    """Return the memory that is allowed; infinite without a limit."""
    limits = [inf]
    for folder in _folders("memory"):
        limits += _numbers(folder, "memory.max") or _numbers(folder, "memory.limit_in_bytes")
    return min(limits)


def _folders(controller: str) -> Iterator[Path]:
    """Yield this process's group and all above it; a container may have its own group mounted as the root."""
    for line in _text(MEMBERSHIP).splitlines():
        controllers, _, group = line.partition(":")[2].partition(":")
        if not controllers or controller in controllers.split(","):
            root = GROUPS / controller if controllers else GROUPS
            own = Path(group.lstrip("/"))
            yield from (root / level for level in (own, *own.parents))


def _numbers(folder: Path, *names: str) -> list[int]:
    """Return the positive numbers in files; ``max`` and -1, which stand for no limit, are left out."""
    words = [word for name in names for word in _text(folder / name).split()]
    return [int(word) for word in words if word.isdecimal() and int(word)]


def _text(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8", errors="surrogateescape")
    except OSError:
        return ""
