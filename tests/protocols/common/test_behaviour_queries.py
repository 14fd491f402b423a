"""What a run asks about a behaviour, and what it lets a behaviour compute."""

from types import SimpleNamespace

import pytest

from simdfl.peers.behaviour import Behaviour, any_overrides, may_return
from simdfl.protocols.verified.behaviour_view import make_turn


class GoesDown(Behaviour):
    def goes_down(self, turn):
        raise AssertionError("a decision may draw random numbers, so no query calls it")


class StaysDown(Behaviour):
    def down_s(self):
        raise AssertionError("a decision may draw random numbers, so no query calls it")


class Restarts(GoesDown, StaysDown):
    pass


@pytest.mark.parametrize("kind", [Behaviour, GoesDown, StaysDown, Restarts])
def test_only_a_behaviour_that_decides_when_and_for_how_long_it_is_down_may_return(kind):
    assert may_return(kind()) == (kind is Restarts)


def test_one_decision_of_one_behaviour_is_enough_for_a_hook():
    behaviours = [Behaviour(), GoesDown()]
    assert any_overrides(behaviours, "relays", "goes_down")
    assert not any_overrides(behaviours, "relays", "down_s")


def test_a_peers_gradient_has_the_bits_of_its_own_device_and_a_spare_batch_those_of_the_decider():
    job = SimpleNamespace(terms=SimpleNamespace(n_peers=4), gradient=lambda record, peer, device, poison: device)
    job.training = SimpleNamespace(shapes=())
    record = SimpleNamespace(step=1, at_work=range(4), state=SimpleNamespace(start=None))
    turn = make_turn(job, record, 2, [0, 2, 3], None)
    assert [turn.gradient_of(peer) for peer in (0, 3, 4)] == [0, 3, 2]
