"""What the auditor provides, because a run folder must not: the pretrained base, and the code of an own model."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Provided:
    """What the auditor has named.

    Parameters
    ----------
    base : str, optional
        The pretrained model: a folder, or a name on the Hub that may be downloaded.
    code : Path, optional
        A Python file that may run, or a folder of such files.
    """

    base: str | None = None
    code: Path | None = None
