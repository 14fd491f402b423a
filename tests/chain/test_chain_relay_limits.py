"""The token buckets by which a relay of the sidechain limits each sender."""

from itertools import count
from types import SimpleNamespace

from simdfl.chain.call_limits import CallLimits
from simdfl.network.tcp import SHORT_BYTES
from simdfl.parameters import KEPT_S, LONGEST_CALL_BYTES

BYTES_PER_S, GOSSIP_S = 1024, 2.0
SAVED_BYTES = (KEPT_S + GOSSIP_S) * BYTES_PER_S


def make_limits():
    profile = SimpleNamespace(sending_s=lambda size_bytes: size_bytes / BYTES_PER_S)
    return CallLimits(SimpleNamespace(now=1024.0), None, profile, GOSSIP_S)


def burst(limits, size_bytes, relay=0, sender=1):
    """Return how many transactions of a size pass at once."""
    message = SimpleNamespace(sender=sender, size_bytes=size_bytes)
    return next(passed for passed in count() if passed == 1000 or not limits.let_pass(relay, message))


def test_each_relay_has_a_burst_of_small_transactions_for_each_sender():
    limits, most = make_limits(), (SHORT_BYTES + SAVED_BYTES) // 256
    assert [burst(limits, 256), burst(limits, 256)] == [most, 0]
    assert burst(limits, 256, relay=2) == burst(limits, 256, sender=2) == most


def test_small_transactions_also_use_the_bucket_of_all():
    limits = make_limits()
    assert burst(limits, 256) * 256 > SAVED_BYTES
    assert burst(limits, LONGEST_CALL_BYTES) == 0
    assert burst(limits, LONGEST_CALL_BYTES, sender=2) == 1
    assert burst(limits, 256, sender=2) == SAVED_BYTES // 256
