"""A contract's ABI: calldata for its functions, and the meaning of its logs and revert data."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from contracts_model.abi import AbiError
from contracts_model.deployment import SELECTOR_BYTES
from simdfl.chain.compiled.artifacts import Entry
from simdfl.chain.compiled.values import decode, encode, names_of, raw_bytes, type_of
from simdfl.crypto.hashing import keccak256
from simdfl.errors import nearest

ERROR: Entry = {"type": "error", "name": "Error", "inputs": [{"type": "string"}]}
PANIC: Entry = {"type": "error", "name": "Panic", "inputs": [{"type": "uint256"}]}
PANICS = {
    0x01: "failed assertion",
    0x11: "arithmetic overflow or underflow",
    0x12: "division by zero",
    0x21: "invalid enum value",
    0x22: "corrupt byte array in storage",
    0x31: "pop from an empty array",
    0x32: "index out of bounds",
    0x41: "too much memory",
    0x51: "call of an unset function",
}
"""Solidity's panic codes."""
NO_REASON = "reverted without a reason"
RAW_EVENT = "Log"
"""The name of a log entry that no ABI explains."""


def signature(entry: Entry) -> str:
    """Return an entry's name and types, as in ``post(uint256,bytes32)``."""
    return f"{entry.get('name', entry['type'])}({','.join(map(type_of, entry['inputs']))})"


def is_payable(entry: Entry) -> bool:
    """Return whether a function or constructor accepts value; old compilers write a key for that."""
    return entry.get("stateMutability") == "payable" or entry.get("payable") is True


def result_of(function: Entry, output: bytes) -> Any:
    """Return a function's output: None, its one value, or a tuple of several; an AbiError if it does not fit."""
    values = decode(function.get("outputs", []), output)
    return values[0] if len(values) == 1 else values or None


def _hash(entry: Entry) -> bytes:
    return keccak256(signature(entry).encode())


class Interface:
    """The ABI of the contract `name`.

    `others` are the entries of the contracts beside it, whose errors bubble up through inner calls, and whose
    events it emits if it is a proxy.
    """

    def __init__(self, name: str, abi: Sequence[Entry], others: Sequence[Entry] = ()) -> None:
        self.name = name
        self.constructor: Entry = {"type": "constructor", "inputs": []}
        self._functions: dict[str, dict[bytes, Entry]] = defaultdict(dict)
        """Overloads by selector, under their name and each under its signature."""
        for entry in abi:
            if entry["type"] == "constructor":
                self.constructor = entry
            elif entry["type"] in ("receive", "fallback"):
                self._functions[entry["type"]][b""] = entry
            elif entry["type"] == "function":
                for key in (entry["name"], signature(entry)):
                    self._functions[key][_hash(entry)[:SELECTOR_BYTES]] = entry
        known = [*others, *abi, ERROR, PANIC]
        self._errors = {_hash(entry)[:SELECTOR_BYTES]: entry for entry in known if entry["type"] == "error"}
        self._events = {(_hash(entry), _indexed(entry)): entry for entry in known if entry["type"] == "event"}
        self._own_events = {(_hash(entry), _indexed(entry)) for entry in abi if entry["type"] == "event"}

    def resolve(self, function: str, args: Sequence[Any], addresses: Mapping[str, bytes]) -> tuple[Entry, bytes]:
        """Return the overload that fits the arguments, and the calldata.

        Raises
        ------
        AbiError
            If none fits, or several do.
        """
        overloads = self._overloads(function)
        if args and (fallback := overloads.get(b"", {})).get("type") == "fallback":
            return fallback, raw_bytes(args, f"{self.name}.fallback")
        fitting = []
        for selector, entry in overloads.items():
            try:
                fitting.append((entry, selector + encode(entry["inputs"], args, addresses)))
            except AbiError as error:
                if len(overloads) == 1:
                    raise AbiError(f"{self.name}.{signature(entry)}: {error}") from None
        if len(fitting) != 1:
            raise AbiError(
                f"{self.name}.{function}: {len(fitting) or 'none'} of its overloads fit {args!r:.80}; "
                f"name one of {', '.join(map(signature, overloads.values()))}"
            )
        return fitting[0]

    def _overloads(self, function: str) -> dict[bytes, Entry]:
        if found := self._functions.get(str(function).replace(" ", "")):
            return found
        names = sorted(name for name in self._functions if ("(" in name) == ("(" in str(function)))
        raise AbiError(
            f"{self.name} has no function {function!r}{nearest(str(function), names)}; "
            f"it has {', '.join(names) or 'none':.400}"
        )

    def has_function(self, name: str) -> bool:
        """Return whether the ABI has a function of this name."""
        return name in self._functions

    def has_event(self, topics: Sequence[bytes]) -> bool:
        """Return whether this ABI itself declares the event of a log entry."""
        return bool(topics) and (topics[0], len(topics) - 1) in self._own_events

    def takes_value(self, calldata: bytes) -> bool:
        """Return whether the function that `calldata` selects is payable."""
        return any(map(is_payable, self._selected(calldata) or self._functions.get("fallback", {}).values()))

    def returned(self, calldata: bytes, output: bytes) -> Any:
        """Return the result of the function that `calldata` selects; raw bytes where the ABI explains none."""
        selected = self._selected(calldata)
        if selected and selected[0]["type"] == "function":
            with suppress(AbiError):
                return result_of(selected[0], output)
        return output or None

    def _selected(self, calldata: bytes) -> list[Entry]:
        selector = calldata[:SELECTOR_BYTES]
        return [overloads[selector] for overloads in self._functions.values() if selector in overloads]

    def event(self, topics: Sequence[bytes], data: bytes) -> tuple[str, dict[str, Any]]:
        """Return the name and the fields of a log entry."""
        if topics and (entry := self._events.get((topics[0], len(topics) - 1))):
            with suppress(AbiError):
                return entry["name"], _event_fields(entry["inputs"], topics[1:], data)
        return RAW_EVENT, {"topics": tuple(topics), "data": data}

    def reason(self, output: bytes) -> str:
        """Return revert data as a text, which is never empty."""
        if entry := self._errors.get(output[:SELECTOR_BYTES]):
            with suppress(AbiError):
                return _error_text(entry, decode(entry["inputs"], output[SELECTOR_BYTES:]))
        return f"reverted with 0x{output.hex():.136}" if output else NO_REASON


def _indexed(event: Entry) -> int:
    return sum(bool(field.get("indexed")) for field in event["inputs"])


def _event_fields(fields: Sequence[Entry], topics: Sequence[bytes], data: bytes) -> dict[str, Any]:
    in_data = iter(decode([field for field in fields if not field.get("indexed")], data))
    in_topics = iter(topics)
    return {
        name: _from_topic(field, next(in_topics)) if field.get("indexed") else next(in_data)
        for name, field in zip(names_of(fields), fields)
    }


def _from_topic(field: Entry, topic: bytes) -> Any:
    is_hashed = field["type"] in ("string", "bytes", "tuple") or field["type"].endswith("]")
    return topic if is_hashed else decode([field], topic)[0]


def _error_text(error: Entry, values: Sequence[Any]) -> str:
    if error is ERROR:
        return values[0] or NO_REASON
    if error is PANIC:
        return f"panic: {PANICS.get(values[0], hex(values[0]))}"
    fields = (f"{name}={_shown(value)}" for name, value in zip(names_of(error["inputs"]), values))
    return f"{error['name']}({', '.join(fields)})"


def _shown(value: Any) -> str:
    if isinstance(value, tuple):
        return f"[{', '.join(map(_shown, value))}]"
    return f"0x{value.hex()}" if isinstance(value, bytes) else repr(value)
