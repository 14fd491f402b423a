"""Published data files: found in the data folder or downloaded into it, and compared with their checksum.

The folder is the environment's ``SIMDFL_DATA``, else ``data`` in the cache folder. A published MD5 finds
damage, not malice; what a run trained on is bound by the Merkle root in its manifest.

A copy that was unpacked or packed again is recognised by the checksums of what it holds.
"""

import hashlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path, PurePath
from typing import Literal

from simdfl.data.files.downloads import UnreachableError, download
from simdfl.data.files.unpacking import unpack
from simdfl.errors import UserError
from simdfl.inputs.named_files import data_folder as data_folder

Checking = Literal["published", "none"]


@dataclass(frozen=True)
class PublishedFile:
    """A file that its authors publish.

    Parameters
    ----------
    name : str
        Its name in the data folder.
    url : str
        Where it is downloaded from.
    algorithm : str
        ``md5`` or ``sha256``: whichever its authors, or the tools that fetch it, state.
    checksum : str
        Hexadecimal.
    members : mapping of str to str
        Checksums of what it holds when unpacked, by name.
    elsewhere : tuple of str
        Folders in which other tools keep it, absolute or inside the data folder.
    """

    name: str
    url: str
    algorithm: str
    checksum: str
    members: Mapping[str, str] = field(default_factory=dict, hash=False)
    elsewhere: tuple[str, ...] = ()

    def digest(self, content: bytes) -> str:
        """Return the checksum of some content, hexadecimal."""
        return hashlib.new(self.algorithm, content, usedforsecurity=False).hexdigest()


def name_data(name: str, checksum: Checking) -> str:
    """Return what data are called: like the published ones only if they had to be these.

    >>> name_data("mnist", "none")
    'data in the format of mnist'
    """
    return name if checksum == "published" else f"data in the format of {name}"


def read_file(where: str, path: Path) -> bytes:
    """Return the content of a file.

    Raises
    ------
    UserError
        If it cannot be read; `where` is the key path that the sentence begins with.
    """
    try:
        return path.read_bytes()
    except OSError as error:
        reason = "no such file" if isinstance(error, FileNotFoundError) else str(error)
        raise UserError(
            f"{where}: {path} cannot be read ({reason}); put it there, or set SIMDFL_DATA to its folder"
        ) from error


def obtain(where: str, file: PublishedFile, folder: Path, checksum: Checking = "published") -> bytes:
    """Return the content of a published file, downloaded first if the folder lacks it.

    Parameters
    ----------
    where : str
        Key path for messages.
    checksum : str
        ``none`` accepts other content in the same format that lies in the folder already; a download is always
        compared.

    Raises
    ------
    UserError
        If it is neither there nor can be downloaded, or has another checksum.
    """
    path = folder / file.name
    if not path.exists():
        _download(where, file, folder)
    content = read_file(where, path)
    if checksum == "published" and file.digest(content) != file.checksum:
        raise UserError(
            f"{where}: {path} has the {file.algorithm} sum {file.digest(content)}, published is {file.checksum}; "
            "delete it to download it again, or accept other data in its format by params.checksum: none"
        )
    return content


def find_copy(file: PublishedFile, folder: Path) -> dict[str, bytes] | None:
    """Return the members of a published file by name, from a copy in any packing; None if there is none."""
    names = {checksum: name for name, checksum in file.members.items()}
    found: dict[str, bytes] = {}
    for path in _candidates(file, folder) if names else ():
        with suppress(OSError):
            digests = ((file.digest(content), content) for content in unpack(path.read_bytes()))
            found |= {names[digest]: content for digest, content in digests if digest in names}
        if len(found) == len(names):
            return found
    return None


def _candidates(file: PublishedFile, folder: Path) -> Iterator[Path]:
    """Yield the files that are named like a published one or its members; that one alone if it is there."""
    own = folder / file.name
    if own.exists():
        yield own
        return
    stems = tuple(PurePath(name).name.partition(".")[0] for name in (file.name, *file.members))
    for place in dict.fromkeys([own.parent, folder, *(folder / other for other in file.elsewhere)]):
        with suppress(OSError):  # some tools write train-images.idx3-ubyte
            yield from (path for path in sorted(place.iterdir()) if path.name.replace(".", "-").startswith(stems))


def provide(where: str, file: PublishedFile, folder: Path) -> None:
    """Download a published file unless the folder has it, or there is a copy.

    Raises
    ------
    UserError
        If it cannot be downloaded.
    """
    if not (folder / file.name).exists() and find_copy(file, folder) is None:
        _download(where, file, folder)


def _download(where: str, file: PublishedFile, folder: Path) -> None:
    """Download a file into the folder atomically, and only if its checksum matches."""

    def check(content: bytes) -> None:
        if file.digest(content) != file.checksum:
            raise UserError(
                f"{where}: what {file.url} gave has the {file.algorithm} sum {file.digest(content)}, published "
                f"is {file.checksum}; get {file.name} from elsewhere and put it into {folder}"
            )

    try:
        download(file.url, folder / file.name, check)
    except UnreachableError as error:
        raise UserError(
            f"{where}: {file.name} is not in {folder} and {file.url} cannot be reached ({error}); put it "
            "there, or set SIMDFL_DATA to its folder"
        ) from error
    except OSError as error:
        raise UserError(
            f"{where}: {file.name} cannot be written to {folder} ({error}); choose another folder"
        ) from error
