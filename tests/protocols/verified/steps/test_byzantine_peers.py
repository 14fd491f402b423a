"""The shipped attacks against the verified protocol, and their penalties."""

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
from tests.support.draws import always_check, always_validate
from tests.support.small_runs import (
    PENALISING,
    SAMPLED,
    attack,
    build_small,
    events,
    finish,
    liars_of,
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
def test_a_provable_offence_costs_the_whole_stake_and_harms_no_honest_peer(name: str, reason: str) -> None:
    world, result = run_small(attack(name, count=2))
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
def test_unprovable_misbehaviour_of_a_minority_removes_nobody_and_barely_slows_steps(name: str) -> None:
    """Withheld gradients are fetched from other peers, and a minority's reports and votes decide nothing."""
    world, result = run_small(attack(name, count=2))
    assert (result.completed, result.removals) == (True, [])
    assert weights_agree(world, result)
    assert result.summary["step_s"] < 6.0


def test_a_gradient_that_does_not_match_its_commitment_is_treated_as_missing() -> None:
    """It is not included, and its sender is suspended."""
    world, result = run_small(attack("wrong_part", count=1))
    [liar] = set(range(10)) - world.honest
    assert weights_agree(world, result)
    assert {fields["reason"] for fields in events(world, "Rests")} == {"its gradient did not arrive"}
    counted = {fields["step"]: int.from_bytes(fields["counted"], "little") for fields in events(world, "Counted")}
    assert [step for step in counted if counted[step] >> liar & 1 and step >= 2] == []


def test_a_withheld_secret_is_recovered_and_its_dealer_ejected_and_fined_an_eighth() -> None:
    honest, _ = run_small(PENALISING, "protocol.steps=6")
    world, result = run_small(PENALISING, attack("withhold_reveal", count=1), "protocol.steps=6")
    assert result.completed
    assert removed(result, "unseated", byzantine=True) == set(range(10)) - world.honest
    assert [fields["amount"] for fields in events(world, "Fined")] == [4 * 10**18]
    assert [int(row["slashed_wei"]) for row in result.removals] == [4 * 10**18]
    outputs = {fields["output"]: fields["value"] for fields in events(world, "Output")}
    assert outputs[3] == {fields["output"]: fields["value"] for fields in events(honest, "Output")}[3]


@pytest.mark.slow
def test_last_revealers_evade_validation_under_randao_but_not_under_pvss() -> None:
    """Under RANDAO, three colluding peers choose among eight outputs by withholding their secrets."""
    bend = attack("bias_beacon", count=3)
    safe, weak = (
        run_small(SAMPLED, bend, f"beacon.scheme={scheme}", "protocol.steps=30", seed=2)[1]
        for scheme in ("pvss_ldei", "randao")
    )
    assert len(removed(safe, "banned", byzantine=True)) == 3
    assert len(removed(weak, "banned", byzantine=True)) == 0


@pytest.mark.slow
def test_canaries_get_lazy_validators_banned_and_nobody_else() -> None:
    world, result = run_small(
        SAMPLED, attack("lazy_validator", count=2), "protocol.canary_permille=400", "protocol.steps=40"
    )
    assert reasons(result) == {"did not look"}
    assert removed(result, "banned", byzantine=True) == set(range(10)) - world.honest
    assert not any(row["peer"] in world.honest for row in result.removals)


def test_validators_and_voters_are_charged_the_time_of_each_recomputation(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """That includes votes on a validator that may have missed a canary."""
    world = build_small(SAMPLED, attack("lazy_validator", count=2), "protocol.canary_permille=1000")
    always_validate(monkeypatch, liars_of(world))
    result = finish(world)
    assert "did not look" in reasons(result)
    looked = [fields["validator"] for fields in events(world, "Attested")]
    looked += [fields["judge"] for fields in events(world, "Voted")]
    for index in world.honest:
        peer = world.peers[index]
        each_s = peer.gradient_s(world.training.engine) + peer.durations.binding_s(SHOWN_PLACES)
        assert round(peer.counters.spent_s["validation"] / each_s) >= looked.count(index)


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


def test_challenging_a_canary_whose_seed_is_public_is_slashed_as_a_false_accusation() -> None:
    name = f"adversaries=[{{name: '{__name__}:Collector', count: 1}}]"
    world, result = run_small(name, "protocol.canary_permille=300", "protocol.steps=8")
    assert reasons(result) == {"false accusation"}
    assert removed(result, "banned", byzantine=True) == set(range(10)) - world.honest


@pytest.mark.slow
def test_a_peer_that_withholds_evidence_is_ejected_and_cannot_withdraw_its_stake() -> None:
    private = ("learning.privacy.data=private", "protocol.steps=60")
    world, result = run_small(PENALISING, attack("refuse_to_show", count=1), *private)
    assert removed(result, "unseated", byzantine=True) == set(range(10)) - world.honest
    assert not any(row["peer"] in world.honest for row in result.removals)
    assert {fields["peer"] for fields in events(world, "Withdrawn")} == world.honest


def test_disclosed_private_samples_are_counted_once_per_reader(monkeypatch: pytest.MonkeyPatch) -> None:
    """Neither a repeated disclosure nor one to their owner, as a voter, reveals anything new."""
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
def test_poisoning_from_the_start_is_detected_with_public_data_but_not_with_private_data(
    how: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    from_the_start = "adversaries=[{name: label_flip, count: 2}]"
    world = build_small(from_the_start, *how)
    always_check(monkeypatch, liars_of(world))
    _, private = run_small(from_the_start, "learning.privacy.data=private", *how)
    assert private.removals == []
    assert removed(finish(world), "banned", byzantine=True) == liars_of(world)


def test_poisoning_private_data_after_committing_to_them_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    world = build_small(attack("label_flip", count=2), "learning.privacy.data=private")
    always_check(monkeypatch, liars_of(world))
    result = finish(world)
    assert removed(result, "banned", byzantine=True) == set(range(10)) - world.honest


def test_tolerant_arithmetic_bans_sign_flipping_and_no_honest_peer(monkeypatch: pytest.MonkeyPatch) -> None:
    tolerant = ("protocol.arithmetic.name=tolerant",)
    honest = run_small(*tolerant)[1]
    assert honest.removals == []
    world = build_small(attack("sign_flip", count=2), *tolerant)
    always_check(monkeypatch, liars_of(world))
    result = finish(world)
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


def test_spoofed_messages_do_not_displace_honest_ones() -> None:
    """The attacker sends junk in every peer's name. The weights must equal those of an undisturbed run."""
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


def test_a_verified_gradient_is_not_accepted_for_another_peer_or_step() -> None:
    world, _ = run_small("protocol.steps=4")
    peer = world.peers[0]
    arrived = peer.inbox.peek("GRADIENT", 2)
    first, second = sorted(arrived)[:2]
    assert peer.exchange._fits(2, first, arrived[first])
    assert not peer.exchange._fits(2, second, arrived[first])
    assert not peer.exchange._fits(1, first, arrived[first])


def test_leaving_does_not_save_an_attacker_once_an_honest_validator_is_sampled_for_it() -> None:
    world, result = run_small(
        SAMPLED, f"adversaries=[{{name: '{__name__}:Leaver', count: 2}}]", "protocol.steps=24"
    )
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


def test_the_honest_behaviour_starts_no_adversary_process() -> None:
    assert Behaviour().acts_freely(None) is None  # type: ignore[arg-type]
    assert Message("X", 0, 0, None, 1, Traffic.CONTROL).size_bytes == 25


def test_voters_on_a_lazy_validator_fetch_the_gradient_if_they_lack_it(monkeypatch):
    """Otherwise, they would find no canary, and slash the honest peer that has sent one."""
    devices = "protocol.arithmetic={name: tolerant, relative_error: 0.0001}"
    planting = ("protocol.canary_permille=500", "protocol.validators=3", "protocol.steps=14")
    world = build_small(devices, *planting, attack("lazy_validator", count=3))
    always_validate(monkeypatch, liars_of(world))

    def lose_gradients(block):
        for event in block.events:
            if event.name == "Accused" and event.fields["kind"] == Kind.CANARY:
                for peer, maker in itertools.product(world.peers, range(10)):
                    peer.inbox.discard("GRADIENT", event.fields["step"] - 1, maker)

    world.chain.on_block.append(lose_gradients)
    result = world.run()
    assert removed(result, "banned", byzantine=True)
    assert not removed(result, "banned", byzantine=False)
