"""What liars do to the verified protocol, and what becomes of them."""

from __future__ import annotations

import itertools
from typing import Any

import numpy as np
import pytest

from contracts_model import Phase
from contracts_model.court import Kind
from contracts_model.draw import is_canary
from simdfl.network import Message, Traffic
from simdfl.peers.behaviour import Behaviour, Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.training import SHOWN_PLACES
from simdfl.protocols.verified.disputes.evidence import Evidence
from simdfl.protocols.verified.job import Gradient
from tests.support.small_runs import (
    SOON,
    attack,
    build_small,
    events,
    playing,
    reasons,
    removed,
    run_small,
    weights_agree,
)


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("sign_flip", "wrong gradient"),
        ("label_flip", "wrong gradient"),
        ("wrong_batch", "wrong gradient"),
        ("false_accusation", "false accusation"),
        ("false_attestation", "false accusation"),
        ("invalid_dealing", "invalid dealing"),
        ("high_degree_dealing", "invalid dealing"),
        ("replayed_dealing", "invalid dealing"),
    ],
)
def test_who_can_be_proven_wrong_loses_everything(name: str, reason: str) -> None:
    world, result = run_small(attack(name, count=2), *SOON)
    assert result.completed
    assert weights_agree(world, result)
    assert reasons(result) == {reason}
    assert removed(result, "banned", byzantine=True) == set(range(10)) - world.honest
    assert not any(row["peer"] in world.honest for row in result.removals)
    assert {row["slashed_wei"] for row in result.removals} == {str(32 * 10**18)}
    cases = {(case["accuser"], case["suspect"], case["step"]) for case in events(world, "Accused")}
    for row in result.removals:
        case = row["accuser"], row["suspect"], row["disputed_step"]
        assert case == (-1, -1, -1) if reason == "invalid dealing" else case in cases and row["peer"] in case[:2]


@pytest.mark.parametrize("name", ["withhold_part", "false_elimination", "bribed_judge", "withhold_vote"])
def test_what_proves_nothing_changes_nothing(name: str) -> None:
    """What one peer does not send, another one has; what fewer than half say does not count."""
    world, result = run_small(attack(name, count=2))
    assert (result.completed, result.removals) == (True, [])
    assert weights_agree(world, result)
    assert result.summary["step_s"] < 6.0


def test_bytes_that_do_not_fit_the_posted_root_count_as_none() -> None:
    """Nobody has such a gradient: it does not count, and its maker rests for a window."""
    world, result = run_small(attack("wrong_part", count=1))
    [liar] = set(range(10)) - world.honest
    assert weights_agree(world, result)
    assert {fields["reason"] for fields in events(world, "Rests")} == {"its gradient did not arrive"}
    counted = {fields["step"]: int.from_bytes(fields["counted"], "little") for fields in events(world, "Counted")}
    assert [step for step in counted if counted[step] >> liar & 1 and step >= 2] == []


def test_a_withheld_secret_is_recovered_and_costs_the_seat_and_an_eighth() -> None:
    honest, _ = run_small("protocol.steps=6")
    world, result = run_small(attack("withhold_reveal", count=1), "protocol.steps=6")
    assert result.completed
    assert removed(result, "unseated", byzantine=True) == set(range(10)) - world.honest
    assert [fields["amount"] for fields in events(world, "Fined")] == [4 * 10**18]
    assert [int(row["slashed_wei"]) for row in result.removals] == [4 * 10**18]
    outputs = {fields["output"]: fields["value"] for fields in events(world, "Output")}
    assert outputs[3] == {fields["output"]: fields["value"] for fields in events(honest, "Output")}[3]


@pytest.mark.slow
def test_who_makes_all_others_withhold_alone_cannot_steer_the_draw() -> None:
    """Last to open, a coalition knows the output. With randao it chooses among eight, and is hardly ever met."""
    bend = attack("bias_beacon", count=3)
    safe, weak = (
        run_small(bend, f"beacon.scheme={scheme}", "protocol.steps=30", seed=2)[1]
        for scheme in ("pvss_ldei", "randao")
    )
    assert len(removed(safe, "banned", byzantine=True)) == 3
    assert len(removed(weak, "banned", byzantine=True)) == 0


@pytest.mark.slow
def test_planted_errors_expose_who_does_not_look_and_nobody_else() -> None:
    world, result = run_small(
        attack("lazy_validator", count=2), "protocol.canary_permille=400", "protocol.steps=40"
    )
    assert reasons(result) == {"did not look"}
    assert removed(result, "banned", byzantine=True) == set(range(10)) - world.honest
    assert not any(row["peer"] in world.honest for row in result.removals)


def test_whoever_looks_at_a_gradient_takes_the_time_to_compute_it() -> None:
    """Also who judges a validator that may have missed a planted error."""
    world, result = run_small(attack("lazy_validator", count=2), "protocol.canary_permille=1000")
    assert "did not look" in reasons(result)
    looked = [fields["validator"] for fields in events(world, "Attested")]
    looked += [fields["judge"] for fields in events(world, "Voted")]
    for index in world.honest:
        peer = world.peers[index]
        each_s = peer.gradient_s(world.training.engine) + peer.durations.binding_s(SHOWN_PLACES)
        assert round(peer.spent_s["validation"] / each_s) >= looked.count(index)


class Collector(Byzantine):
    """Accuse a peer of the error that it had to plant, when its lot is open and everybody can see it."""

    def acts_freely(self, powers: Powers) -> Any:
        """Read every output that opens."""
        terms, opened = powers.deployment.terms, {}
        while True:
            for event in (yield powers.next_block()).events:
                if event.name != "StepOpened" or (step := event.fields["step"]) > 20:
                    continue
                opened[step] = event.fields["randomness"]
                for maker, lot in powers.open_secrets(step).items() if step > 2 else ():
                    if is_canary(terms.run, opened[step - 2], step - 2, lot, terms.canary_permille):
                        powers.call("court", "accuse", 1, step - 2, maker)


def test_who_accuses_a_planted_error_that_all_can_see_pays_for_it() -> None:
    name = f"adversaries=[{{name: '{__name__}:Collector', count: 1}}]"
    world, result = run_small(name, "protocol.canary_permille=300", "protocol.steps=8")
    assert reasons(result) == {"false accusation"}
    assert removed(result, "banned", byzantine=True) == set(range(10)) - world.honest


@pytest.mark.slow
def test_who_hides_what_convicts_it_loses_its_seat_and_gets_nothing_back() -> None:
    private = ("learning.privacy.data=private", "protocol.steps=60")
    world, result = run_small(attack("refuse_to_show", count=1), *private)
    assert removed(result, "unseated", byzantine=True) == set(range(10)) - world.honest
    assert not any(row["peer"] in world.honest for row in result.removals)
    assert {fields["peer"] for fields in events(world, "Withdrawn")} == world.honest


def test_private_records_count_once_for_each_reader(monkeypatch: pytest.MonkeyPatch) -> None:
    """Who is shown the same ones again learns nothing more. Nor does their owner, which judges its own case."""
    show = Evidence.show

    def show_more(evidence: Evidence, step: int, whom: int, what: str) -> None:
        for reader in (whom, whom, evidence._peer.index):
            show(evidence, step, reader, what)

    monkeypatch.setattr(Evidence, "show", show_more)
    world, result = run_small("learning.privacy.data=private", "protocol.steps=3")
    checks = len(events(world, "Attested"))
    assert sum(row["records_opened"] for row in result.peers) == checks * world.training.engine.batch_size > 0


STRETCHES = (
    "protocol.arithmetic.name=tolerant",
    "learning.local_steps={count: 4, stretches: 2, optimiser: {name: sgd, learning_rate: 0.05}}",
)


@pytest.mark.slow
@pytest.mark.parametrize("how", [(), STRETCHES])
def test_nobody_finds_private_data_that_were_false_from_the_start(how: tuple[str, ...]) -> None:
    from_the_start = "adversaries=[{name: label_flip, count: 2}]"
    _, private = run_small(from_the_start, *SOON, "learning.privacy.data=private", *how)
    assert private.removals == []
    world, public = run_small(from_the_start, *SOON, *how)
    assert removed(public, "banned", byzantine=True) == set(range(10)) - world.honest


def test_who_changes_its_private_data_later_has_committed_to_others() -> None:
    world, result = run_small(attack("label_flip", count=2), *SOON, "learning.privacy.data=private")
    assert removed(result, "banned", byzantine=True) == set(range(10)) - world.honest


def test_on_devices_that_differ_distance_decides() -> None:
    tolerant = (*SOON, "protocol.arithmetic.name=tolerant")
    honest = run_small(*tolerant)[1]
    assert honest.removals == []
    world, result = run_small(attack("sign_flip", count=2), *tolerant)
    assert removed(result, "banned", byzantine=True) == set(range(10)) - world.honest


# ---- messages that nobody asked for


class Impersonator(Byzantine):
    """Send gradients, dealings, weights and shares in the names of all others, early and late."""

    def acts_freely(self, powers: Powers) -> Any:
        """Fill every slot that there is, in every block."""
        everybody = [peer for peer in range(10) if peer != powers.index]
        while powers.contracts["ledger"].phase() < Phase.DONE:
            present = powers.contracts["ledger"].step()
            for step, victim in itertools.product((present, present + 1), everybody):
                for topic in ("GRADIENT", "DEALING", "STATE", "SHARE", "BLOCK:chain", "SHOWN BATCH"):
                    content: Any = Gradient(np.full(650, 1e6, np.float32).tobytes())
                    powers.send(everybody, topic, step, content, sender=victim)
                    powers.send(everybody, topic, step, b"junk", sender=victim)
            yield powers.next_block()


def test_forged_messages_take_nobodys_slot() -> None:
    """Attack: send forged messages that take the places of honest ones."""
    world, result = run_small(playing(Impersonator), "protocol.steps=3")
    honest, undisturbed = run_small("protocol.steps=3")
    assert (result.completed, result.removals) == (True, [])
    assert weights_agree(world, result)
    assert np.array_equal(result.params, undisturbed.params)
    assert [f["counted"] for f in events(world, "Counted")] == [f["counted"] for f in events(honest, "Counted")]


class Leaver(Byzantine):
    """Lie, and leave as soon as an honest validator has been drawn for the lie."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the gradient (d,) times -1000."""
        return -1000.0 * turn.own_gradient()

    def acts_freely(self, powers: Powers) -> Any:
        """Watch the draws."""
        while True:
            block = yield powers.next_block()
            for event in block.events:
                if event.name == "StepOpened" and event.fields["draws"]:
                    powers.call("registry", "leave")


def test_a_gradient_that_was_found_right_fits_its_own_place_alone() -> None:
    world, _ = run_small("protocol.steps=4")
    peer = world.peers[0]
    arrived = peer.inbox.peek("GRADIENT", 2)
    first, second = sorted(arrived)[:2]
    assert peer.exchange._fits(2, first, arrived[first])
    assert not peer.exchange._fits(2, second, arrived[first])
    assert not peer.exchange._fits(1, first, arrived[first])


def test_leaving_saves_no_liar_that_was_drawn() -> None:
    world, result = run_small(f"adversaries=[{{name: '{__name__}:Leaver', count: 2}}]", "protocol.steps=24")
    liars = set(range(10)) - world.honest
    banned = removed(result, "banned", byzantine=True)
    kept = {fields["peer"] for fields in events(world, "Withdrawn") if fields["amount"] >= 32 * 10**18}
    met = {
        draw.suspect
        for draws in world.chain.history.draws.values()
        for draw in draws
        if draw.validator in world.honest
    }
    assert banned == liars & met
    assert kept & liars == liars - met


def test_an_honest_behaviour_does_not_act_freely() -> None:
    assert Behaviour().acts_freely(None) is None  # type: ignore[arg-type]
    assert Message("X", 0, 0, None, 1, Traffic.CONTROL).size_bytes == 25


def test_judges_of_a_validator_ask_for_the_gradient_that_they_lack():
    """Else they found that no error was planted, and whoever had planted it lost its deposit."""
    devices = "protocol.arithmetic={name: tolerant, relative_error: 0.0001}"
    planting = ("protocol.canary_permille=500", "protocol.validators=3", "protocol.steps=14")
    world = build_small(devices, *planting, attack("lazy_validator", count=3))

    def lose_gradients(block):
        for event in block.events:
            if event.name == "Accused" and event.fields["kind"] == Kind.CANARY:
                for peer, maker in itertools.product(world.peers, range(10)):
                    peer.inbox.discard("GRADIENT", event.fields["step"] - 1, maker)

    world.chain.on_block.append(lose_gradients)
    result = world.run()
    assert removed(result, "banned", byzantine=True)
    assert not removed(result, "banned", byzantine=False)
