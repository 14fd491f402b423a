"""The ABI and the creation bytecode in the output of solc and Vyper, and of the tools around them.

Every function here raises a ValueError that names the cure; its caller knows the file.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from simdfl.chain.compiled.linking import PLACEHOLDER, short_name, with_names
from simdfl.errors import nearest
from simdfl.support.nesting import is_deeper

Entry = dict[str, Any]
"""A function, event, error or constructor in an ABI, or one of its parameters."""

BYTECODE_KEYS = ("bytecode", "deploymentBytecode", "bin", "evm", "data", "object")
"""The keys, nested or not, under which tools keep the creation bytecode."""
CONTAINERS = ("output", "contracts", "contractTypes")
"""The keys that are no part of a contract's name."""
NAMED_ENTRIES = ("function", "event", "error")
_BITS = "|".join(map(str, range(8, 257, 8)))
_BYTES = "|".join(map(str, range(1, 33)))
ABI_TYPE = re.compile(
    rf"(address|bool|string|function|tuple|u?int({_BITS})?|bytes({_BYTES})?|u?fixed({_BITS})x[1-7]?\d)"
    r"(\[([1-9]\d*)?\])*"
)
LIBRARY_TYPE = re.compile(r".* storage|[A-Z][\w$.]*(\[\d*\])*")
"""A storage pointer, or an enum or contract by its name: solc writes these only for functions of libraries."""
MOST_LEVELS = 500
"""The deepest nesting of an artifact, which may hold a syntax tree."""
MOST_ABI_LEVELS = 64
"""The same of an ABI, and of the dimensions of one of its arrays."""


def read_artifact(text: str, contract: str | None, needs_code: bool = True) -> tuple[Any, Any]:
    """Return the ABI and the bytecode of the named contract, or of the only one that has bytecode.

    Unless it `needs_code`, the text may be an ABI alone.
    """
    document = _parse(text)
    if isinstance(document, list) and not needs_code:
        return document, ""
    found = dict(_contracts_in(document))
    if not found:
        raise ValueError(_why_empty(document))
    chosen = found[_choose(found, contract, needs_code)]
    return chosen["abi"], hexadecimal(chosen, found)


def _parse(text: str) -> Any:
    text = re.sub(r"\A>>>.*", "", text)  # solcjs prints a remark before its JSON
    lines = sorted(filter(None, map(str.strip, text.splitlines())))
    if len(lines) == 2 and lines[0].startswith("0x") and lines[1].startswith("["):  # vyper -f abi,bytecode
        return {"bytecode": lines[0], "abi": lines[1]}
    if is_deeper(text.encode(errors="replace"), MOST_LEVELS):
        raise ValueError(f"it is nested more than {MOST_LEVELS} levels deep; give only the ABI and the bytecode")
    try:
        return json.loads(text, parse_int=lambda digits: int(digits[:100]))  # an ABI holds no numbers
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
        yield from _contracts_in(inner, keys if key in CONTAINERS else (*keys, key))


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


def _choose(found: Mapping[str, Entry], contract: str | None, needs_code: bool) -> str:
    if contract is not None and list(found) != [""]:
        fitting = [name for name in found if contract in (name, short_name(name))]
    elif needs_code:
        fitting = [name for name, one in found.items() if _bytecode_in(one)[0] not in ("", "0x")]
        fitting = fitting or list(found)[:1]
    else:
        fitting = list(found)
    if not fitting:
        hint = nearest(str(contract), map(short_name, found))
        raise ValueError(f"it has no contract {contract!r}{hint}; choose one of {', '.join(found):.400}")
    if len(fitting) > 1:
        raise ValueError(f"it has several contracts ({', '.join(fitting):.400}); choose one with contract=")
    return fitting[0]


def _bytecode_in(value: Any) -> tuple[Any, Any]:
    """Return the creation bytecode, and the link references that stand beside it."""
    references = None
    while isinstance(value, Mapping):
        references = value.get("linkReferences", references)
        value = next((value[key] for key in BYTECODE_KEYS if key in value), "")
    return "" if value is None else value, references


def hexadecimal(given: Any, contracts: Iterable[str] = ()) -> str:
    """Return bytecode in any form as text; its placeholders name the libraries that are among the `contracts`."""
    bytecode, references = _bytecode_in(given)
    if isinstance(bytecode, bytes | bytearray):
        # The bytes of a .bin file are text; real code is never all hexadecimal digits.
        is_text = re.fullmatch(rb"(0x)?([0-9a-fA-F\s]|__[!-~]{36}__|//[ -~]*+)++", bytecode)
        bytecode = bytecode.decode() if is_text else bytecode.hex()
    if not isinstance(bytecode, str):
        raise _not_hexadecimal(bytecode)
    return with_names(bytecode, contracts, references)


def _not_hexadecimal(bytecode: Any) -> ValueError:
    return ValueError(f"the bytecode {bytecode!r:.40} is not hexadecimal; give the compiler's own")


def checked_bytecode(bytecode: Any, needs_code: bool = True) -> bytes:
    """Return bytecode that is given as bytes or in hexadecimal, with zeros for the addresses of libraries.

    >>> checked_bytecode("0x6080").hex()
    '6080'
    """
    text = hexadecimal(bytecode)
    try:
        code = bytes.fromhex(PLACEHOLDER.sub("0" * 40, text))
    except ValueError:
        raise _not_hexadecimal(text) from None
    if needs_code and not code:
        raise ValueError(
            "there is no creation bytecode; ask the compiler for it and take a contract that is neither "
            "abstract nor an interface, or give deploy=False to use the ABI alone"
        )
    return code


def checked_abi(abi: Any) -> list[Entry]:
    """Return a copy of an ABI, given as a list or as JSON, in which every entry has a type and inputs."""
    try:
        entries = _copied(abi)
    except RecursionError:
        raise ValueError(
            f"the ABI is nested more than {MOST_ABI_LEVELS} levels deep; give the compiler's own"
        ) from None
    except ValueError, TypeError:
        entries = None
    if not isinstance(entries, list):
        raise ValueError(f"the ABI {abi!r:.40} is not a JSON list; give the compiler's own")
    for number, entry in enumerate(entries, 1):
        if not (_is_entry(entry) or _is_only_for_contracts(entry)):
            raise ValueError(f"entry {number} of the ABI is malformed ({entry!r:.80}); give the compiler's own")
    return [{"type": "function", "inputs": []} | entry for entry in entries if _is_entry(entry)]


def _copied(abi: Any) -> Any:
    """Return an ABI, or its JSON, as plain values with sorted keys; a RecursionError if it nests too deeply."""
    text = abi if isinstance(abi, str | bytes) else json.dumps(abi)
    if is_deeper(text.encode() if isinstance(text, str) else text, MOST_ABI_LEVELS):
        raise RecursionError
    return json.loads(json.dumps(json.loads(text), sort_keys=True))


def _is_only_for_contracts(entry: Any) -> bool:
    """Return whether an entry is a library's function that the ABI cannot encode; contracts still call it."""
    match entry:
        case {"type": "function", "inputs": list(inputs), "outputs": list(outputs)}:
            types = [one.get("type") for one in inputs + outputs if isinstance(one, dict)]
            return any(LIBRARY_TYPE.fullmatch(str(one)) for one in types)
    return False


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
    if parameter["type"].count("[") > MOST_ABI_LEVELS:
        return False
    return not parameter["type"].startswith("tuple") or _are_parameters(parameter.get("components") or None)
