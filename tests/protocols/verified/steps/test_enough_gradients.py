"""When a peer stops waiting for gradients that have not arrived."""

from types import SimpleNamespace

import pytest

from simdfl.protocols.verified.exchange import Exchange

B = 2
"""An update needs five gradients."""


def stops(expected, arrived, on_their_way=0, quorum=None):
    missing = list(range(arrived, expected))
    peer = SimpleNamespace(byzantine_bound=B)
    exchange = SimpleNamespace(_peer=peer, _overdue=lambda step, peers, at_s: peers[on_their_way:])
    return Exchange._has_enough(exchange, SimpleNamespace(step=0, contributors=range(expected)), missing, quorum)


@pytest.mark.parametrize("expected", [5, 8])
def test_it_waits_while_that_can_save_the_update(expected):
    assert (stops(expected, arrived=4), stops(expected, arrived=5)) == (False, True)


def test_it_does_not_wait_for_an_update_that_has_too_few_contributors():
    assert stops(4, arrived=3)


def test_it_waits_for_a_gradient_on_its_way_unless_it_has_the_quorum():
    assert not stops(8, arrived=6, on_their_way=1)
    assert [stops(8, arrived=6, on_their_way=1, quorum=quorum) for quorum in (6, 7)] == [True, False]
