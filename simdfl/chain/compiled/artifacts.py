"""The ABI and the creation bytecode in the output of solc, Vyper, Hardhat and Foundry.

Every function here raises a ValueError that names the cure; its caller knows the file.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from simdfl.errors import nearest

Entry = dict[str, Any]
"""A function, event, error or constructor in an ABI, or one of its parameters."""

BYTECODE_KEYS = ("bytecode", "bin", "evm", "data", "object")
"""The keys, nested or not, under which tools keep the creation bytecode."""
NAMED_ENTRIES = ("function", "event", "error")
_BITS = "|".join(map(str, range(8, 257, 8)))
_BYTES = "|".join(map(str, range(1, 33)))
ABI_TYPE = re.compile(
    rf"(address|bool|string|function|tuple|u?int({_BITS})?|bytes({_BYTES})?|u?fixed({_BITS})x[1-7]?\d)"
    r"(\[([1-9]\d*)?\])*"
)
PLACEHOLDER = re.compile(r"__.{36}__")
"""solc's stand-in for the address of a library."""


def read_artifact(text: str, contract: str | None) -> tuple[Any, Any]:
    """Return the ABI and the bytecode of the named contract, or of the only one that has bytecode."""
    document = _parse(text)
    found = dict(_contracts_in(document))
    if not found:
        raise ValueError(_why_empty(document))
    chosen = found[_choose(found, contract)]
    return chosen["abi"], _bytecode_in(chosen)


def _parse(text: str) -> Any:
    text = re.sub(r"\A>>>.*", "", text)  # solcjs prints a remark before its JSON
    lines = sorted(filter(None, map(str.strip, text.splitlines())))
    if len(lines) == 2 and lines[0].startswith("0x") and lines[1].startswith("["):  # vyper -f abi,bytecode
        return {"bytecode": lines[0], "abi": lines[1]}
    try:
        return json.loads(text)
    except json.JSONDecodeError as error:
        raise ValueError(
            f"line {error.lineno} is not JSON ({error.msg}); give a compiler's output, such as that of "
            "solc --combined-json abi,bin or vyper -f combined_json"
        ) from None


def _contracts_in(document: Any, keys: tuple[str, ...] = ()) -> Iterator[tuple[str, Entry]]:
    """Yield every object with an ABI, as ``source:Name`` as far as the document names it."""
    if not isinstance(document, dict):
        return
    if "abi" in document:
        yield ":".join(keys) or _own_name(document), document
        return
    for key, inner in document.items():
        yield from _contracts_in(inner, keys if key in ("output", "contracts") else (*keys, key))


def _own_name(artifact: Entry) -> str:
    """Return the name that Hardhat or Foundry has written into the artifact of one contract."""
    match artifact:
        case {"contractName": str(name)}:
            return f"{artifact.get('sourceName', '')}:{name}".lstrip(":")
        case {"metadata": {"settings": {"compilationTarget": dict(target)}}}:
            return "".join(f"{source}:{name}" for source, name in target.items())
    return ""


def _why_empty(document: Any) -> str:
    errors = document.get("errors") if isinstance(document, dict) else None
    for error in errors if isinstance(errors, list) else ():
        if isinstance(error, dict) and error.get("severity") == "error":
            return (
                f"the compilation has failed ({error.get('message')!s:.200}); mend the source and compile again"
            )
    return "it holds no contract with an ABI and bytecode; let the compiler write both into one file"


def _choose(found: Mapping[str, Entry], contract: str | None) -> str:
    if contract is None or list(found) == [""]:
        fitting = [name for name, one in found.items() if _bytecode_in(one) not in ("", "0x")] or list(found)[:1]
    else:
        fitting = [name for name in found if contract in (name, _short(name))]
    if not fitting:
        hint = nearest(str(contract), map(_short, found))
        raise ValueError(f"it has no contract {contract!r}{hint}; choose one of {', '.join(found):.400}")
    if len(fitting) > 1:
        raise ValueError(f"it has several contracts ({', '.join(fitting):.400}); choose one with contract=")
    return fitting[0]


def _short(name: str) -> str:
    return re.split(r"[:/\\]", name)[-1].removesuffix(".vy")


def _bytecode_in(value: Any) -> Any:
    while isinstance(value, Mapping):
        value = next((value[key] for key in BYTECODE_KEYS if key in value), "")
    return "" if value is None else value


def checked_bytecode(bytecode: Any) -> bytes:
    """Return bytecode that is given as bytes or in hexadecimal.

    >>> checked_bytecode("0x6080").hex()
    '6080'
    """
    bytecode = _bytecode_in(bytecode)
    if isinstance(bytecode, bytes | bytearray):
        # The bytes of a .bin file are text; real code is never all hexadecimal digits.
        is_text = re.fullmatch(rb"(0x)?[0-9a-fA-F\s]+", bytecode)
        bytecode = bytecode.decode() if is_text else bytecode.hex()
    if isinstance(bytecode, str) and (placeholder := PLACEHOLDER.search(bytecode)):
        raise ValueError(
            f"the bytecode needs a library that is not linked ({placeholder[0]}); make the library's functions "
            "internal, and compile again"
        )
    try:
        code = bytes.fromhex(bytecode.strip().lower().removeprefix("0x"))
    except (ValueError, AttributeError):
        raise ValueError(f"the bytecode {bytecode!r:.40} is not hexadecimal; give the compiler's own") from None
    if not code:
        raise ValueError(
            "there is no creation bytecode; ask the compiler for it, and take a contract that is neither "
            "abstract nor an interface"
        )
    return code


def checked_abi(abi: Any) -> list[Entry]:
    """Return a copy of an ABI, given as a list or as JSON, in which every entry has a type and inputs."""
    try:
        entries = json.loads(json.dumps(json.loads(abi) if isinstance(abi, str | bytes) else abi, sort_keys=True))
    except (ValueError, TypeError):
        entries = None
    if not isinstance(entries, list):
        raise ValueError(f"the ABI {abi!r:.40} is not a JSON list; give the compiler's own")
    for number, entry in enumerate(entries, 1):
        if not _is_entry(entry):
            raise ValueError(f"entry {number} of the ABI is malformed ({entry!r:.80}); give the compiler's own")
    return [{"type": "function", "inputs": []} | entry for entry in entries]


def _is_entry(entry: Any) -> bool:
    if not isinstance(entry, dict):
        return False
    kind = entry.get("type", "function")
    is_named = kind in NAMED_ENTRIES and _is_name(entry.get("name"))
    is_known = is_named or kind in ("constructor", "receive", "fallback")
    return is_known and all(_are_parameters(entry.get(key, [])) for key in ("inputs", "outputs"))


def _is_name(name: Any) -> bool:
    return isinstance(name, str) and name.isascii() and name.replace("$", "_").isidentifier()


def _are_parameters(parameters: Any) -> bool:
    return isinstance(parameters, list) and all(map(_is_parameter, parameters))


def _is_parameter(parameter: Any) -> bool:
    if not isinstance(parameter, dict) or not ABI_TYPE.fullmatch(str(parameter.get("type"))):
        return False
    return not parameter["type"].startswith("tuple") or _are_parameters(parameter.get("components") or None)
