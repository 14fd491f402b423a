"""ERC-20 transfers, which are recognised by their logs whether or not an ABI declares them."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping
from decimal import Decimal

from contracts_model.abi import ADDRESS_BYTES, WORD
from contracts_model.deployment import SELECTOR_BYTES
from simdfl.chain.compiled.evm import Log
from simdfl.chain.own_deployment import TokenFlow
from simdfl.crypto.hashing import keccak256

TRANSFER = keccak256(b"Transfer(address,address,uint256)")
MOST_DECIMALS = 77
"""A word has no more digits."""


def is_transfer(log: Log) -> bool:
    """Return whether a log entry is ERC-20's ``Transfer``; that of ERC-721 has a fourth topic."""
    return len(log.topics) == 3 and log.topics[0] == TRANSFER and len(log.data) == WORD


def token_flows(
    transfers: Iterable[Log], names: Mapping[bytes, str], view: Callable[[bytes, bytes], bytes]
) -> dict[str, TokenFlow]:
    """Return what each account has received and sent of each token, in the token's own unit.

    Parameters
    ----------
    names : mapping
        Of contracts, by address. A token without one is called by its symbol, or by its address.
    view : callable
        Takes an address and calldata, and returns the output; none if the call fails.
    """
    flows: dict[bytes, tuple[Counter[bytes], Counter[bytes]]] = defaultdict(lambda: (Counter(), Counter()))
    for log in transfers:
        received, sent = flows[log.address]
        sent[log.topics[1][-ADDRESS_BYTES:]] += int.from_bytes(log.data)
        received[log.topics[2][-ADDRESS_BYTES:]] += int.from_bytes(log.data)
    found: dict[str, TokenFlow] = {}
    for token, sides in flows.items():
        decimals = int.from_bytes(view(token, _selector("decimals()"))[:WORD])
        name = names.get(token) or _symbol(view(token, _selector("symbol()")))
        if token not in names and (not name or name in found or name in names.values()):
            name = f"{name} 0x{token.hex()}".lstrip()
        found[name] = TokenFlow(*(_in_units(side, decimals) for side in sides))
    return found


def _selector(signature: str) -> bytes:
    return keccak256(signature.encode())[:SELECTOR_BYTES]


def _symbol(output: bytes) -> str:
    """Return the printable characters of a ``string``, or of the ``bytes32`` that old tokens have."""
    text = (output if len(output) == WORD else output[2 * WORD : 3 * WORD]).decode(errors="ignore")
    return "".join(filter(str.isprintable, text))


def _in_units(amounts: Mapping[bytes, int], decimals: int) -> dict[bytes, Decimal]:
    exponent = decimals if decimals <= MOST_DECIMALS else 0
    return {account: Decimal(f"{amount}e-{exponent}") for account, amount in amounts.items()}
