"""Forgeries by a single party that holds all keys, and what the audit must say about each."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from contracts_model.deployment import Call
from contracts_model.incentives import MINUTE_WEI, derive_deposit, finding_probability
from contracts_model.job import Job as Contracts
from contracts_model.terms import Finding, Phase
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.reading import read_lines
from simdfl.auditing.report import as_record, as_text, meaning_of
from simdfl.auditing.weaknesses import LIMITS, limits_of
from simdfl.chain.client import ChainClient
from simdfl.chain.history import ChainHistory
from simdfl.crypto.hashing import digest
from simdfl.errors import UserError
from simdfl.peers.behaviour import Behaviour, Byzantine, Turn
from simdfl.protocols.verified.disputes.checks import Checks
from simdfl.protocols.verified.job import Job
from simdfl.results.storage.publication import write_records
from simdfl.scenario import schema
from simdfl.support.canonical_bytes import canonical_float32
from tests.support.audited_run import (
    Forger,
    audit,
    audit_alone,
    build_run,
    declare,
    found,
    left_open,
    publish,
    run_once,
    signed,
)
from tests.support.draws import always_check, always_validate
from tests.support.small_runs import NO_ROLLBACKS, PENALISING, SAMPLED, UNCHECKED

WANTED = 50.0


def test_forged_aggregates_are_a_violation_even_if_the_invalid_gradients_are_unpublished(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """All peers apply a chosen update, and one invalid gradient per step is meant to explain it."""
    honest = Job.aggregate

    def aggregate(self: Job, roots: Any, gradients: Any) -> tuple[np.ndarray, bytes]:
        value, name = honest(self, roots, gradients)
        return value + np.float32(WANTED), name

    monkeypatch.setattr(Job, "aggregate", aggregate)
    world = build_run("adversaries=[{name: sign_flip, count: 1}]")
    result = world.run()
    folder = publish(tmp_path / "run", result)
    assert audit(folder).is_derived  # the files fit together, and no more
    for hides in (False, True):
        if hides:
            (folder / "exceptions.bin").write_bytes(b"")
        outcome = audit(folder, 2)
        assert outcome.verdict == "violation"
        assert ("unexplained_aggregate" if hides else "wrong_aggregate") in found(outcome)
    assert audit(folder, 1, steps=1).verdict == "violation"


def test_a_report_vouches_for_the_contracts_only_if_the_real_chain_head_was_given(run_folder: Path) -> None:
    record = as_record(audit(run_folder))
    without, with_head = (meaning_of({**record, "head_compared": is_real})[0] for is_real in (None, True))
    assert "contracts" in with_head
    assert "contracts" not in without
    assert "honest peers held these weights" in with_head


class Huge(Byzantine):
    """Send the largest gradient that there is."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the same for ever."""
        return np.full_like(turn.own_gradient(), 1e9)


@pytest.mark.parametrize(("radius", "verdict"), [(1, "violation"), (1e-7, "not derived")])
def test_a_forged_aggregate_fails_the_audit_even_if_one_of_its_gradients_is_unpublished(
    radius: float, verdict: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """A huge published gradient must not excuse the forgery, which is a violation.

    With a tiny clipping radius, rounding could explain it, so the audit is only inconclusive.
    """
    honest = Job.aggregate

    def aggregate(self: Job, roots: Any, gradients: Any) -> tuple[np.ndarray, bytes]:
        value, name = honest(self, roots, gradients)
        return value + np.float32(0.01), name

    monkeypatch.setattr(Job, "aggregate", aggregate)
    liars = f"adversaries=[{{name: '{__name__}:Huge', count: 2}}]"
    result = build_run(*UNCHECKED, f"protocol.clip_radius={radius}", liars).run()
    folder, hidden = publish(tmp_path / "run", result), result.publication.exceptions[0][1]
    shown = [record for record in result.publication.exceptions if record[1] != hidden]
    write_records(folder / "exceptions.bin", shown)
    assert audit(folder, 2).verdict == verdict


def test_a_sampling_audit_can_miss_a_single_forged_step_and_states_that_risk(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """One forged step can install any weights. The full audit, which recomputes every step, always finds it."""
    honest, names = Job.aggregate, []

    def aggregate(self: Job, roots: Any, gradients: Any) -> tuple[np.ndarray, bytes]:
        value, name = honest(self, roots, gradients)
        if name not in names:
            names.append(name)
        return value + np.float32(WANTED) * (names[2:3] == [name]), name

    monkeypatch.setattr(Job, "aggregate", aggregate)
    folder = publish(tmp_path / "run", build_run().run())
    outcomes = [inspect(Request(folder, 1, steps=3, coin=coin)) for coin in range(8)]
    assert {outcome.verdict for outcome in outcomes} == {"consistent", "violation"}
    missed = next(outcome for outcome in outcomes if outcome.verdict == "consistent")
    assert "probability 0.5" in meaning_of(as_record(missed))[1]
    assert audit(folder, 2).verdict == "violation"


class Pull(Byzantine):
    """Pull the weights to one side in every step, as far as clipping lets one."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the same for ever."""
        return np.ones_like(turn.own_gradient())


def test_a_sampling_audit_reports_its_count_of_invalid_gradients_as_a_lower_bound(tmp_path: Path) -> None:
    """Three peers attack in every step, but the sampled steps show only a small part of their effect."""
    liars = f"adversaries=[{{name: '{__name__}:Pull', count: 3}}]"
    folder = publish(tmp_path / "run", build_run("protocol.steps=20", *UNCHECKED, liars).run())
    outcome = audit(folder, 2)
    assert (outcome.effect >= 0.5, outcome.verdict) == (True, "not derived")
    outcome = audit(folder, 1, steps=3)
    assert (found(outcome), outcome.verdict) == ([], "not derived")
    assert "at least" in as_text(outcome)


def test_an_anchor_with_false_payouts_is_a_violation(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """All peers sign a base-chain checkpoint (anchor) whose payouts differ from those of the sidechain."""
    world = build_run("protocol.anchoring.policy=epoch")
    right = world.chain.job.settlement

    def settlement(time_s: int) -> tuple[int, ...]:
        amounts = right(time_s)
        return amounts and (amounts[0] + amounts[1], 0, *amounts[2:])

    world.chain.job.settlement = settlement
    outcome = audit(publish(tmp_path / "run", world.run()))
    assert found(outcome) == ["anchor_payouts"]


@pytest.mark.parametrize("finding", [Finding.GUILTY, Finding.NOT_GUILTY])
def test_a_wrong_verdict_in_a_dispute_is_a_violation_from_level_1_on(
    finding: Finding, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """All voters convict a valid gradient, or all acquit an invalid one.

    Audits that recompute disputed gradients (level 1 and up) prove that; the chain-only audit is inconclusive.
    """

    def judge(*arguments: Any) -> Any:
        yield from ()
        return finding

    monkeypatch.setattr(Checks, "judge_gradient", judge)
    liar = "false_attestation" if finding == Finding.GUILTY else "sign_flip"
    script = always_validate if finding == Finding.GUILTY else always_check
    script(monkeypatch, {1, 4})
    attack = f"adversaries=[{{name: {liar}, peers: [1, 4], start_step: 6, stop_step: 7}}]"
    result = build_run(SAMPLED, "protocol.steps=12", attack).run()
    folder = publish(tmp_path / "run", result)
    outcome = audit(folder)  # it sees only that more were banned than the job withstands
    assert (found(outcome), outcome.verdict) == ([], "not derived")
    outcome = audit(folder, 1, steps=1)
    assert "wrong_verdict" in found(outcome)
    (folder / "exceptions.bin").write_bytes(b"")  # what shows that a gradient was wrong
    assert audit(folder, 2).verdict == ("violation" if finding == Finding.GUILTY else "not derived")


def say_not_shown(*arguments: Any) -> Any:
    """Judge that one was shown nothing."""
    yield from ()
    return Finding.NOT_SHOWN


def test_ejecting_a_peer_for_withheld_evidence_is_a_violation_if_the_job_needs_no_evidence(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """All voters falsely claim that the challenged peer disclosed nothing, which freezes its stake."""
    monkeypatch.setattr(Checks, "judge_gradient", say_not_shown)
    world = build_run(PENALISING, "protocol.steps=4")

    def accuse(block: Any) -> None:
        if any(event.name == "StepOpened" and event.fields["step"] == 1 for event in block.events):
            world.peers[5].chain.submit("court", "accuse", 1, 0, 0)

    world.chain.on_block.append(accuse)
    outcome = audit(publish(tmp_path / "run", world.run()), 2)
    assert found(outcome) == ["wrong_ejection"]


def test_ejecting_a_peer_for_a_canary_whose_seed_is_on_chain_is_a_violation(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """All voters falsely claim to lack the evidence that the error was a canary."""
    monkeypatch.setattr(Checks, "judge_gradient", say_not_shown)
    world = build_run(SAMPLED, "protocol.canary_permille=1000", "protocol.steps=4")
    outcome = audit(publish(tmp_path / "run", world.run()), 2)
    assert "wrong_ejection" in found(outcome)


@pytest.mark.parametrize(("who_agree", "validators"), [(1, 0), (8, 0), (1, 3)])
def test_undeclared_private_data_are_rejected_by_honest_peers_or_reported_by_the_audit(
    who_agree: int, validators: int, tmp_path: Path
) -> None:
    """One peer commits to data that are not in the manifest. If all accept that, the audit is inconclusive."""
    world = build_run(
        "learning.privacy.data=private",
        f"protocol.validators={validators}",
        "protocol.steps=40" if validators else "protocol.steps=6",
    )
    liar, submit = world.peers[0], world.peers[0].chain.submit
    for peer in world.peers[:who_agree]:
        peer.has_data = lambda peer: True
    liar.chain.submit = lambda contract, function, *args, **more: submit(
        contract, function, *([bytes(32)] if function == "commit_data" else args), **more
    )
    outcome = audit(publish(tmp_path / "run", world.run()))
    assert outcome.verdict == ("consistent" if who_agree == 1 else "not derived")
    assert outcome.banned == [0] * bool(validators)


def test_private_data_without_any_root_in_the_manifest_are_reported_as_undeclared(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    declare(monkeypatch, lambda manifest: manifest.update(shard_roots=[]))
    outcome = audit(publish(tmp_path / "run", build_run("learning.privacy.data=private").run()))
    assert "undeclared_data" in left_open(outcome)


@pytest.mark.slow
def test_the_audit_is_inconclusive_if_an_attacker_is_challenged_repeatedly_and_nobody_votes(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Challenges without a ban must not count as detections."""
    monkeypatch.setattr(Behaviour, "votes", lambda *arguments: None)
    liar = "adversaries=[{name: wrong_batch, count: 1}]"
    result = build_run("protocol.steps=40", SAMPLED, "protocol.validators=3", liar).run()
    outcome = audit(publish(tmp_path / "run", result), 2)
    assert (outcome.banned, outcome.verdict) == ([], "not derived")


@pytest.mark.slow
def test_the_audit_is_inconclusive_if_voters_ban_a_repeatedly_challenged_attacker_only_at_the_end(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """One late ban must not turn all earlier challenges into detections."""
    votes = Behaviour.votes

    def vote_late(self: Behaviour, case: dict[str, Any], convicts: list[int]) -> Any:
        return votes(self, case, convicts) if case["step"] >= 50 else None

    monkeypatch.setattr(Behaviour, "votes", vote_late)
    liar = "adversaries=[{name: wrong_batch, count: 1}]"
    result = build_run("protocol.steps=60", SAMPLED, "protocol.validators=3", liar).run()
    outcome = audit(publish(tmp_path / "run", result), 2)
    assert (len(outcome.banned), outcome.verdict) == (1, "not derived")


@pytest.mark.slow
def test_the_audit_is_inconclusive_if_voters_eject_an_attacker_and_let_it_return_without_a_verdict(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """They eject it for withheld evidence, dismiss the dispute by a split vote, and then stop voting."""

    def judge(checks: Checks, case: dict[str, Any], wait_s: float) -> Any:
        yield from ()
        peer = checks._peer
        if case["case"] in peer.history.waiting:  # neither finding gets a majority
            return (Finding.NOT_GUILTY, Finding.NEITHER)[peer.index % 2]
        return None if peer.history.waiting else Finding.NOT_SHOWN

    monkeypatch.setattr(Checks, "judge_gradient", judge)
    monkeypatch.setattr(ChainHistory, "distrusted", [])
    short = "beacon.epoch_outputs=8", "contracts.vote_s=20", "contracts.probation_steps=1"
    liar = "adversaries=[{name: wrong_batch, count: 1}]"
    result = build_run(SAMPLED, "protocol.steps=60", "protocol.validators=3", *short, liar, "seed=4").run()
    assert {row["kind"] for row in result.removals} == {"unseated"}
    outcome = audit(publish(tmp_path / "run", result), 2)
    assert (outcome.banned, outcome.verdict) == ([], "not derived")


def test_a_false_data_set_name_in_the_manifest_is_a_violation(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Settings list only what is no default, so readers of a manifest rely on this name."""
    declare(monkeypatch, lambda manifest: manifest.update(dataset="cifar10"))
    outcome = audit(publish(tmp_path / "run", build_run("protocol.steps=1").run()), 2)
    assert found(outcome) == ["dataset_name"]


def test_the_audit_refuses_a_manifest_that_declares_another_protocol(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The manifest says BTARD, but the peers ran `verified`."""
    declare(monkeypatch, lambda manifest: manifest["configuration"]["protocol"].update(name="btard"))
    assert audit(publish(tmp_path / "run", build_run("protocol.steps=1").run()), 2).verdict == "not derived"


def test_steps_after_the_last_confirmed_weights_are_not_counted_as_made(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """No majority commits to any weights after the first two steps, so the report must warn of a short job."""
    submit = ChainClient.submit

    def submit_other(self: ChainClient, contract: str, function: str, *args: Any, **more: Any) -> int:
        if function in ("commit", "attest") and args[0] > 2:
            args = (*args[:2], digest("simdfl/any", bytes([self.peer, args[0]])))
        return submit(self, contract, function, *args, **more)

    monkeypatch.setattr(ChainClient, "submit", submit_other)
    result = build_run().run()
    outcome = audit(publish(tmp_path / "run", result), 2, head=result.blocks[-1].hash.hex())
    assert (outcome.steps, outcome.checked) == (2, 2)
    assert "fewer steps than its settings ask for" in as_text(outcome)


@pytest.mark.parametrize(
    ("section", "changes"),
    [
        ("protocol", {"rule": {"name": "krum"}}),
        ("learning", {"nominal_parameters": 7_000_000_000}),
        ("learning", {"privacy": {"partition": "dirichlet", "alpha": 0.01}}),
        ("learning", {"model": {"params": {"hidden": [], "lanes": 64, "name": "confirmed by universities"}}}),
        ("arithmetic", {"accuracy": "99.9 %"}),
        ("learning", {"model": {"name": "logistic", "params": {"lanes": "three universities"}}}),
        ("", {"shard_roots": ["three universities have confirmed this"]}),
        ("", {"training_data": "cifar10"}),
        ("configuration", {"chain": {"source": {"name": "ethereum", "params": {"audited_by": "universities"}}}}),
    ],
)
def test_the_audit_refuses_a_manifest_with_settings_or_text_that_have_no_effect(
    section: str, changes: dict[str, Any], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """They could mislead its readers, for example into believing that gradients were aggregated by Krum."""

    def change(manifest: dict[str, Any]) -> None:
        ((manifest["configuration"] | manifest)[section] if section else manifest).update(changes)

    declare(monkeypatch, change)
    assert audit(publish(tmp_path / "run", build_run("protocol.steps=1").run()), 2).verdict == "not derived"


@pytest.mark.parametrize(
    ("name", "verdict"),
    [("chains:Own", "clean"), ("object:ChainProfile-0a1b2c3d", "clean"), ("confirmed: 99.9 %", "not derived")],
)
def test_the_audit_accepts_a_custom_chain_profiles_name_in_the_manifest_but_no_free_text(
    name: str, verdict: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    declare(monkeypatch, lambda manifest: manifest["configuration"].update(chain={"profile": name}))
    folder = publish(tmp_path / "run", build_run("protocol.steps=1").run())
    monkeypatch.undo()
    assert audit(folder, 2).verdict == verdict


def test_the_audit_refuses_a_manifest_that_declares_unused_segments_of_local_steps(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """No run accepts `stretches` in exact arithmetic, so the audit must not either."""

    def change(manifest: dict[str, Any]) -> None:
        manifest["configuration"]["learning"]["local_steps"]["stretches"] = 4

    declare(monkeypatch, change)
    result = build_run("protocol.steps=2", "learning.local_steps={count: 8}").run()
    assert audit(publish(tmp_path / "run", result), 2, head=result.blocks[-1].hash.hex()).verdict == "not derived"


def test_false_initial_weights_of_a_job_without_confirmed_weights_do_not_pass(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The deployer declares chosen weights, and the job ends before a majority commits to any.

    The chain-only audit is inconclusive, and one that recomputes the initial weights finds a violation.
    """
    wanted = np.ones_like(run_once(NO_ROLLBACKS).params)
    genesis = digest("simdfl/state", canonical_float32(wanted), b"").hex()
    declare(monkeypatch, lambda manifest: manifest.update(genesis=genesis))
    gone = "faults=[{name: crash, count: 5, start_step: 0}]"
    result = build_run(NO_ROLLBACKS, gone, "contracts.assumed_byzantine=2").run()
    folder = publish(tmp_path / "run", result)
    np.save(folder / "model.npy", wanted)
    (folder / "optimiser.bin").write_bytes(b"")
    verdicts = [audit(folder, level, head=result.blocks[-1].hash.hex()).verdict for level in (0, 1)]
    assert verdicts == ["not derived", "violation"]


def test_an_impossibly_large_number_of_local_steps_gives_a_verdict_not_a_crash(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    rounds = {"local_steps": {"count": 2**62}}
    declare(monkeypatch, lambda manifest: manifest["configuration"]["learning"].update(rounds))
    assert audit(publish(tmp_path / "run", build_run("protocol.steps=1").run()), 2).verdict == "not derived"


@pytest.mark.parametrize(
    ("changes", "what"),
    [
        pytest.param(
            {"dataset": {"name": "synthetic", "params": {"n_train": 2_000_000_000}}},
            "more than 1.2 GB of memory",
            marks=pytest.mark.slow,
        ),
        ({"batch_size": 1 << 29}, "do not fit together"),
        pytest.param(
            {"model": {"name": "logistic", "params": {"lanes": 1 << 30}}}, "of memory", marks=pytest.mark.slow
        ),
    ],
)
def test_an_audit_stays_within_its_memory_limit_if_the_manifest_declares_huge_sizes(
    changes: dict[str, Any], what: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """All signatures are valid, but the data, the batch or the model would fit into no memory."""

    def change(manifest: dict[str, Any]) -> None:
        manifest["configuration"]["learning"] |= changes
        manifest["arithmetic"] |= {key: changes[key] for key in changes if key == "batch_size"}
        manifest["arithmetic"] |= changes.get("model", {}).get("params", {})

    declare(monkeypatch, change)
    folder = publish(tmp_path / "run", build_run("protocol.steps=1").run())
    status, said, memory_gb = audit_alone(folder, "--level", "1", "--memory", "1.2", "--time", "60")
    assert (status, what in said) == (2, True)
    assert memory_gb < 2


def test_a_false_lane_count_in_the_manifest_incriminates_no_peer(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The number of gradients computed at once (lanes) can change their bits, so the audit stops
    with `other_model`.
    """
    declare(monkeypatch, lambda manifest: manifest["arithmetic"].update(lanes=7))
    bits = (world := build_run("protocol.steps=1")).manifest["arithmetic"]["bits"]
    monkeypatch.setattr("simdfl.auditing.learning.name_bits", lambda *_: bytes.fromhex(bits))
    outcome = audit(publish(tmp_path / "run", world.run()), 2)
    assert (outcome.verdict, outcome.wrong) == ("not derived", [])
    assert left_open(outcome)[0] == "other_model"


@pytest.mark.slow
def test_a_sidechain_member_without_a_stake_is_a_violation(tmp_path: Path) -> None:
    """The auditor sees it on the base chain, even if all members ignore it."""
    world = build_run("protocol.anchoring.policy=epoch")
    world.chain.has_stake = lambda account: True
    world.peers[3].anchoring.base.submit = lambda *call, **more: None
    outcome = audit(publish(tmp_path / "run", world.run()))
    assert "missing_stake" in found(outcome)
    calls = [receipt.function for block in world.chains.base.blocks for receipt in block.receipts]
    assert calls.count("anchor") < 200  # none can come, and each attempt costs fees


def test_bans_are_not_reported_if_the_given_head_differs_from_that_of_the_copy(tmp_path: Path) -> None:
    """A copy that is not the real chain could frame honest peers."""
    real = run_once("protocol.steps=12")
    copy = run_once("protocol.steps=12", "adversaries=[{name: sign_flip, count: 2}]")
    outcome = audit(publish(tmp_path / "copy", copy), head=real.blocks[-1].hash.hex())
    assert outcome.verdict == "violation"
    assert "Banned" not in as_text(outcome)


def test_senders_of_invalid_gradients_are_named_only_with_a_trusted_head_and_no_violation(tmp_path: Path) -> None:
    """Anybody can drop a transaction from a copy of the chain, and so make an honest gradient seem invalid."""
    result = run_once(NO_ROLLBACKS, "protocol.steps=12", "adversaries=[{name: sign_flip, count: 2}]")
    folder, liars = publish(tmp_path / "run", result), {row["peer"] for row in result.peers if row["byzantine"]}
    copy, real = audit(folder, 2), audit(folder, 2, head=result.blocks[-1].hash.hex())
    assert {one["maker"] for one in as_record(real)["exceptions"]} == liars
    assert {one["maker"] for one in as_record(copy)["exceptions"]} == {None}
    named = f"step {real.wrong[0].step}, peer {real.wrong[0].maker}"
    assert (named in as_text(real), named in as_text(copy)) == (True, False)
    real.findings.require("aggregates", False, "after a forged update, honest gradients seem wrong")
    assert named not in as_text(real)


@pytest.mark.parametrize("level", [0, 2])
def test_the_audit_of_a_job_that_never_began_is_inconclusive(level: int, tmp_path: Path) -> None:
    world = build_run("protocol.steps=10000", "learning.compression={name: top_k, params: {chunk: 16, keep: 2}}")
    for peer in world.peers[2:]:
        peer.membership.enter_job = lambda: iter(())
    result = world.run()
    outcome = audit(publish(tmp_path / "run", result), level, head=result.blocks[-1].hash.hex())
    assert (found(outcome), left_open(outcome)) == ([], ["never_began"])


def test_tolerant_arithmetic_needs_at_least_two_device_classes() -> None:
    """With one, the tolerance would be zero, and the audit could take a correct ban for a violation."""
    with pytest.raises(UserError, match="device_classes"):
        build_run("protocol.arithmetic={name: tolerant, device_classes: 1}")


@pytest.mark.parametrize(("stretches", "pays"), [(1, False), (4, True)])
def test_the_warning_about_low_stakes_accounts_for_segments_of_local_steps(
    stretches: int, pays: bool, tmp_path: Path
) -> None:
    """A validator repeats only one segment, so cheating is detected less often and needs a higher stake."""
    rounds = (f"learning.local_steps={{count: 4, stretches: {stretches}}}", "protocol.arithmetic.name=tolerant")
    run = build_run(*rounds, f"contracts.deposit_wei={7 * 10**16}", "protocol.steps=1").run()
    assert (LIMITS["deposits"] in limits_of(audit(publish(tmp_path / "run", run)))) == pays


@pytest.mark.parametrize(("late", "pays"), [(0, False), (4, True)])
def test_the_warning_about_low_stakes_accounts_for_steps_before_latecomers_join(
    late: int, pays: bool, tmp_path: Path
) -> None:
    """The contracts sample one validator among the six founders, and two only among all ten peers."""
    job = ("peers.count=10", "contracts.assumed_byzantine=2", "contracts.probation_steps=1")
    money = (
        f"contracts.reward_wei={10**15}",
        f"contracts.deposit_wei={63 * 10**15}",
        "contracts.reporter_percent=50",
    )
    joining = [f"membership=[{{count: {late}, join_step: 1}}]"] if late else []
    run = build_run(SAMPLED, *job, *money, *joining, "beacon.epoch_outputs=6", "protocol.steps=20").run()
    outcome = audit(publish(tmp_path / "run", run))
    assert (outcome.peers, LIMITS["deposits"] in limits_of(outcome)) == (10, pays)


@pytest.mark.parametrize(("leaving", "pays"), [(0, False), (4, True)])
def test_the_warning_about_low_stakes_accounts_for_peers_that_have_left(
    leaving: int, pays: bool, tmp_path: Path
) -> None:
    """Attack: leave in the first step, so that fewer validators are sampled and cheating pays."""
    job = ("peers.count=10", "contracts.assumed_byzantine=2", "contracts.reporter_percent=50")
    plan = [f"membership=[{{count: {leaving}, leave_step: 0}}]"] if leaving else []
    run = build_run(SAMPLED, *job, *plan, f"contracts.deposit_wei={63 * 10**15}").run()
    assert (LIMITS["deposits"] in limits_of(audit(publish(tmp_path / "run", run)))) == pays


@pytest.mark.parametrize("less_wei", [0, 1])
def test_the_warning_about_low_stakes_begins_one_wei_below_the_deterrent_stake(
    less_wei: int, tmp_path: Path
) -> None:
    least_wei = derive_deposit(MINUTE_WEI, finding_probability(8, 2, 1, 1), 50)
    job = ("peers.count=8", "contracts.assumed_byzantine=2", "protocol.validators=1", "protocol.steps=1")
    money = ("contracts.reward_wei=0", "contracts.reporter_percent=50")
    run = build_run(SAMPLED, *job, *money, f"contracts.deposit_wei={least_wei - less_wei}").run()
    assert (LIMITS["deposits"] in limits_of(audit(publish(tmp_path / "run", run)))) == bool(less_wei)


def test_a_stake_can_be_too_low_even_without_rewards(tmp_path: Path) -> None:
    """A cheater whose only checker colludes still saves the cost of computing a gradient."""
    run = build_run(
        "protocol.checks=1", "contracts.deposit_wei=1", "contracts.reward_wei=0", "protocol.steps=1"
    ).run()
    assert LIMITS["deposits"] in limits_of(audit(publish(tmp_path / "run", run)))


def test_declaring_many_validators_does_not_hide_a_low_stake(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The contracts sample fewer validators than the manifest declares, so cheating can still pay."""
    monkeypatch.setattr(schema, "check_sizes", lambda scenario: None)
    monkeypatch.setattr(schema, "check_assumption", lambda scenario: None)
    cheap = (f"contracts.deposit_wei={35 * 10**15}", "contracts.assumed_byzantine=3")
    three, four = (build_run(SAMPLED, *cheap, f"protocol.validators={count}").run() for count in (3, 4))
    assert LIMITS["deposits"] in as_record(audit(publish(tmp_path / "three", three)))["limits"]
    assert audit(publish(tmp_path / "four", four)).verdict == "not derived"


def test_a_final_anchor_before_the_dispute_window_ends_is_a_violation(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The sidechain's last checkpoint (anchor) pays out too early, so a party to a dispute would get nothing."""
    with monkeypatch.context() as forged:
        forged.setattr(Contracts, "is_over", lambda job, time_s: job.ledger.phase() >= Phase.DONE)
        result = build_run("protocol.anchoring.policy=epoch").run()
    outcome = audit(publish(tmp_path / "run", result))
    assert found(outcome) == ["anchor_payouts"]


class LastMinute(Byzantine):
    """Accuse so late that the case is open when nobody can accuse any more."""

    def acts_freely(self, powers: Any) -> Any:
        """Wait for the end, and then until the last moment."""
        ledger = powers.contracts["ledger"]
        while ledger.phase() < Phase.DONE:
            yield powers.next_block()
        yield powers.sleep(ledger.clock.deadline_s - powers.now_s - 1.0)
        victim = next(peer for peer in range(8) if peer != powers.index and ledger.made_gradient(5, peer))
        powers.call("court", "accuse", 1, 5, victim)
        yield powers.sleep(1.5)
        powers.call("treasury", "fund")


def test_a_final_anchor_during_an_open_dispute_is_a_violation(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The sidechain's last checkpoint (anchor) must not pay out before all disputes are decided."""

    def is_over(job: Contracts, time_s: int) -> bool:
        return job.ledger.phase() >= Phase.DONE and time_s > job.ledger.clock.deadline_s

    with monkeypatch.context() as forged:
        forged.setattr(Contracts, "is_over", is_over)
        forged.setattr(Behaviour, "votes", lambda self, *arguments: None)
        liar = f"adversaries=[{{name: '{__name__}:LastMinute', count: 1}}]"
        result = build_run("protocol.anchoring.policy=epoch", liar).run()
    outcome = audit(publish(tmp_path / "run", result), level=0)
    assert "anchor_payouts" in found(outcome)


def test_bans_in_a_forged_sidechain_are_not_reported_under_the_real_base_chain_head(tmp_path: Path) -> None:
    """The head authenticates only the base chain and its anchors."""
    channel = ("protocol.anchoring.policy=epoch", "protocol.steps=12", NO_ROLLBACKS)
    real, other = run_once(*channel), build_run(*channel, "adversaries=[{name: sign_flip, count: 2}]").run()
    assert other.removals
    folder = publish(tmp_path / "copy", replace(other, base_blocks=real.base_blocks))
    record = as_record(audit(folder, 2, head=real.base_blocks[-1].hash.hex()))
    assert (record["banned"], {one["maker"] for one in record["exceptions"]}) == ([], {None})
    assert as_record(audit(folder))["banned"] is None  # without a head, nobody knows
    folder = publish(tmp_path / "other", other)
    banned = as_record(audit(folder, head=other.base_blocks[-1].hash.hex()))["banned"]
    assert banned == sorted(row["peer"] for row in other.removals)


@pytest.mark.slow
def test_votes_appended_after_the_last_anchor_cannot_get_an_honest_peer_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A crashed peer's dispute is adjourned.

    A party with all keys appends a sidechain block that convicts it, which leaves the base chain's head
    unchanged.
    """
    job = ("learning.privacy.data=private", "protocol.anchoring.policy=epoch", "protocol.validators=3")
    always_check(monkeypatch, {0})
    world = build_run(*job, "faults=[{name: crash, peers: [0], start_step: 3}]")
    result, history = world.run(), world.chain.history
    real, head = publish(tmp_path / "real", result), result.base_blocks[-1].hash.hex()
    blocks = result.blocks[: len(list(read_lines(real, "chain.jsonl.gz")))]
    [case], members, last = history.waiting, world.job.terms.members, blocks[-1]
    senders = [receipt.sender for block in blocks for receipt in block.receipts]
    vote = world.chain.job.calldata(Call(b"", "court", "vote", (case, int(Finding.GUILTY))))
    votes = [signed(real, judge, senders.count(members[judge]), "court", vote) for judge in history.judges[case]]
    block = {"header": [last.number + 1, last.timestamp_s, 0], "calls": votes}
    outcome = audit(Forger(real, tmp_path / "forged").blocks(lambda lines: lines.append(block)), head=head)
    assert (audit(real, head=head).verdict, outcome.verdict) == ("consistent", "not derived")
    assert [one["maker"] for one in as_record(outcome)["exceptions"]] == [None]
