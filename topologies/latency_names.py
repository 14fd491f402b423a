"""The one vocabulary of latencies, for the attributes of links and the columns of tables."""

import re
from typing import Literal

from simdfl.data.tabular.units import SECONDS, split_unit

Kind = Literal["round_trip", "one_way"]

TYPICAL, EXTREME = re.compile(r"avg|average|mean|median|p50"), re.compile(r"min|max|dev|std|jitter|p\d\d|loss")
QUALIFIER = rf"(?:{TYPICAL.pattern}|link|edge|net|network|measured|prop|propagation|tcp|icmp|time|value)"
ROUND_TRIP = re.compile(rf"(?<![a-z]){QUALIFIER}?(s?rtt|ping|round.?trip)", re.IGNORECASE)
ONE_WAY = re.compile(rf"(?<![a-z]){QUALIFIER}?(one.?way|owd)", re.IGNORECASE)
NOUN = r"(?:s?rtt|ping|roundtrip|oneway|owd|latency|delay|lat)"
NAME = re.compile(rf"{QUALIFIER}*{NOUN}(?:{NOUN}|{QUALIFIER})*")


def kind_in(label: str) -> Kind | None:
    """Return whether a label speaks of round trips or of one way; None if of neither or both.

    >>> kind_in("avgRtt_ms"), kind_in("OneWayDelay"), kind_in("mapping")
    ('round_trip', 'one_way', None)
    """
    words = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", label)
    is_round_trip, is_one_way = bool(ROUND_TRIP.search(words)), bool(ONE_WAY.search(words))
    return None if is_round_trip == is_one_way else "round_trip" if is_round_trip else "one_way"


def is_latency(name: str) -> bool:
    """Return whether a name means a typical latency; one with unknown words must have a unit of time.

    >>> [is_latency(name) for name in ("mean_rtt", "wan_delay_ms", "avg (ms)", "max_rtt_ms", "ping_count")]
    [True, True, True, False, False]
    """
    base, factor = split_unit(name, SECONDS)
    if NAME.fullmatch(base) or (factor == 1e-3 and (not base or TYPICAL.fullmatch(base))):
        return True
    is_named = kind_in(name) is not None or re.search("latenc|delay", base) is not None
    return is_named and factor is not None and not EXTREME.search(base.replace("p50", ""))


def preference(name: str) -> tuple[bool, bool]:
    """Return a key that sorts first the latency which states its kind, and then a mean or median."""
    return kind_in(name) is None, TYPICAL.search(name.lower()) is None
