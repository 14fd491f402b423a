"""What checking the beacon's proofs costs on chain, by scheme.

LDEI sharings of one secret have verifier contracts, whose gas is known to the unit
(:mod:`contracts_model.verification`); the group ``ideal`` is priced as BLS12-381, in whose place it stands. Other
sharings have none: their price is that of LDEI, scaled by the multiplications of points. So is that of sizes that
the verifiers do not take. Commitments are opened by one hash.
"""

from contracts_model import threshold_for
from contracts_model.gas import CALLDATA_NONZERO_BYTE_GAS
from contracts_model.runtime import WORD_BYTES, sha256_gas
from contracts_model.verification import ELEMENT_BYTES, LARGEST_N, LARGEST_THRESHOLD, PROOF_BYTES, VERIFIER
from simdfl.crypto.beacon import CommitScheme, RandomBeacon
from simdfl.crypto.sharing import SHARINGS

POSSESSION_CONTEXT_BYTES = 52
"""A job's digest and an address."""
COMMITTED_BYTES = 120
"""What a commitment hashes: tag, context and secret, each behind its length."""
AROUND_PROOF_GAS = 400_000
"""Covers the gas of a transaction with a dealing beside verifying it: hashes, a Merkle path, slots, and a ban."""
KEY_GAS = 5_000
"""Covers its gas for reading each receiver's key."""
RECEIVER_GAS = 13_000
"""Covers what a recovery spends on each receiver: its key is read, and maybe a secret recovered before.

The last recovery also opens the next step: it reads the reports of missing gradients, and samples validators.
"""
PEERS_A_VALIDATOR = 8
"""That gas suffices to sample one validator per this number of peers."""


class ProofPrices:
    """Gas of the verifier contract by check, for :class:`contracts_model.host.Host`."""

    def __init__(self, scheme: RandomBeacon) -> None:
        self._scheme = scheme
        self._is_hash = isinstance(scheme, CommitScheme)

    def possession_gas(self) -> int:
        """Return the gas of checking a proof of possession."""
        return VERIFIER.possession_gas(POSSESSION_CONTEXT_BYTES)

    def opening_gas(self) -> int:
        """Return the gas of checking a revealed secret."""
        return sha256_gas(COMMITTED_BYTES) if self._is_hash else VERIFIER.opening_gas()

    def dealing_gas(self, receivers: int, threshold: int) -> int:
        """Return the gas of verifying a dealing."""
        if self._is_hash:
            return 0
        n, t, scale = _fitting(receivers, threshold)
        return int(VERIFIER.dealing_gas(n, t) * scale * self._relative_work(n, t))

    def proof_gas_limit(self, receivers: int, threshold: int, transcript_bytes: int) -> int:
        """Return a gas limit for a transaction that verifies a dealing."""
        calldata_gas = CALLDATA_NONZERO_BYTE_GAS * transcript_bytes
        around_gas = AROUND_PROOF_GAS + KEY_GAS * receivers
        return self.dealing_gas(receivers, threshold) + calldata_gas + around_gas

    def recovery_gas(self, receivers: int, threshold: int) -> int:
        """Return the gas of recovering a secret."""
        n, t, scale = _fitting(receivers, threshold)
        return int(VERIFIER.recovery_gas(n, t) * scale)

    def recovery_gas_limit(self, receivers: int, threshold: int, transcript_bytes: int) -> int:
        """Return a gas limit for a transaction that recovers a secret."""
        shares_bytes = threshold * (ELEMENT_BYTES + PROOF_BYTES + WORD_BYTES)
        calldata_gas = CALLDATA_NONZERO_BYTE_GAS * (transcript_bytes + shares_bytes)
        around_gas = AROUND_PROOF_GAS + RECEIVER_GAS * receivers
        return self.recovery_gas(receivers, threshold) + calldata_gas + around_gas

    def output_gas(self, recovered: int) -> int:
        """Return the gas of combining the secrets into an output."""
        return VERIFIER.output_gas(recovered)

    def _relative_work(self, receivers: int, threshold: int) -> float:
        """Return the multiplications of this scheme's verification over those of LDEI's with one secret."""
        least = SHARINGS["ldei"].verify_exponentiations(receivers, threshold_for(receivers))
        return self._scheme.verify_exponentiations(receivers, threshold) / least


def _fitting(receivers: int, threshold: int) -> tuple[int, int, float]:
    """Return sizes that the verifiers take, and by how much the true ones are larger.

    >>> _fitting(16, 8), _fitting(512, 256)
    ((16, 8, 1.0), (256, 128, 2.0))
    """
    scale = max(1.0, receivers / LARGEST_N, threshold / LARGEST_THRESHOLD)
    return int(receivers / scale), max(1, int(threshold / scale)), scale
