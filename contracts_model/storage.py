"""Contract storage: every access is metered and can be undone.

A contract declares its storage in its class, as Solidity and Vyper do::

    class Treasury(Contract):
        pot = Variable()        # one value
        deposits = Mapping()    # peer -> wei
        seated = PeerSet()      # a set of peers, 256 to a slot
        judges = PeerSets()     # case -> set of peers

Everything is zero (or ``empty``) where nothing was written. One Python value stands for one 32-byte slot. Outside
a transaction (tests, notebooks, read-only views) accesses are free.
"""

from collections.abc import Hashable, Iterable, Iterator
from collections.abc import Mapping as Entries
from dataclasses import dataclass, field
from typing import Any, Protocol

from contracts_model.gas import COLD_SLOAD_GAS, MAPPING_SLOT_GAS, WARM_ACCESS_GAS, Meter

WORD_BITS = 256


@dataclass(slots=True)
class Machine:
    """What the contracts of one deployment share: all storage by name, and the current transaction.

    The transaction is represented by its gas meter and the contract whose code is running.
    """

    meter: Meter | None = None
    running: object = None
    storage: dict[str, Mapping] = field(default_factory=dict)
    wallets: Any = None
    """The chain's :class:`~contracts_model.runtime.Wallets`."""
    copies_events: bool = False
    """Whether logged fields are copied, since contracts may go on to change them."""


class Owner(Protocol):
    """A contract as the owner of storage; ``words`` is the number of slots in a set of peers."""

    name: str
    machine: Machine
    words: int
    variables: dict[str, Mapping]


class Mapping:
    """One mapping of a contract.

    A transaction's first access to an entry keeps the value that it had: what EIP-2200 prices a write by, what
    makes the entry warm, and what a revert restores.

    Parameters
    ----------
    keys : int
        How many keys lead to an entry, each a hash.
    empty : object
        What stands where nothing was written: ``0``, or ``b""`` for bytes.
    """

    __slots__ = (
        "_cold_gas",
        "_hashing_gas",
        "_machine",
        "_meter",
        "_original",
        "_warm_gas",
        "data",
        "empty",
        "keys",
    )

    def __init__(self, keys: int = 1, empty: Any = 0, machine: Machine | None = None) -> None:
        self.keys, self.empty = keys, empty
        self.data: dict[Hashable, Any] = {}
        self._machine = machine or Machine()
        self._meter: Meter | None = None
        self._original: dict[Hashable, Any] = {}
        self._hashing_gas = MAPPING_SLOT_GAS * keys
        self._warm_gas = self._hashing_gas + WARM_ACCESS_GAS
        self._cold_gas = self._hashing_gas + COLD_SLOAD_GAS

    def made_for(self, contract: Owner, label: str) -> Mapping:
        """Return the mapping that one contract gets by this declaration."""
        made = Mapping(self.keys, self.empty, contract.machine)
        contract.machine.storage[f"{contract.name}.{label}"] = made
        return made

    def __getitem__(self, key: Hashable) -> Any:
        value = self.data.get(key, self.empty)
        meter = self._machine.meter
        if meter is not None:
            if meter is not self._meter:
                self._begin(meter)
            if key in self._original:
                meter.used += self._warm_gas
            else:
                self._original[key] = value
                meter.used += self._cold_gas
        return value

    def __setitem__(self, key: Hashable, value: Any) -> None:
        meter = self._machine.meter
        if meter is not None:
            if meter is not self._meter:
                self._begin(meter)
            original, current = self._original, self.data.get(key, self.empty)
            if key in original:
                meter.store(self._hashing_gas, original[key], current, value)
            else:
                original[key] = current
                meter.store(self._cold_gas, current, current, value)
        if value or self.empty:
            self.data[key] = value
        else:
            self.data.pop(key, None)

    def _begin(self, meter: Meter) -> None:
        self._meter, self._original = meter, {}
        meter.undo.append((self, self._original))

    def restore(self, values: Entries[Hashable, Any]) -> None:
        """Give entries back the values they had."""
        for key, value in values.items():
            if value or self.empty:
                self.data[key] = value
            else:
                self.data.pop(key, None)


class Variable:
    """One value of a contract, read and written like an attribute."""

    def __init__(self, empty: Any = 0) -> None:
        self.empty = empty

    def __set_name__(self, owner: type, label: str) -> None:
        self.label = label

    def made_for(self, contract: Owner, label: str) -> Mapping:
        """Return where one contract keeps this value."""
        return Mapping(0, self.empty).made_for(contract, label)

    def __get__(self, contract: Owner | None, owner: type | None = None) -> Any:
        return self if contract is None else contract.variables[self.label][0]

    def __set__(self, contract: Owner, value: Any) -> None:
        contract.variables[self.label][0] = value


class PeerSet:
    """A set of peers as bits, 256 to a slot; peers are numbered from 0."""

    __slots__ = ("_key", "_slots", "_words")

    def __init__(self, slots: Mapping | None = None, words: int = 1, key: Hashable = None) -> None:
        self._slots = Mapping(0) if slots is None else slots
        self._words, self._key = words, key

    def made_for(self, contract: Owner, label: str) -> PeerSet:
        """Return the set that one contract gets by this declaration."""
        return PeerSet(self._slots.made_for(contract, label), contract.words)

    def _at(self, word: int) -> Hashable:
        return word if self._key is None else (self._key, word)

    def __contains__(self, peer: int) -> bool:
        word: int = self._slots[self._at(peer // WORD_BITS)]
        return word >> peer % WORD_BITS & 1 == 1

    def add(self, peer: int) -> None:
        """Put `peer` into the set."""
        slots, at = self._slots, self._at(peer // WORD_BITS)
        slots[at] = slots[at] | 1 << peer % WORD_BITS

    def discard(self, peer: int) -> None:
        """Take `peer` out of the set."""
        slots, at = self._slots, self._at(peer // WORD_BITS)
        slots[at] = slots[at] & ~(1 << peer % WORD_BITS)

    def mask(self) -> int:
        """Return the whole set as one integer, bit by peer."""
        mask: int = self._slots[self._at(0)]
        for word in range(1, self._words):
            mask |= self._slots[self._at(word)] << word * WORD_BITS
        return mask

    def write(self, mask: int) -> None:
        """Replace the whole set."""
        for word in range(self._words):
            self._slots[self._at(word)] = mask >> word * WORD_BITS & (1 << WORD_BITS) - 1


class PeerSets:
    """Sets of peers by key."""

    __slots__ = ("_slots", "_words")

    def __init__(self, keys: int = 1, slots: Mapping | None = None, words: int = 1) -> None:
        self._slots = Mapping(keys) if slots is None else slots
        self._words = words

    def made_for(self, contract: Owner, label: str) -> PeerSets:
        """Return the sets that one contract gets by this declaration."""
        return PeerSets(slots=self._slots.made_for(contract, label), words=contract.words)

    def __getitem__(self, key: Hashable) -> PeerSet:
        return PeerSet(self._slots, self._words, key)


def members(mask: int) -> Iterator[int]:
    """Yield the peers in a bit mask, ascending.

    >>> list(members(0b1011))
    [0, 1, 3]
    """
    while mask:
        low = mask & -mask
        yield low.bit_length() - 1
        mask ^= low


def mask_of(peers: Iterable[int]) -> int:
    """Return a bit mask of peers.

    >>> bin(mask_of([0, 1, 3]))
    '0b1011'
    """
    return sum(1 << peer for peer in set(peers))


def in_more_than(count: int, masks: Iterable[int]) -> int:
    """Return, as a bit mask, who is in more than `count` of some bit masks.

    All peers are counted at once, in binary: ``digits[k]`` has those whose number has a 1 in place k.

    >>> bin(in_more_than(1, [0b0111, 0b0110, 0b1100]))
    '0b110'
    """
    digits = [0] * (count.bit_length() + 1)
    above = 0
    for mask in masks:
        carry = mask
        for place, digit in enumerate(digits):
            digits[place], carry = digit ^ carry, digit & carry
        above |= carry
    equal = ~above
    for place in reversed(range(len(digits))):
        if count >> place & 1:
            equal &= digits[place]
        else:
            above |= equal & digits[place]
            equal &= ~digits[place]
    return above
