"""What every role of the beacon pays on chain, by number of receivers: ``python -m contracts_model.gas_table``.

Each row is a whole transaction of a contract that keeps digests and calls the verifier of
:mod:`contracts_model.verification`. Exact: the verifier's execution. Estimated: calldata, whose random bytes are
taken to be zero one time in 256; forwarding it to the verifier; storage of the smallest contract that could do it
(one slot a digest, two read for digest and key set, one event).
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from contracts_model.gas import (
    CALLDATA_FLOOR_TOKEN_GAS,
    CALLDATA_NONZERO_BYTE_GAS,
    CALLDATA_TOKENS_PER_NONZERO_BYTE,
    CALLDATA_ZERO_BYTE_GAS,
    COLD_ACCOUNT_GAS,
    COLD_SLOAD_GAS,
    LOG_DATA_BYTE_GAS,
    LOG_GAS,
    LOG_TOPIC_GAS,
    SSTORE_RESET_GAS,
    SSTORE_SET_GAS,
    TX_BASE_GAS,
    TX_GAS_CAP,
    hashing_gas,
    words,
)
from contracts_model.verification import (
    CONTEXT_BYTES,
    COPY_WORD_GAS,
    ELEMENT_BYTES,
    VERIFIER,
    memory_gas,
    transcript_bytes,
)

SIZES = (8, 16, 32, 64, 128, 256)
WORD = 32
SELECTOR_BYTES = 4
NEW_SLOT_GAS = COLD_SLOAD_GAS + SSTORE_SET_GAS
CHANGED_SLOT_GAS = COLD_SLOAD_GAS + SSTORE_RESET_GAS
EVENT_GAS = LOG_GAS + 3 * LOG_TOPIC_GAS + WORD * LOG_DATA_BYTE_GAS

# Schindler, Judmayer, Stifter and Weippl, "EthDKG" (IACR ePrint 2019/985), as published, for n = 16 and 256.
ETHDKG = {
    "post encrypted shares and commitments, of which the contract keeps a hash": (123_000, 651_000),
    "prove one share wrong, sending all shares and commitments again": (150_000, 1_510_000),
}


@dataclass(frozen=True)
class Calldata:
    """ABI-encoded arguments: random bytes, zero bytes, and words that hold a small number."""

    random: int = 0
    zeros: int = 0
    numbers: int = 0

    def __add__(self, other: Calldata) -> Calldata:
        """Return both together."""
        return Calldata(self.random + other.random, self.zeros + other.zeros, self.numbers + other.numbers)

    @property
    def size_bytes(self) -> int:
        """All bytes, the selector included."""
        return SELECTOR_BYTES + self.random + self.zeros + WORD * self.numbers

    @property
    def nonzero_bytes(self) -> int:
        """Bytes expected not to be zero; a small number has two."""
        return SELECTOR_BYTES + self.random - self.random // 256 + 2 * self.numbers

    def transaction_gas(self, execution_gas: int) -> int:
        """Return what a transaction pays: calldata and execution, or the floor (EIP-7623)."""
        nonzero, zero = self.nonzero_bytes, self.size_bytes - self.nonzero_bytes
        standard = CALLDATA_NONZERO_BYTE_GAS * nonzero + CALLDATA_ZERO_BYTE_GAS * zero + execution_gas
        floor = CALLDATA_FLOOR_TOKEN_GAS * (CALLDATA_TOKENS_PER_NONZERO_BYTE * nonzero + zero)
        return TX_BASE_GAS + max(standard, floor)

    def forward_gas(self) -> int:
        """Return the gas of copying the arguments into a call to the verifier, which is a cold account."""
        size = words(self.size_bytes)
        return COLD_ACCOUNT_GAS + COPY_WORD_GAS * size + memory_gas(size)


def variable(size_bytes: int) -> Calldata:
    """Return a ``bytes`` argument: offset, length, content, padding."""
    return Calldata(size_bytes, -size_bytes % WORD, 2)


def roots(count: int) -> Calldata:
    """Return an array of y coordinates."""
    padding = -ELEMENT_BYTES % WORD
    return Calldata(ELEMENT_BYTES * count, padding * count, 2)


def dealing_calldata(n: int, threshold: int) -> Calldata:
    """Return the arguments of a whole verification."""
    keys = variable(ELEMENT_BYTES * n) + roots(n)
    transcript = variable(transcript_bytes(n, threshold)) + roots(n + 1)
    values = Calldata(WORD * (n + 1), 0, 2)
    return Calldata(numbers=1) + variable(CONTEXT_BYTES) + keys + transcript + values


def recovery_calldata(n: int, threshold: int) -> Calldata:
    """Return the arguments of a recovery."""
    size = ELEMENT_BYTES
    shares = variable((size + 64) * threshold) + roots(threshold)
    receivers = Calldata(numbers=3 + threshold)
    keys = variable(size * threshold) + roots(threshold)
    transcript = variable(transcript_bytes(n, threshold)) + roots(threshold)
    return receivers + variable(CONTEXT_BYTES) + keys + transcript + shares


def check_digests_gas(n: int, threshold: int) -> int:
    """Return the gas of comparing transcript and key set with their posted digests."""
    hashes = hashing_gas(transcript_bytes(n, threshold)) + hashing_gas(ELEMENT_BYTES * n)
    return hashes + 2 * COLD_SLOAD_GAS


def register(n: int, threshold: int) -> int:
    """Return the gas of registering a key with its proof of possession."""
    size = ELEMENT_BYTES
    data = variable(CONTEXT_BYTES) + variable(size) + roots(1) + variable(64)
    slots = words(size) * NEW_SLOT_GAS
    return data.transaction_gas(data.forward_gas() + VERIFIER.possession_gas() + slots + EVENT_GAS)


def deal_verified(n: int, threshold: int) -> int:
    """Return the gas of posting a dealing that is verified at once."""
    data = dealing_calldata(n, threshold)
    checks = check_digests_gas(n, threshold) - COLD_SLOAD_GAS  # only the key set's digest is read
    verification = data.forward_gas() + VERIFIER.dealing_gas(n, threshold)
    return data.transaction_gas(checks + verification + NEW_SLOT_GAS + EVENT_GAS)


def deal_hashed(n: int, threshold: int) -> int:
    """Return the gas of posting a transcript in calldata, of which the contract keeps the hash."""
    size = transcript_bytes(n, threshold)
    data = Calldata(numbers=1) + variable(size)
    memory = COPY_WORD_GAS * words(size) + memory_gas(words(size))
    return data.transaction_gas(hashing_gas(size) + memory + NEW_SLOT_GAS + EVENT_GAS)


def dispute_whole(n: int, threshold: int) -> int:
    """Return the gas of showing that a posted dealing does not verify (without the ban that follows)."""
    data = dealing_calldata(n, threshold)
    verification = data.forward_gas() + VERIFIER.dealing_gas(n, threshold)
    return data.transaction_gas(check_digests_gas(n, threshold) + verification)


def dispute_index(n: int, threshold: int) -> int:
    """Return the gas of proving that one element of a posted dealing is not a curve point."""
    size = transcript_bytes(n, threshold)
    data = Calldata(numbers=2) + variable(size) + Calldata(ELEMENT_BYTES)
    memory = COPY_WORD_GAS * words(size) + memory_gas(words(size))
    checks = hashing_gas(size) + COLD_SLOAD_GAS + memory + COLD_ACCOUNT_GAS
    return data.transaction_gas(checks + VERIFIER.undecodable_gas)


def reveal(n: int, threshold: int) -> int:
    """Return the gas of revealing a secret; the posted leaf hashes transcript digest and commitment."""
    data = Calldata(2 * WORD, 0, 1) + variable(ELEMENT_BYTES)
    state = COLD_SLOAD_GAS + hashing_gas(WORD + ELEMENT_BYTES) + 2 * CHANGED_SLOT_GAS + EVENT_GAS
    return data.transaction_gas(COLD_ACCOUNT_GAS + VERIFIER.opening_gas() + state)


def recover(n: int, threshold: int) -> int:
    """Return the gas of reconstructing a withheld secret from t shares (without the penalty that follows)."""
    data = recovery_calldata(n, threshold)
    checks = check_digests_gas(n, threshold)
    slots = words(ELEMENT_BYTES) * NEW_SLOT_GAS + CHANGED_SLOT_GAS
    verification = data.forward_gas() + VERIFIER.recovery_gas(n, threshold)
    return data.transaction_gas(checks + verification + slots + EVENT_GAS)


def output(n: int, threshold: int) -> int:
    """Return the gas of an output in which one secret had to be recovered."""
    state = (1 + words(ELEMENT_BYTES)) * COLD_SLOAD_GAS + NEW_SLOT_GAS + EVENT_GAS
    data = Calldata(numbers=1) + roots(1)
    return data.transaction_gas(COLD_ACCOUNT_GAS + VERIFIER.output_gas(1) + state)


Row = Callable[[int, int], int]
ROWS: tuple[tuple[str, str, Row], ...] = (
    ("receiver", "register a key", register),
    ("dealer", "post a transcript, which the contract verifies", deal_verified),
    ("dealer", "post a transcript, of which the contract keeps a hash", deal_hashed),
    ("challenger", "prove a transcript invalid as a whole", dispute_whole),
    ("challenger", "prove that one of its elements is no curve point", dispute_index),
    ("dealer", "reveal a secret", reveal),
    ("receivers", "recover a secret", recover),
    ("anybody", "compute an output with one recovered secret", output),
)


def threshold_of(n: int) -> int:
    """Return the default threshold, half of the receivers rounded up."""
    return -(-n // 2)


def table() -> Iterator[str]:
    """Yield the lines of the table, as Markdown."""
    yield "| who | call | " + " | ".join(f"n = {n}" for n in SIZES) + " |"
    yield "| --- | --- |" + " ---: |" * len(SIZES)
    for role, name, price in ROWS:
        cells = [f"{price(n, threshold_of(n)):,}" for n in SIZES]
        yield f"| {role} | {name} | " + " | ".join(cells) + " |"


def largest_under_cap(price: Row) -> int:
    """Return the largest n that one transaction can pay for (EIP-7825), at most what the contract takes."""
    return max(n for n in range(1, 257) if price(n, threshold_of(n)) <= TX_GAS_CAP)


def main() -> None:
    """Print the table, the largest sizes and EthDKG's figures."""
    print(*table(), sep="\n", end="\n\n")
    deal, recovered = (largest_under_cap(price) for price in (deal_verified, recover))
    print(f"A transaction may use at most {TX_GAS_CAP:,} gas. That is enough to deal to {deal} receivers.")
    print(f"It is also enough to recover a secret that was shared among {recovered} receivers.")
    print("\n| EthDKG, as published | n = 16 | n = 256 |\n| --- | ---: | ---: |")
    for name, (small, large) in ETHDKG.items():
        print(f"| {name} | {small:,} | {large:,} |")


if __name__ == "__main__":
    main()
