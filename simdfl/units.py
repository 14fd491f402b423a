"""Unit constants and human-readable formatting.

Names end in their unit throughout: ``_s`` seconds (float), ``_bytes`` (int), ``_bps`` bits per second
(float), ``_gas`` and ``_wei`` (int; money never touches float).
"""

GWEI = 10**9
ETHER = 10**18
HASH_BYTES = 32
"""SHA-256."""
SIGNATURE_BYTES = 65
"""A recoverable ECDSA signature on secp256k1."""


def format_bytes(size_bytes: float) -> str:
    """Return a size in decimal units.

    >>> format_bytes(999), format_bytes(1_234_567)
    ('999 B', '1.23 MB')
    """
    if abs(size_bytes) < 1000:
        return f"{size_bytes:.0f} B"
    for unit in ("kB", "MB", "GB", "TB"):
        size_bytes /= 1000.0
        if abs(size_bytes) < 1000 or unit == "TB":
            break
    return f"{size_bytes:.3g} {unit}"


def in_one_unit(amounts_wei: list[int]) -> tuple[str, list[str]]:
    """Return the unit for a column of amounts, and each in that unit with equally many decimals, six at most.

    >>> in_one_unit([515_729_935_000, 10**12]), in_one_unit([15 * 10**17, -(10**18)])
    (('gwei', ['516', '1,000']), ('ETH', ['1.5', '-1.0']))
    """
    most = max(map(abs, amounts_wei), default=0)
    if 0 < most < ETHER // 1000:
        unit, size = ("gwei", 10**9) if most >= 10**11 else ("wei", 1)
        return unit, [f"{amount / size:z,.0f}" for amount in amounts_wei]
    decimals = next((k for k in range(6) if not any(amount * 10**k % ETHER for amount in amounts_wei)), 6)
    return "ETH", [f"{amount / ETHER:z,.{decimals}f}" for amount in amounts_wei]


def format_wei(amount_wei: int) -> str:
    """Return an amount in ether, exact up to six decimals, rounded towards zero beyond; a tiny one in wei.

    >>> format_wei(15 * 10**17), format_wei(-32), format_wei(0)
    ('1.5 ETH', '-32 wei', '0 ETH')
    """
    if 0 < abs(amount_wei) < ETHER // 10**6:
        return f"{amount_wei:,} wei"
    whole, rest = divmod(abs(amount_wei), ETHER)
    decimals = f"{rest:018d}"[:6].rstrip("0")
    sign = "-" if amount_wei < 0 else ""
    return f"{sign}{whole}{'.' + decimals if decimals else ''} ETH"
