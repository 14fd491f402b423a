"""Numbers as people type them: ``30%``, ``100ms``, ``1 Gbit/s``, ``32 ETH``, ``1e9``, ``7B``, ``0,5``.

The end of a key's name is its unit (``latency_ms``, ``deposit_wei``), and a value is converted to that unit.
Arithmetic is exact until the last rounding, so ``30%`` gives the same float as ``0.3``. A text
with two readings, such as ``1,000``, is refused with both.
"""

import re
import unicodedata
from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction
from typing import Any

LONGEST = 120
"""Characters of a quantity; with three digits of exponent, this bounds the arithmetic."""


class QuantityError(ValueError):
    """A number that cannot be read for sure; the message names the cause and the cure."""


class NoNumberError(QuantityError):
    """A value that does not even begin with a number."""


class Thousandths(float):
    """A number written like ``5.000``: five where decimals are allowed, but ambiguous as a count."""


@dataclass(frozen=True)
class Dimension:
    """The units of one kind of quantity.

    Parameters
    ----------
    examples : str
        Some of its units, for messages.
    units : mapping of str to Fraction
        Sizes by lower-case name.
    cased : mapping of str to Fraction
        Sizes of units whose letter case matters.
    unclear : mapping of str to str
        Lower-case names with two readings, and what to write instead.
    """

    examples: str
    units: Mapping[str, Fraction]
    cased: Mapping[str, Fraction]
    unclear: Mapping[str, str]


def _sizes(table: Mapping[str, int | str]) -> dict[str, Fraction]:
    return {name: Fraction(size) for names, size in table.items() for name in names.split()}


def _prefixed(names: str, size: int = 1, cased: bool = False) -> dict[str, Fraction]:
    """Return units with all decimal and binary prefixes."""
    prefixes = {"": 1}
    for power, (letter, word) in enumerate(zip("KMGTP", ("kilo", "mega", "giga", "tera", "peta")), 1):
        prefixes |= {letter.lower(): 1000**power, word: 1000**power, f"{letter.lower()}i": 1024**power}
        prefixes |= {letter: 1000**power, f"{letter}i": 1024**power} if cased else {}
    return {
        prefix + name: Fraction(factor * size) for prefix, factor in prefixes.items() for name in names.split()
    }


MULTIPLES = _sizes({"k thousand": 10**3, "mio million": 10**6, "g b bn billion": 10**9, "t trillion": 10**12})
SHARES = _sizes({"% percent pct": "1/100", "‰ permille": "1/1000"})
COUNT = Dimension("%, k or M", MULTIPLES | SHARES, {"M": Fraction(10**6)}, {"m": "M for a million"})
SHARE = Dimension("% or ‰", SHARES, {}, {})
TIME = Dimension(
    "ms, s, min, h or d",
    _sizes(
        {
            "ns nanosecond nanoseconds": "1e-9",
            "us μs microsecond microseconds": "1e-6",
            "ms msec millisecond milliseconds": "1e-3",
            "s sec secs second seconds": 1,
            "min mins minute minutes": 60,
            "h hr hrs hour hours": 3600,
            "d day days": 86_400,
            "week weeks": 604_800,
        }
    ),
    {},
    {"m": "min or ms"},
)
RATE = Dimension(
    "kbit/s, Mbit/s, Gbit/s or MB/s",
    _prefixed("bit/s bits/s bit/sec bits/sec bit bits") | _prefixed("byte/s bytes/s bytes/sec", 8),
    {
        unit: size
        for unit, size in (_prefixed("bps b/s", cased=True) | _prefixed("Bps B/s", 8, cased=True)).items()
        if unit not in ("mb/s", "gb/s", "tb/s")  # who ignores the case of the prefix may ignore that of the B
    },
    dict.fromkeys(_prefixed("bps b/s b"), "Mbit/s for bits or MB/s for bytes"),
)
SIZE = Dimension(
    "B, kB, MB, GB or MiB",
    _prefixed("byte bytes"),
    _prefixed("B", cased=True) | _prefixed("b"),
    dict.fromkeys(_prefixed("b"), "MB for bytes"),
)
MONEY = Dimension("wei, gwei or ETH", _sizes({"wei": 1, "gwei": 10**9, "eth ether ξ": 10**18}), {}, {})
WORK = Dimension("FLOP, MFLOP or GFLOP", _prefixed("flop flops") | MULTIPLES, COUNT.cased, COUNT.unclear)

ENDINGS: Mapping[str, tuple[Dimension, Fraction, str]] = {
    "s": (TIME, Fraction(1), "s"),
    "ms": (TIME, Fraction(1, 1000), "ms"),
    "bps": (RATE, Fraction(1), "bit/s"),
    "mbps": (RATE, Fraction(10**6), "Mbit/s"),
    "bytes": (SIZE, Fraction(1), "bytes"),
    "wei": (MONEY, Fraction(1), "wei"),
    "flops": (WORK, Fraction(1), "FLOP"),
    "percent": (SHARE, Fraction(1, 100), "%"),
    "permille": (SHARE, Fraction(1, 1000), "‰"),
}
"""By the last word of a key: its dimension, and the size and name of its unit."""

_QUANTITY = re.compile(
    r"(?P<sign>[-+]?) ?(?P<digits>[.,]?[0-9](?:[0-9_.,']|[ ](?=[0-9]{3}))*)"
    r"(?:(?:[eE]| ?[x×*] ?10(?:\^|\*\*))(?P<exponent>[-+]?[0-9]{1,3})"
    r"|(?:\^|\*\*)(?P<power>-?[0-9]{1,3})"
    r"| ?/ ?(?P<divisor>[1-9][0-9]*))?"
    r" ?(?P<unit>[^0-9]*)"
)
_PLAIN = str.maketrans({"−": "-", "–": "-", "’": "'", "⁄": "/"})


def unit_of(key: str) -> tuple[Dimension, Fraction, str]:
    """Return the dimension of a key, and the size and name of its unit.

    >>> unit_of("network.latency_ms")[2], unit_of("steps")[2]
    ('ms', '')
    """
    name = key.rpartition(".")[2]
    ending = name.rpartition("_")[2]
    is_rate = "_per_" in name  # as bytes_per_s, which is no time
    return ENDINGS[ending] if ending in ENDINGS and name != "s" and not is_rate else (COUNT, Fraction(1), "")


def read_number(value: Any, key: str = "", whole: bool = False) -> int | float:
    """Return a typed value as a number in the unit of `key`.

    Parameters
    ----------
    value : str, int or float
        A bare number is in the key's unit already.
    key : str
        Its last word is the unit: ``s``, ``ms``, ``bps``, ``mbps``, ``bytes``, ``wei``, ``flops``, ``percent`` or
        ``permille``. Any other key takes shares (``30%``) and multiples (``7B``).
    whole : bool
        Whether only whole numbers are allowed.

    Returns
    -------
    number : int or float
        An int if it is whole and was not given as a float.

    Raises
    ------
    QuantityError
        If it is no number, is ambiguous, or has a unit of another dimension.

    Examples
    --------
    >>> read_number("30%"), read_number("0.1 s", "latency_ms"), read_number("1 Gbit/s", "uplink_mbps")
    (0.3, 100, 1000)
    >>> read_number("1,000")
    Traceback (most recent call last):
    simdfl.inputs.quantities.QuantityError: '1,000' is ambiguous, as the comma may separate thousands or decimals;
    write 1000 or 1
    """
    if isinstance(value, bool) or not isinstance(value, (str, int, float)):
        raise NoNumberError(f"{value!r:.40} is no number")
    if isinstance(value, int):
        return value
    if isinstance(value, float) and not whole:
        return float(value)
    text = f"{value:.3f}" if isinstance(value, Thousandths) else str(value)
    amount = _amount(text, key, whole)
    if amount.denominator == 1 and (whole or abs(amount) < 2**53):
        return int(amount)
    try:
        number = float(amount)
    except OverflowError:
        raise QuantityError(f"{text!r} is too large; write a smaller number") from None
    if whole:
        unit = unit_of(key)[2]
        raise QuantityError(f"{text!r} is {f'{number:g} {unit}'.strip()}; allowed is a whole number")
    return number


def _amount(text: str, key: str, whole: bool) -> Fraction:
    # NFKC would turn the exponent of 10⁶ into a digit.
    raised = re.sub("[⁰¹²³⁴⁵⁶⁷⁸⁹⁻]+", lambda found: f"^{found[0]}", text[: LONGEST + 1])
    raised = re.sub("([0-9])([¼-¾⅐-⅞])", r"\1+\2", raised)
    plain = " ".join(unicodedata.normalize("NFKC", raised).translate(_PLAIN).split())
    found = _QUANTITY.fullmatch(plain) if len(text) <= LONGEST else None
    if found is None:
        raise NoNumberError(f"{text!r:.40} is no number")
    unit = found["unit"].replace(" ", "")
    amount = _digits(found["digits"], text, is_count=whole and not unit)
    if found["exponent"]:
        amount *= Fraction(10) ** int(found["exponent"])
    if found["power"] and amount:
        amount **= int(found["power"])
    amount /= int(found["divisor"] or 1)
    if whole and unit.lower() in SHARES and unit_of(key)[0] is COUNT:
        raise QuantityError(f"{text!r} is a share, but this key counts; write a whole number")
    return (-amount if found["sign"] == "-" else amount) * _factor(unit, key, text)


def _digits(digits: str, text: str, is_count: bool) -> Fraction:
    """Return the value of digits with marks for decimals and thousands."""
    digits = digits.replace("_", "")
    marks = ",." if is_count else ","
    if re.fullmatch(rf"[1-9][0-9]{{0,2}}[{marks}][0-9]{{3}}", digits):
        raise QuantityError(ambiguity(digits, text))
    for group in ("", ",", ".", "'", " "):
        body = rf"[1-9][0-9]{{0,2}}(?:{re.escape(group)}[0-9]{{3}})+" if group else "[0-9]*"
        found = re.fullmatch(rf"({body})(?:([.,])([0-9]*))?", digits)
        if found and found[2] != group:
            return Fraction(Decimal(f"0{found[1].replace(group, '')}.{found[3] or 0}"))
    raise QuantityError(f"{text!r} is not one number; write one such as 1500.5, or a list such as [1, 2]")


def ambiguity(digits: str, text: str = "") -> str:
    """Return the sentence for digits around one mark that may separate thousands or decimals."""
    mark = "comma" if "," in digits else "point"
    thousands, decimals = re.sub("[.,]", "", digits), Decimal(digits.replace(",", ".")).normalize()
    return (
        f"{text or digits!r} is ambiguous, as the {mark} may separate thousands or decimals; "
        f"write {thousands} or {decimals:f}"
    )


def _factor(unit: str, key: str, text: str) -> Fraction:
    """Return how many of the key's units one `unit` is."""
    if not unit:
        return Fraction(1)
    dimension, size, _ = unit_of(key)
    lowered = unit.lower()
    if unit in dimension.cased:
        return dimension.cased[unit] / size
    if lowered in dimension.units:
        return dimension.units[lowered] / size
    if lowered in dimension.unclear:
        raise QuantityError(f"the unit of {text!r} is ambiguous; write {dimension.unclear[lowered]}")
    raise QuantityError(
        f"the unit of {text!r} does not fit this key; write a bare number, or {dimension.examples}"
    )
