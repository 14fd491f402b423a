"""A compiled contract as an entry of ``Node.contracts``. This module works without the extra ``compiled``."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from contracts_model.terms import Terms
from simdfl.chain.compiled.artifacts import checked_abi, checked_bytecode, read_artifact
from simdfl.errors import BadArtifact, UserError, on_one_line
from simdfl.inputs.named_files import look_for
from simdfl.plugins.own_code import note_file
from simdfl.support.decoding import decode

Arguments = Sequence[Any] | Mapping[str, Any]
INSTALL = "pip install 'simdfl[compiled]'"


class Compiled:
    """A contract in EVM bytecode, for :attr:`Node.contracts`; running it needs the extra ``compiled``.

    Parameters
    ----------
    abi : list or str
        The compiler's ABI, parsed or as JSON.
    bytecode : bytes or str
        The creation bytecode, raw or in hexadecimal.
    args : sequence, mapping or callable
        The constructor's arguments, in order or by name, or a function that returns them for the run's
        ``Terms``. The name of another contract stands for its address.
    """

    def __init__(
        self,
        abi: Sequence[Mapping[str, Any]] | str,
        bytecode: bytes | str,
        args: Arguments | Callable[[Terms], Arguments] = (),
    ) -> None:
        with _blaming("Compiled"):
            self.abi = checked_abi(abi)
            self.bytecode = checked_bytecode(bytecode)
        self.args = args

    @classmethod
    def load(
        cls,
        path: str | os.PathLike[str],
        args: Arguments | Callable[[Terms], Arguments] = (),
        *,
        contract: str | None = None,
    ) -> Compiled:
        """Read an artifact of solc, Vyper, Hardhat or Foundry.

        A relative `path` is looked for beside the calling file, then in the working folder. `contract` chooses
        one of several contracts in the artifact, as ``Name`` or ``source:Name``.
        """
        caller = sys._getframe(1).f_globals
        written = os.fspath(path)
        stem, suffix = os.path.splitext(written)
        with _blaming(written):
            if suffix in (".sol", ".vy"):
                raise ValueError("simdfl does not compile sources; give the JSON file that your compiler writes")
            if suffix in (".abi", ".bin"):
                abi = _read(f"{stem}.abi", caller)
                bytecode = _read(f"{stem}.bin", caller)
            else:
                abi, bytecode = read_artifact(_read(written, caller), contract)
            return cls(checked_abi(abi), checked_bytecode(bytecode), args)

    def __repr__(self) -> str:
        return f"<Compiled: {len(self.bytecode):,} bytes>"


def _read(written: str, caller: Mapping[str, Any]) -> str:
    """Return the text of a file, which counts as a source of the calling module from now on."""
    file = look_for(written, [Path(caller.get("__file__") or "").parent, Path()])
    if file.path is None:
        raise BadArtifact(f"{written} {file.found.remark.replace('the scenario file', 'the file that loads it')}")
    note_file(caller.get("__name__", ""), file.path, file.digest)
    return decode(file.read())


@contextmanager
def _blaming(where: str) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise BadArtifact(on_one_line(f"{where}: {error}")) from None


def has_evm() -> bool:
    """Return whether the extra ``compiled`` is installed."""
    return all(map(find_spec, ("eth", "eth_abi")))


def require_evm() -> None:
    """Raise a UserError unless the extra ``compiled`` is installed."""
    if not has_evm():
        raise UserError(f"protocol.name: compiled contracts need the libraries py-evm and eth-abi; run {INSTALL}")
