"""What compiled contracts notice of a chain's settings. This module works without the extra ``compiled``."""

from typing import NamedTuple

from contracts_model.gas import TX_GAS_CAP

GENESIS_TIMESTAMP_S = 1_767_225_600
"""The Unix time of 1 January 2026, 00:00 UTC."""
MAX_CODE_BYTES = 24_576
"""EIP-170; creation code may have twice as many (EIP-3860)."""


class EvmSettings(NamedTuple):
    """The values of the keys of these names in the section ``chain``, and the base fee of the first block."""

    genesis_timestamp_s: int = GENESIS_TIMESTAMP_S
    gas_limit: int = 60_000_000
    tx_gas_cap: int = TX_GAS_CAP
    max_code_bytes: int = MAX_CODE_BYTES
    base_fee_wei: int = 0


PUBLIC_CHAIN = EvmSettings()
