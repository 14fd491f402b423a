"""Attacks on whole runs. Each fails, and succeeds when its defence is switched off.

Others of this kind are played against the contracts and the audit.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np
import pytest

from contracts_model.court import Court, Kind
from contracts_model.draw import random_numbers
from contracts_model.storage import members
from simdfl.aggregation.same_bits import clip_with_shares
from simdfl.peers.behaviour import Behaviour, Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified import job
from simdfl.protocols.verified.exchange import Exchange
from tests.protocols.verified.steps import test_byzantine_peers
from tests.support.small_runs import NO_ROLLBACKS, calm_run, events, playing, removed, run_small

JURORS = 3


def take_any_gradient(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Exchange, "_fits", lambda self, step, maker, message: type(message.content) is job.Gradient)


# ---- who knows the jury accuses


def jury_of(randomness: bytes, peers: Sequence[int]) -> list[int]:
    """Return whom an output would draw, if there were juries."""
    return sorted(peers, key=lambda peer: next(random_numbers(randomness, bytes([peer]))))[:JURORS]


class JuryPicker(Byzantine):
    """Accuse an honest peer whenever the newest output would draw a jury of accomplices, and vote against it."""

    def acts_freely(self, powers: Powers) -> Iterator[Any]:
        """Look at every output."""
        ours, ledger = self.coalition.members, powers.contracts["ledger"]
        while True:
            block = yield powers.next_block()
            for opened in (event.fields for event in block.events if event.name == "StepOpened"):
                step, seated = opened["step"] - 1, list(members(powers.contracts["registry"].seated.mask()))
                friends = sum(peer in ours for peer in jury_of(opened["randomness"], seated))
                honest = [peer for peer in seated if peer not in ours and ledger.made_gradient(step, peer)]
                if honest and 2 * friends > JURORS:
                    powers.call("court", "accuse", int(Kind.GRADIENT), step, honest[0])

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> Sequence[int]:
        """Find every suspect guilty."""
        return [case["suspect"]]


def let_a_jury_decide(patch: pytest.MonkeyPatch) -> None:
    hear = Court._hear

    def changed(court, ctx, number, case):
        judges = list(members(court.electorate[number].mask()))
        jury = sum(1 << peer for peer in jury_of(court.beacon.output(case.step + 1), judges))
        court.electorate[number].write(jury)
        court.judges[number].write(jury)
        hear(court, ctx, number, case)

    patch.setattr(Court, "_hear", changed)


def liars_accuse_when_the_jury_suits_them() -> None:
    """Attack: accuse when one knows that the jury suits one."""
    eleven = ("peers.count=11", "contracts.assumed_byzantine=4", "protocol.steps=24")
    world, result = run_small(*eleven, playing(JuryPicker, 4))
    assert not removed(result, "banned", byzantine=False)
    accusers = {case["accuser"] for case in events(world, "Accused")}
    assert accusers
    assert removed(result, "banned", byzantine=True) == accusers


# ---- there are no aggregators any more: who wants to move the weights has only its own gradient


class Shifter(Byzantine):
    """Shift one's gradient a little, always to the same side; accomplices say that it is right."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the gradient (d,) with a small error in every entry."""
        return turn.own_gradient() + np.float32(0.01)


def compute_nothing_again(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Behaviour, "attests", lambda behaviour, turn, target, is_right: True)


def accomplices_cover_a_small_shift() -> None:
    """Attack: shift the update a little, and have colluding peers say that it is right."""
    world, result = run_small(playing(Shifter, 2))
    assert removed(result, "banned", byzantine=True) == set(range(10)) - world.honest


class Giant(Byzantine):
    """Send values of a million in the last step."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the gradient (d,), or these."""
        own = turn.own_gradient()
        return np.resize(np.float32([1e6, -1e6, 0]), len(own)) if turn.step == 7 else own


def clip_nothing(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(job, "clip_with_shares", lambda rows, radius: clip_with_shares(rows, math.inf))


def one_huge_message_ruins_the_model() -> None:
    """Attack: ruin the model with one huge message."""
    (_, attacked), (_, honest) = run_small(playing(Giant, 3), NO_ROLLBACKS), calm_run()
    assert attacked.accuracy > honest.accuracy - 0.1


ATTACKS = [
    (test_byzantine_peers.test_spoofed_messages_do_not_displace_honest_ones, take_any_gradient),
    (liars_accuse_when_the_jury_suits_them, let_a_jury_decide),
    (accomplices_cover_a_small_shift, compute_nothing_again),
    (one_huge_message_ruins_the_model, clip_nothing),
]


@pytest.mark.parametrize("play", [play for play, _ in ATTACKS[1:]])
def test_each_attack_fails_with_all_defences_on(play: Callable[[], None]) -> None:
    play()


@pytest.mark.parametrize(("play", "switch_off"), ATTACKS)
def test_each_attack_succeeds_when_its_defence_is_switched_off(
    play: Callable[[], None], switch_off: Callable[[pytest.MonkeyPatch], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    switch_off(monkeypatch)
    with pytest.raises(AssertionError):
        play()
