"""The Vyper contracts of the package, compiled once and then read from the cache."""

import json
import re
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from hashlib import sha256
from importlib.metadata import version
from pathlib import Path
from typing import Any

from simdfl.support.folders import cache_folder, make_cache_folder, write_whole

SOURCES = Path(__file__).parent / "contracts"


@dataclass(frozen=True)
class Program:
    """A compiled contract: its code, its ABI and its storage layout."""

    init_code: bytes
    runtime_code: bytes
    abi: list[dict[str, Any]]
    storage: dict[str, Any]


@cache
def compile_vyper(path: Path, optimise: str = "gas", kept_in: Path | None = None) -> Program:
    """Return a compiled contract; compiling takes several seconds, so the result is cached.

    Parameters
    ----------
    path : Path
        The source. The modules that it imports lie beside it.
    optimise : {"gas", "codesize", "none"}
        The compiler's goal.
    kept_in : Path, optional
        The cache; by default a folder in the user's.
    """
    name = sha256("\0".join([version("vyper"), optimise, *_sources(path)]).encode()).hexdigest()
    kept = (kept_in or cache_folder("vyper")) / f"{name}.json"
    with suppress(OSError, ValueError, KeyError, TypeError):  # missing or damaged
        return _program(json.loads(kept.read_bytes()))
    made = _compile(path, optimise)
    with suppress(OSError):  # a read-only home is no reason not to run
        if kept_in is None:
            make_cache_folder("vyper")
        else:
            kept_in.mkdir(parents=True, exist_ok=True)
        write_whole(kept, json.dumps(made).encode())
    return _program(made)


def _sources(path: Path) -> list[str]:
    """Return the text of a contract and of all modules that it imports."""
    text = path.read_text(encoding="utf-8")
    imported = re.findall(r"^import (\w+)", text, re.MULTILINE)
    return [text, *(source for name in imported for source in _sources(path.with_name(f"{name}.vy")))]


def _program(made: dict[str, Any]) -> Program:
    code, runtime = (bytes.fromhex(made[name][2:]) for name in ("bytecode", "bytecode_runtime"))
    return Program(code, runtime, made["abi"], made["layout"].get("storage_layout", {}))


def _compile(path: Path, optimise: str) -> dict[str, Any]:
    import vyper
    from vyper.compiler.input_bundle import FilesystemInputBundle
    from vyper.compiler.settings import OptimizationLevel, Settings

    return vyper.compile_code(
        path.read_text(encoding="utf-8"),
        contract_path=path,
        input_bundle=FilesystemInputBundle([path.parent]),
        output_formats=["bytecode", "bytecode_runtime", "abi", "layout"],
        settings=Settings(evm_version="prague", optimize=OptimizationLevel.from_string(optimise)),
    )
