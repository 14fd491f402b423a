"""Python values to and from the ABI encoding, in the forms that Python contracts use.

Addresses are 20 bytes, and arrays and structs are tuples.
"""

import re
from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Any

import eth_abi
from eth_abi.exceptions import DecodingError
from eth_abi.grammar import normalize

from contracts_model.abi import AbiError
from simdfl.chain.compiled.artifacts import Entry
from simdfl.inputs.sequences import as_lists, is_sequence

HEXADECIMAL = re.compile(r"0x([0-9a-fA-F]{2})*")


def type_of(parameter: Entry) -> str:
    """Return a parameter's type as signatures spell it.

    >>> type_of({"type": "tuple[]", "components": [{"type": "uint"}, {"type": "bool"}]})
    '(uint256,bool)[]'
    """
    kind: str = parameter["type"]
    if kind.startswith("tuple"):
        return f"({','.join(map(type_of, parameter['components']))}){kind.removeprefix('tuple')}"
    return kind if kind.startswith("function") else normalize(kind)


def names_of(parameters: Sequence[Entry]) -> list[str]:
    """Return the parameters' names; one without a name is called after its position, as ``_0``."""
    return [str(parameter.get("name") or f"_{position}") for position, parameter in enumerate(parameters)]


def encode(parameters: Sequence[Entry], values: Any, addresses: Mapping[str, bytes]) -> bytes:
    """Return the encoding of `values`, among which the names in `addresses` stand for these.

    Raises
    ------
    AbiError
        If a value does not fit its parameter.
    """
    return eth_abi.encode(list(map(type_of, parameters)), _fields(parameters, values, "", addresses))


def raw_bytes(values: Sequence[Any], where: str) -> bytes:
    """Return the one value, which is calldata as bytes or in hexadecimal; an AbiError if it is not."""
    if len(values) != 1 or (data := _as_bytes(values[0], {})) is None:
        raise AbiError(f"{where} takes its calldata as one argument of bytes, got {values!r:.80}")
    return data


def as_address(value: Any, addresses: Mapping[str, bytes]) -> bytes:
    """Return an address that is given as an argument of that type; an AbiError if it is none."""
    return _scalar("address", value, "address", addresses)


def _fields(parameters: Sequence[Entry], values: Any, where: str, addresses: Mapping[str, bytes]) -> list[Any]:
    names = names_of(parameters)
    if isinstance(values, Mapping) and set(values) == set(names):
        values = [values[name] for name in names]
    if not is_sequence(values) or len(values) != len(names):
        raise AbiError(f"{where or 'the arguments'} must be [{', '.join(names)}], got {values!r:.80}")
    return [
        _checked(parameter, value, f"{where}.{name}".lstrip("."), addresses)
        for parameter, name, value in zip(parameters, names, values)
    ]


def _checked(parameter: Entry, value: Any, where: str, addresses: Mapping[str, bytes]) -> Any:
    """Return a value as eth-abi takes it."""
    kind = parameter["type"]
    if kind == "tuple":
        return _fields(parameter["components"], value, where, addresses)
    if not kind.endswith("]"):
        return _scalar(kind, value, where, addresses)
    length = kind[kind.rindex("[") + 1 : -1]
    items = as_lists(value)
    if not isinstance(items, list) or (length and len(items) != int(length)):
        raise AbiError(f"{where} must be a list that fits {type_of(parameter)}, got {value!r:.80}")
    element = _element_of(parameter)
    return [_checked(element, item, f"{where}[{index}]", addresses) for index, item in enumerate(items)]


def _scalar(kind: str, given: Any, where: str, addresses: Mapping[str, bytes]) -> Any:
    value = given.tolist() if getattr(given, "ndim", None) == 0 else given
    if kind == "address" or kind.startswith("bytes"):
        value = _as_bytes(value, addresses if kind == "address" else {})
    elif kind == "bool" and isinstance(value, int) and value in (0, 1):
        value = bool(value)
    elif "int" in kind and isinstance(value, bool):
        value = int(value)
    elif "fixed" in kind and isinstance(value, float):
        value = Decimal(repr(value))
    # eth-abi would pad bytes that are too short.
    is_short = isinstance(value, bytes) and kind.startswith("bytes") and len(value) < int(kind[5:] or 0)
    if is_short or not eth_abi.is_encodable(kind, value):
        raise AbiError(f"{where} must be {_described(kind)}, got {given!r:.80}")
    return value


def _as_bytes(value: Any, named: Mapping[str, bytes]) -> bytes | None:
    if isinstance(value, str):
        return bytes.fromhex(value[2:]) if HEXADECIMAL.fullmatch(value) else named.get(value)
    try:
        return bytes(memoryview(value))
    except TypeError:
        return None


def _described(kind: str) -> str:
    if kind == "address":
        return "an address of 20 bytes or the name of a contract"
    if kind.startswith("bytes"):
        return f"{kind[5:]} bytes".lstrip()
    return f"a whole number that fits {kind}" if "int" in kind else f"a {kind}"


def _element_of(array: Entry) -> Entry:
    return array | {"type": array["type"].rpartition("[")[0]}


def decode(parameters: Sequence[Entry], data: bytes) -> tuple[Any, ...]:
    """Return the values in `data`.

    Raises
    ------
    AbiError
        If the data do not fit the parameters.
    """
    # A contract's strings need not be valid UTF-8.
    types = [type_of(parameter).replace("string", "bytes") for parameter in parameters]
    try:
        return tuple(map(_plain, parameters, eth_abi.decode(types, data, strict=False)))
    except DecodingError, OverflowError:
        wanted = ",".join(map(type_of, parameters))
        raise AbiError(f"the data are no ({wanted}); take ABI and bytecode from one compilation") from None


def _plain(parameter: Entry, value: Any) -> Any:
    kind = parameter["type"]
    if kind.endswith("]"):
        element = _element_of(parameter)
        return tuple(_plain(element, item) for item in value)
    if kind == "tuple":
        return tuple(map(_plain, parameter["components"], value))
    if kind == "address":
        return bytes.fromhex(value[2:])
    if kind == "string":
        return value.decode(errors="replace")
    return float(value) if isinstance(value, Decimal) else value
