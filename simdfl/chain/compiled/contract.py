"""A compiled contract as an entry of ``Node.contracts``. This module works without the extra ``compiled``."""

import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence, Sized
from contextlib import contextmanager
from importlib.util import find_spec
from numbers import Integral
from pathlib import Path
from typing import Any, BinaryIO

from contracts_model.terms import Terms
from simdfl.chain.compiled.artifacts import checked_abi, checked_bytecode, hexadecimal, read_artifact
from simdfl.chain.compiled.linking import links_in
from simdfl.errors import BadArtifact, UserError, on_one_line
from simdfl.inputs.named_files import look_for
from simdfl.limits import ARTIFACT_BYTES
from simdfl.plugins.own_code import in_the_users_terms, note_file
from simdfl.support.decoding import decode
from simdfl.units import format_bytes

Arguments = Sequence[Any] | Mapping[str, Any]
Value = int | Callable[[Terms], int] | None
INSTALL = "pip install 'simdfl[compiled]'"


class Compiled:
    """A contract in EVM bytecode, for :attr:`Node.contracts`; running it needs the extra ``compiled``.

    Parameters
    ----------
    abi : list or str
        The compiler's ABI, parsed or as JSON.
    bytecode : bytes or str
        The creation bytecode, raw or in hexadecimal. Each library that it needs is linked to the contract with
        that library's name.
    args : sequence, mapping or callable
        The constructor's arguments, in order or by name, or a function that returns them for the run's
        ``Terms``. The name of another contract stands for its address.
    value_wei : int or callable, optional
        The ether that the constructor gets from the owner, or a function that returns it for the ``Terms``. By
        default the first contract gets the reward pool if its constructor is payable, and the others nothing.
    deploy : bool
        If False, it is not deployed before the run, and needs no bytecode. Nodes use its ABI with an
        ``address``, or deploy it themselves by submitting to its ``"constructor"``.
    """

    def __init__(
        self,
        abi: Sequence[Mapping[str, Any]] | str,
        bytecode: bytes | str = "",
        args: Arguments | Callable[[Terms], Arguments] = (),
        *,
        value_wei: Value = None,
        deploy: bool = True,
    ) -> None:
        with _blaming("Compiled"):
            self.abi = checked_abi(abi)
            self.bytecode = checked_bytecode(bytecode, deploy)
            self.links = links_in(hexadecimal(bytecode))
            has_args = not isinstance(args, Sized) or len(args) > 0
            if not deploy and (has_args or value_wei is not None):
                raise ValueError('with deploy=False, give args and value_wei to submit(name, "constructor", ...)')
        self.args, self.value_wei, self.deploy = args, value_wei, bool(deploy)

    @classmethod
    def load(
        cls,
        path: str | os.PathLike[str],
        args: Arguments | Callable[[Terms], Arguments] = (),
        *,
        contract: str | None = None,
        value_wei: Value = None,
        deploy: bool = True,
    ) -> Compiled:
        """Read an artifact of solc, Vyper, Hardhat, Foundry, Truffle, Brownie or Ape.

        A relative `path` is looked for beside the calling file, then in the working folder. `contract` chooses
        one of several contracts in the artifact, as ``Name`` or ``source:Name``. With ``deploy=False``, the file
        may hold an ABI alone.
        """
        caller = sys._getframe(1).f_globals
        written = os.fspath(path)
        stem, suffix = os.path.splitext(written)
        with _blaming(written):
            if suffix in (".sol", ".vy"):
                raise ValueError("simdfl does not compile sources; give the JSON file that your compiler writes")
            if suffix in (".abi", ".bin"):
                abi = _read(f"{stem}.abi", caller)
                bytecode = _read(f"{stem}.bin", caller, is_needed=deploy or suffix == ".bin")
            else:
                abi, bytecode = read_artifact(_read(written, caller), contract, deploy)
            checked_bytecode(bytecode, deploy)  # so that a mistake names the file
            if value_wei is None and deploy:  # a subclass need not take these two
                return cls(checked_abi(abi), bytecode, args)
            return cls(checked_abi(abi), bytecode, args, value_wei=value_wei, deploy=deploy)

    def __repr__(self) -> str:
        return f"<Compiled: {len(self.bytecode):,} bytes>"


def given_value_wei(name: str, kind: Compiled, terms: Terms) -> int | None:
    """Return the ether that the user has chosen for a constructor; a UserError if that is no amount."""
    with in_the_users_terms():
        value = kind.value_wei(terms) if callable(kind.value_wei) else kind.value_wei
    if kind.value_wei is not None and not (isinstance(value, Integral) and 0 <= int(value) < 1 << 128):
        raise UserError(
            f"protocol.name: the contract {name!r} has the value_wei {value!r:.40}; give a whole number of wei, "
            "such as 10**18"
        )
    return None if value is None else int(value)


def _read(written: str, caller: Mapping[str, Any], is_needed: bool = True) -> str:
    """Return the text of a file, which counts as a source of the calling module from now on."""
    file = look_for(written, [Path(caller.get("__file__") or "").parent, Path()], check=_check_size)
    if file.path is None and not is_needed:
        return ""
    if file.path is None:
        raise BadArtifact(f"{written} {file.found.remark.replace('the scenario file', 'the file that loads it')}")
    note_file(caller.get("__name__", ""), file.path, file.digest)
    return decode(file.read())


def _check_size(file: BinaryIO, name: str) -> None:
    with _blaming(name):
        if (size_bytes := file.seek(0, os.SEEK_END)) > ARTIFACT_BYTES:
            raise ValueError(
                f"it has {format_bytes(size_bytes)}, and the limit is {format_bytes(ARTIFACT_BYTES)}; let the "
                "compiler write only the ABI and the bytecode"
            )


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
