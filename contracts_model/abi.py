"""Calldata: a function's selector and its arguments in Solidity's ABI encoding.

The usual types, without structs. Their Python annotations (:data:`Uint`, :data:`Bytes32`, …) name the
ABI type, so a function's signature in Python *is* its interface.
"""

import inspect
import operator
import re
import struct
from annotationlib import Format
from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from typing import Annotated, Any, get_args, get_origin

Uint = int
Int = Annotated[int, "int256"]
Address = Annotated[bytes, "address"]
Bytes32 = Annotated[bytes, "bytes32"]
Bytes = bytes
Uints = Sequence[int]
Bytes32s = Sequence[Bytes32]
BytesList = Sequence[bytes]

ABI_TYPES = {
    "Uint": "uint256",
    "Int": "int256",
    "Address": "address",
    "Bytes32": "bytes32",
    "Bytes": "bytes",
    "Uints": "uint256[]",
    "Bytes32s": "bytes32[]",
    "BytesList": "bytes[]",
}
PLAIN_TYPES = {
    int: "uint256",
    "int": "uint256",
    bytes: "bytes",
    "bytes": "bytes",
    str: "string",
    "str": "string",
    bool: "bool",
    "bool": "bool",
}
"""Python's own types as annotations, evaluated or not."""
WORD = 32
PYTHON_TYPES = {"uint256": int, "bytes32": bytes, "bytes": bytes}
"""What values decode to; lists to tuples of these."""
STATIC = frozenset(("uint256", "bytes32", "int256", "address", "bool"))
ADDRESS_BYTES = 20


class AbiError(ValueError):
    """Arguments that do not fit the signature, or calldata that cannot be decoded."""


def parameter_types(function: Callable[..., Any]) -> tuple[str, ...]:
    """Return the ABI types of an external function's parameters (after ``self, ctx``)."""
    signature = inspect.signature(function, annotation_format=Format.FORWARDREF)  # `ctx` may lack its import
    parameters = [p for name, p in signature.parameters.items() if name not in ("self", "ctx")]
    kinds = tuple(_type_of(parameter.annotation) for parameter in parameters)
    if "" in kinds:
        raise AbiError(
            f"{function.__qualname__}: annotate {parameters[kinds.index('')].name} as int, bool, str, bytes, or "
            "Int, Address or Bytes32 of contracts_model.abi, or as a list of one of these"
        )
    return kinds


def _type_of(annotation: Any) -> str:
    """Return the ABI type of an annotation, evaluated or not; empty if it has none."""
    if get_origin(annotation) is Annotated and get_args(annotation)[1] in STATIC:
        return str(get_args(annotation)[1])
    if get_origin(annotation) in (list, Sequence) and get_args(annotation):
        inner = _type_of(get_args(annotation)[0])
    elif isinstance(annotation, str) and (listed := re.fullmatch(r"(?:list|Sequence)\[(.+)\]", annotation)):
        inner = _type_of(listed[1])
    else:
        return PLAIN_TYPES.get(annotation) or ABI_TYPES.get(str(annotation).rpartition(".")[2], "")
    return inner and f"{inner}[]"


def _word(kind: str, value: Any) -> bytes:
    try:
        if kind == "uint256":
            return operator.index(value).to_bytes(WORD, "big")
        if kind == "bytes32" and len(data := bytes(memoryview(value))) == WORD:
            return data
        if kind == "int256":
            return operator.index(value).to_bytes(WORD, "big", signed=True)
        if kind == "address" and len(data := bytes(memoryview(value))) == ADDRESS_BYTES:
            return data.rjust(WORD, b"\0")
        if kind == "bool" and value in (False, True):
            return int(value).to_bytes(WORD, "big")
    except (OverflowError, TypeError, ValueError) as error:
        raise AbiError(f"{value!r} is no {kind}") from error
    raise AbiError(f"{value!r} is no {kind}")


def _tail(kind: str, value: Any) -> bytes:
    if isinstance(value, str) != (kind == "string"):
        raise AbiError(f"{value!r} is no {kind}")
    if kind == "string":
        return _tail("bytes", value.encode(errors="replace"))
    try:
        pieces = bytes(memoryview(value)) if kind == "bytes" else list(value)
    except TypeError as error:
        raise AbiError(f"{value!r} is no {kind}") from error
    count = len(pieces).to_bytes(WORD, "big")
    if isinstance(pieces, bytes):
        return count + pieces + bytes(-len(pieces) % WORD)
    return count + encode([kind[:-2]] * len(pieces), pieces)


def encode(types: Sequence[str], values: Sequence[Any]) -> bytes:
    """Return the ABI encoding of `values`.

    >>> encode(["uint256", "bytes"], [5, b"ab"]).hex()[126:134]
    '40000000'

    Raises
    ------
    AbiError
        If a value does not fit its type or the counts differ.
    """
    if len(types) != len(values):
        raise AbiError(f"{len(values)} arguments for {len(types)} parameters")
    head, tail = [], []
    offset = WORD * len(types)
    for kind, value in zip(types, values):
        if kind not in STATIC:
            head.append(offset.to_bytes(WORD, "big"))
            tail.append(_tail(kind, value))
            offset += len(tail[-1])
        else:
            head.append(_word(kind, value))
    return b"".join(head + tail)


def _take(data: bytes, offset: int, size: int) -> bytes:
    piece = data[offset : offset + size]
    if len(piece) != size:
        raise AbiError("calldata ends too early")
    return piece


WORD_READERS: dict[str, Callable[[bytes], Any]] = {
    "uint256": partial(int.from_bytes, byteorder="big"),
    "bytes32": bytes,
    "int256": partial(int.from_bytes, byteorder="big", signed=True),
    "address": lambda word: word[-ADDRESS_BYTES:],
    "bool": any,
}
"""What a word holds, for the types of :data:`STATIC`."""


def decode(types: Sequence[str], data: bytes) -> tuple[Any, ...]:
    """Return the values encoded in `data`; only the canonical encoding is accepted.

    Raises
    ------
    AbiError
        If `data` is not exactly what :func:`encode` gives for some values.
    """
    values = decode_known(types, data)
    if encode(types, values) != data:
        raise AbiError("non-canonical calldata")
    return values


def as_decoded(types: Sequence[str], values: Sequence[Any]) -> tuple[Any, ...] | None:
    """Return values that :func:`encode` takes as decoding gives them; None where only decoding can tell.

    >>> as_decoded(["uint256", "bytes32[]"], [5, [bytes(32)]]) == (5, (bytes(32),))
    True
    >>> as_decoded(["uint256"], [True]) is None
    True
    """
    if len(types) != len(values):
        return None
    found = []
    for kind, value in zip(types, values):
        if type(value) is PYTHON_TYPES.get(kind):
            found.append(value)
        elif type(value) in (list, tuple) and set(map(type, value)) <= {PYTHON_TYPES.get(kind[:-2])}:
            found.append(tuple(value))
        else:
            return None
    return tuple(found)


def decode_known(types: Sequence[str], data: bytes, start: int = 0) -> tuple[Any, ...]:
    """Return the values in `data` from `start` on, which is known to be canonical.

    Raises
    ------
    AbiError
        If `data` ends too early or holds what is no value of its type.
    """
    if len(data) < start + WORD * len(types):
        raise AbiError("calldata ends too early")
    head, readers = _head(tuple(types))
    return tuple(
        [
            read(word) if read else _decode_tail(kind, data, start + int.from_bytes(word, "big"))
            for kind, read, word in zip(types, readers, head.unpack_from(data, start))
        ]
    )


def _decode_tail(kind: str, data: bytes, place: int) -> Any:
    """Decode the dynamic value, bytes or a list, at the offset `place`."""
    count = int.from_bytes(_take(data, place, WORD), "big")
    if count > len(data):
        raise AbiError("calldata ends too early")
    if kind == "bytes":
        return _take(data, place + WORD, count)
    if kind == "string":
        return _take(data, place + WORD, count).decode(errors="replace")
    return decode_known([kind[:-2]] * count, data, place + WORD)


@lru_cache(1024)
def _head(types: tuple[str, ...]) -> tuple[struct.Struct, list[Callable[[bytes], Any] | None]]:
    """Return the struct that splits a head into words, and a reader for each; None for the offset of a tail."""
    return struct.Struct(f"{WORD}s" * len(types)), [WORD_READERS.get(kind) for kind in types]
