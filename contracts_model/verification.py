"""Gas of verifying sharings on chain, exact to the unit, in closed form.

The contract is ``simdfl/live/contracts/pvss_bls12381.vy``. Every method here gives the execution gas of one
accepted call to it: precompiles by their tariff, hashing and copying by the word, memory by its highest address,
and the other opcodes as one constant a call and one a round of each loop, measured once on the execution
specifications. Branches do not depend on data, so nothing else matters: tests compare with the specifications,
for many sizes and inputs.

What it leaves out: the transaction, its calldata, access to the verifier's account (2,600 or 100) and what the
caller does. Constants belong to Vyper 0.4.3, optimised for gas, for the Prague instruction set;
``python -m tests.evm.measure_verifiers`` measures them anew.
"""

from dataclasses import dataclass

from contracts_model.gas import BLS_G1_ADD_GAS, BLS_G1_MUL_GAS, KECCAK_WORD_GAS, hashing_gas, words

COPY_WORD_GAS = 3
MEMORY_WORD_GAS = 3
MEMORY_QUADRATIC_DIVISOR = 512

COMBINE_GAS = 22_776
"""k P + m Q in one call: EIP-2537 takes 5.1 % off the price of two multiplications."""
INVERT_GAS = 4_064
"""A power modulo the group's order: 16 for each bit of the exponent after the first (EIP-7883)."""

ELEMENT_BYTES = 48
SUITE_BYTES = len("BLS12381G1")
SCALAR_BYTES = 32
CHALLENGE_BYTES = 16
CONTEXT_BYTES = 48
SHARE_LABEL_BYTES = 9
PROOF_BYTES = 2 * SCALAR_BYTES
LARGEST_N = 256
LARGEST_THRESHOLD = 128

_FRAME_BYTES = 8  # the length before every hashed piece
_HORNER_STEP_GAS = 241
_LAGRANGE_PAIR_GAS = 175
_LOOP_ENTRY_GAS = 6
_RECOVERED_WORDS = 9  # memory that only a loop over recovered elements reaches


def memory_gas(highest_word: int) -> int:
    """Return the gas of memory up to a word.

    >>> memory_gas(0), memory_gas(1024)
    (0, 5120)
    """
    return MEMORY_WORD_GAS * highest_word + highest_word**2 // MEMORY_QUADRATIC_DIVISOR


def transcript_bytes(n: int, threshold: int) -> int:
    """Return the size of an LDEI transcript: n + 1 elements, the challenge, t scalars.

    >>> transcript_bytes(16, 8)
    1088
    """
    return ELEMENT_BYTES * (n + 1) + CHALLENGE_BYTES + SCALAR_BYTES * threshold


@dataclass(frozen=True)
class Opcodes:
    """What remains of a call: a constant, one a round of its loop, and the memory that it always reaches."""

    call: int
    round: int
    memory_words: int


@dataclass(frozen=True)
class Verifier:
    """The verifier contract.

    Parameters
    ----------
    possession, opening, dealing, share, recovery, output : Opcodes
        What the compiled contract adds.
    weights_word : int
        Memory offset of a reconstruction's Lagrange coefficients, in words; many of them expand the memory.
    undecodable_gas : int
        Showing that no point has an element's coordinate.
    outside_subgroup_gas : int
        Showing that an element's point lies outside the subgroup of prime order.
    """

    possession: Opcodes
    opening: Opcodes
    dealing: Opcodes
    share: Opcodes
    recovery: Opcodes
    output: Opcodes
    weights_word: int
    undecodable_gas: int
    outside_subgroup_gas: int

    def possession_gas(self, context_bytes: int = CONTEXT_BYTES) -> int:
        """Return the gas of checking a proof of possession of a key."""
        statement = len("simdfl/possession") + context_bytes + 2 * ELEMENT_BYTES + 3 * _FRAME_BYTES
        hashes = hashing_gas(statement) + self._absorb_gas() + self._challenge_gas("simdfl/possession")
        copies = 2 * COPY_WORD_GAS * words(context_bytes)
        return COMBINE_GAS + hashes + copies + _fixed(self.possession)

    def opening_gas(self) -> int:
        """Return the gas of checking a secret scalar against its commitment."""
        return BLS_G1_MUL_GAS + _fixed(self.opening)

    def dealing_gas(self, n: int, threshold: int, context_bytes: int = CONTEXT_BYTES) -> int:
        """Return the gas of verifying a whole dealing.

        Parameters
        ----------
        n : int
            Receivers, at most 256.
        threshold : int
            Shares that recover, at most 128 and n.
        context_bytes : int
            Length of the context, at most 128.

        Raises
        ------
        ValueError
            The contract does not take these sizes.
        """
        _check_sizes(n, threshold)
        size, keys, points = ELEMENT_BYTES, ELEMENT_BYTES * n, ELEMENT_BYTES * (n + 1)
        curve = (n + 1) * (COMBINE_GAS + self._absorb_gas())
        setting = sum(map(len, ("simdfl/sharing/setting", "ldei"))) + SUITE_BYTES + 4 + 6 * _FRAME_BYTES
        statement = len("simdfl/sharing/statement") + 32 + 3 * _FRAME_BYTES
        hashes = hashing_gas(setting + context_bytes + keys) + hashing_gas(statement + points)
        hashes += self._challenge_gas("simdfl/sharing/ldei")
        hashes += KECCAK_WORD_GAS * (words(transcript_bytes(n, threshold)) + n + 1 + 2)
        copies = 2 * words(context_bytes) + 2 * words(keys) + words(points)
        memory = memory_gas(self.dealing.memory_words + words(size * n))
        rounds = self.dealing.round * (n + 1) + _HORNER_STEP_GAS * threshold
        return curve + hashes + COPY_WORD_GAS * copies + memory + rounds + self.dealing.call

    def share_gas(self, context_bytes: int = CONTEXT_BYTES) -> int:
        """Return the gas of checking one decrypted share (it depends on neither n nor t)."""
        copies = 3 * COPY_WORD_GAS * words(context_bytes)
        return self._equal_logarithms_gas(context_bytes) + copies + _fixed(self.share)

    def recovery_gas(self, n: int, threshold: int, context_bytes: int = CONTEXT_BYTES) -> int:
        """Return the gas of checking t shares and computing the secret; sizes and errors as for a dealing."""
        _check_sizes(n, threshold)
        shares = threshold * (self._equal_logarithms_gas(context_bytes) + BLS_G1_MUL_GAS + BLS_G1_ADD_GAS)
        copies = words(transcript_bytes(n, threshold)) + words(ELEMENT_BYTES * threshold)
        copies += words((ELEMENT_BYTES + PROOF_BYTES) * threshold)
        copies += (1 + 2 * threshold) * words(context_bytes)
        rounds = self.recovery.round * threshold + _LAGRANGE_PAIR_GAS * threshold**2
        memory = memory_gas(max(self.recovery.memory_words, self.weights_word + threshold))
        return shares + INVERT_GAS + COPY_WORD_GAS * copies + memory + rounds + self.recovery.call

    def output_gas(self, recovered: int = 0) -> int:
        """Return the gas of combining the opened secrets' sum with `recovered` points into an output."""
        message = len("BEACON") + 32 + 8 + ELEMENT_BYTES + 4 * _FRAME_BYTES
        curve = BLS_G1_MUL_GAS + recovered * BLS_G1_ADD_GAS
        memory = memory_gas(self.output.memory_words + _RECOVERED_WORDS * (recovered > 0))
        entered = _LOOP_ENTRY_GAS * (recovered > 0)
        rounds = self.output.round * recovered + entered
        return curve + hashing_gas(message) + memory + rounds + self.output.call

    # ---- parts

    def _absorb_gas(self) -> int:
        """Return the gas of hashing one announcement behind the state."""
        return hashing_gas(32 + ELEMENT_BYTES)

    def _challenge_gas(self, tag: str) -> int:
        return hashing_gas(len(tag + "/challenge") + SUITE_BYTES + 32 + 3 * _FRAME_BYTES)

    def _equal_logarithms_gas(self, context_bytes: int) -> int:
        """Return precompiles and hashes of one proof that two logarithms are equal."""
        bound = context_bytes + SHARE_LABEL_BYTES
        statement = len("simdfl/dleq") + bound + 4 * ELEMENT_BYTES + 3 * _FRAME_BYTES
        hashes = hashing_gas(statement) + 2 * self._absorb_gas() + self._challenge_gas("simdfl/dleq")
        return 2 * COMBINE_GAS + hashes


def _fixed(opcodes: Opcodes) -> int:
    return opcodes.call + memory_gas(opcodes.memory_words)


def _check_sizes(n: int, threshold: int) -> None:
    if not 1 <= threshold <= min(n, LARGEST_THRESHOLD) or n > LARGEST_N:
        raise ValueError(
            f"threshold {threshold} of {n}: the verifiers take up to {LARGEST_N} receivers "
            f"and thresholds from 1 to the smaller of n and {LARGEST_THRESHOLD}"
        )


VERIFIER = Verifier(
    possession=Opcodes(call=4_094, round=0, memory_words=96),
    opening=Opcodes(call=1_280, round=0, memory_words=37),
    dealing=Opcodes(call=4_076, round=3_647, memory_words=2_781),
    share=Opcodes(call=7_484, round=0, memory_words=134),
    recovery=Opcodes(call=2_915, round=9_565, memory_words=2_776),
    output=Opcodes(call=2_186, round=1_250, memory_words=686),
    weights_word=2_732,
    undecodable_gas=3_457,
    outside_subgroup_gas=13_819,
)
