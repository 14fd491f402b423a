"""Each check of the auditor, with a record that fails it, and what the auditor leaves undecided."""

from __future__ import annotations

import gzip
import math
import os
import shutil
import time
from collections.abc import Callable, Container
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simdfl.auditing.learning as learning
from contracts_model.court import Kind
from contracts_model.draw import Draw
from contracts_model.formats import mask_bytes
from contracts_model.runtime import Event
from contracts_model.storage import mask_of
from contracts_model.terms import Finding, Withheld
from simdfl.aggregation.same_bits import clip_to_same_bits
from simdfl.auditing.anchors import execute_base
from simdfl.auditing.facts import Case, Facts, Step
from simdfl.auditing.findings import Findings, Unusable
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.judging import (
    GradientStatus,
    WrongGradient,
    judge_adjournments,
    judge_cases,
    judge_exceptions,
)
from simdfl.auditing.published import open_published
from simdfl.auditing.report import as_text
from simdfl.auditing.steps import Steps, is_explained
from simdfl.auditing.weaknesses import limits_of, warnings_of
from simdfl.chain.block import Block
from simdfl.learning.partitioning import peer_data
from simdfl.protocols.verified.anchoring import Anchoring
from simdfl.simulation.setups.verified import manifest
from tests.support.audited_run import (
    Forger,
    Lines,
    audit,
    build_run,
    declare,
    found,
    left_open,
    publish,
    run_once,
    signed,
)
from tests.support.small_runs import NO_ROLLBACKS, SAMPLED, UNCHECKED

# ---- the chain


def test_swapped_blocks_are_a_violation(forger: Forger) -> None:
    def change(lines: Lines) -> None:
        lines[3], lines[4] = lines[4], lines[3]

    assert "block_order" in found(audit(forger.blocks(change)))


def test_a_block_with_a_decreasing_timestamp_is_a_violation(forger: Forger) -> None:
    outcome = audit(forger.blocks(lambda lines: lines[-1]["header"].__setitem__(1, 0)))
    assert found(outcome) == ["block_order"]


@pytest.mark.parametrize("key", ["bits", "numpy", "lanes"])
def test_editing_the_manifests_description_of_the_arithmetic_is_detected(key: str, forger: Forger) -> None:
    """Otherwise, an auditor with another processor would proceed, and call valid gradients invalid."""
    head = audit(forger.folder).head
    forger.json_of("manifest.json", lambda value: value["arithmetic"].update({key: "00" * 32}))
    outcome = audit(forger.folder)
    assert outcome.exit_status != 0
    assert outcome.head != head


@pytest.mark.parametrize("key", ["bits", "numpy", "machine"])
def test_a_run_from_another_machine_has_the_same_beacon_outputs_but_is_not_recomputed(
    key: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ours = run_once()
    declare(monkeypatch, lambda manifest: manifest["arithmetic"].update({key: "00" * 32}))
    theirs = build_run().run()
    outputs = [
        [event.fields for block in run.blocks for event in block.events if event.name == "Output"]
        for run in (ours, theirs)
    ]
    assert outputs[0] == outputs[1] != []
    folder = publish(tmp_path / "run", theirs)
    assert audit(folder).verdict == "consistent"
    outcome = audit(folder, 2)
    assert outcome.verdict == "other arithmetic"
    assert left_open(outcome)[0] == "other_arithmetic"
    assert "protocol.arithmetic.name: portable" in as_text(outcome)


def test_the_choice_of_block_proposers_does_not_depend_on_the_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    censors = ("adversaries=[{name: censoring_proposer, count: 2}]", "protocol.steps=2")
    ours = build_run(*censors).run()
    declare(monkeypatch, lambda manifest: manifest["arithmetic"].update(machine="another"))
    calls = [[len(block.receipts) for block in run.blocks] for run in (ours, build_run(*censors).run())]
    assert calls[0] == calls[1]


def first_calls(lines: Lines) -> list[str]:
    return next(line["calls"] for line in lines if len(line["calls"]) > 3)


def test_a_transaction_changed_after_signing_is_a_violation(forger: Forger) -> None:
    def change(lines: Lines) -> None:
        calls = first_calls(lines)
        calls[1] = calls[1][:-2] + f"{int(calls[1][-2:], 16) ^ 1:02x}"

    assert found(audit(forger.blocks(change)))[0] == "invalid_transaction"


def test_changed_settings_give_one_violation_not_one_per_transaction(forger: Forger) -> None:
    """Every signature covers the settings, so the audit stops at the first transaction."""
    outcome = audit(forger.json_of("manifest.json", lambda values: values["configuration"].update(seed=99)))
    assert (found(outcome), left_open(outcome)) == (["other_job"], ["unexecuted_chain"])


def test_the_text_report_names_each_violation_once(forger: Forger) -> None:
    def repeat(lines: Lines) -> None:
        first_calls(lines).extend(first_calls(lines)[1:])

    outcome = audit(forger.blocks(repeat))
    told = [line for line in as_text(outcome).splitlines() if line.startswith("Violation")]
    assert outcome.findings.count > len(told) > 0
    assert len(set(told)) == len(told)


def test_a_dropped_or_repeated_transaction_is_a_violation(forger: Forger) -> None:
    assert found(audit(forger.blocks(lambda lines: first_calls(lines).pop())))[0] == "invalid_transaction"

    def repeat(lines: Lines) -> None:
        first_calls(lines).append(first_calls(lines)[0])

    assert found(audit(forger.blocks(repeat)))[0] == "invalid_transaction"


@pytest.mark.parametrize("gas_limit", [10**8, 21_000])
def test_a_transaction_with_an_unknown_function_or_too_little_gas_is_a_violation(
    gas_limit: int, forger: Forger
) -> None:
    sent = sum(
        receipt.sender == run_once().publication.members[0] for b in run_once().blocks for receipt in b.receipts
    )
    call = signed(forger.folder, 0, sent, "ledger", b"none", gas_limit)
    *others, last = found(audit(forger.blocks(lambda lines: lines[-1]["calls"].append(call))))
    assert last == "unknown_function"
    assert others == ["invalid_transaction"] * (gas_limit == 21_000)


@pytest.mark.parametrize("change", [lambda d: d["members"].reverse(), lambda d: d["latecomers"].append(7)])
def test_changing_the_members_or_latecomers_of_a_deployment_is_a_violation(
    change: Callable[[dict[str, Any]], Any], forger: Forger
) -> None:
    outcome = audit(forger.json_of("deployment.json", change))
    assert found(outcome)[0] == "other_job"


# ---- anchors


def test_a_base_fee_in_a_sidechain_block_is_a_violation(tmp_path: Path) -> None:
    """With one, the reward pool would refund gas that nobody has paid for."""
    forger = Forger(publish(tmp_path / "run", run_once("protocol.anchoring.policy=epoch")), tmp_path / "copy")
    outcome = audit(forger.blocks(lambda lines: lines[2]["header"].__setitem__(2, 7)))
    assert "sidechain_fee" in found(outcome)


def test_a_sidechain_without_base_chain_checkpoints_is_inconclusive_but_no_violation(tmp_path: Path) -> None:
    """Its peers may simply have gone offline."""
    result = run_once("protocol.anchoring.policy=epoch")
    first = next(b.number for b in result.base_blocks for call in b.receipts if call.function == "anchor")
    forger = Forger(publish(tmp_path / "run", result), tmp_path / "forged")
    outcome = audit(forger.blocks(lambda lines: lines.__delitem__(slice(first - 1, None)), "base_chain.jsonl.gz"))
    assert (found(outcome), outcome.verdict) == ([], "not derived")


@pytest.mark.parametrize(("place", "what"), [(0, "anchor_block"), (2, "anchor_members")])
def test_a_sidechain_checkpoint_with_a_wrong_block_or_wrong_members_is_a_violation(
    place: int, what: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    right = Anchoring._content

    def content(self: Anchoring, block: Block, amounts: tuple[int, ...]) -> Any:
        changed: list[Any] = list(right(self, block, amounts))
        changed[place] = {0: b"x" * 32, 2: [1]}[place]
        return tuple(changed)

    monkeypatch.setattr(Anchoring, "_content", content)
    outcome = audit(publish(tmp_path / "run", build_run("protocol.anchoring.policy=epoch").run()))
    assert found(outcome)[0] == what


def test_an_anchor_with_outdated_members_is_a_violation(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Later sidechain checkpoints (anchors) repeat the first one's members, although one was banned since."""
    right = Anchoring._content
    first: list[Any] = []

    def content(self: Anchoring, *about: Any) -> Any:
        root, *members, amounts = right(self, *about)
        first.append(members)
        return root, *first[0], amounts

    monkeypatch.setattr(Anchoring, "_content", content)
    liar = "adversaries=[{name: sign_flip, count: 1, start_step: 13}]"
    settings = ("protocol.anchoring.policy=epoch", "protocol.steps=30", "beacon.epoch_outputs=12", liar)
    outcome = audit(publish(tmp_path / "run", build_run(*settings).run()))
    assert found(outcome)[0] == "anchor_members"


# ---- learning


def test_aggregates_that_do_not_lead_to_the_confirmed_weights_are_a_violation(forger: Forger) -> None:
    def change(data: bytearray) -> None:
        data[7] ^= 1

    outcome = audit(forger.bytes_of("aggregates.f32", change), 1)
    assert ("wrong_state", 1) in [(one.code, one.step) for one in outcome.findings.violations]


def test_a_sampling_audit_always_recomputes_steps_that_no_majority_has_confirmed(tmp_path: Path) -> None:
    """Most peers crash after step 1, so a forged aggregate there must be found with every sampling seed."""
    gone = ("faults=[{name: crash, count: 5, start_step: 2}]", "contracts.assumed_byzantine=2")
    forger = Forger(publish(tmp_path / "run", run_once(*gone)), tmp_path / "forged")
    forger.bytes_of("aggregates.f32", lambda data: data.__setitem__(-2, data[-2] ^ 64))
    for coin in range(4):
        outcome = inspect(Request(forger.folder, 1, steps=1, coin=coin))
        assert ("wrong_aggregate", 1) in [(one.code, one.step) for one in outcome.findings.violations]
        assert outcome.checked == 1  # a forger can make those right, so they give no confidence


def test_more_aggregates_than_updates_are_a_violation(forger: Forger) -> None:
    size = 4 * open_published(forger.folder).n_parameters
    outcome = audit(forger.bytes_of("aggregates.f32", lambda data: data.extend(bytes(size))), 1)
    assert found(outcome) == ["extra_aggregates"]


def test_a_step_with_half_of_its_gradients_invalid_is_a_violation(tmp_path: Path) -> None:
    """Three of six contributors are Byzantine, so clipping no longer bounds their effect."""
    result = run_once(*UNCHECKED, "adversaries=[{name: sign_flip, count: 3}]", "faults=[{name: crash, count: 2}]")
    assert "wrong_majority" in found(audit(publish(tmp_path / "run", result), 2))


def test_initial_weights_that_differ_from_the_manifest_are_a_violation(
    run_folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(learning.Learning, "digest", lambda self, state: bytes(32))
    assert found(audit(run_folder, 1))[0] == "initial_weights"


@settings(max_examples=30, deadline=None)
@given(seed=st.integers(0, 1000), unknown=st.integers(1, 3))
def test_unpublished_gradients_explain_only_aggregates_that_clipping_allows(seed: int, unknown: int) -> None:
    """With some gradients unknown, the audit accepts the true CenteredClip aggregate, but not a shifted one."""
    rng = np.random.default_rng(seed)
    rows = rng.standard_normal((9, 20)).astype(np.float32)
    rows[: unknown + 1] *= rng.choice([1, 100, 1e9])
    value = clip_to_same_bits(rows, 2.0)
    known = list(rows[unknown + 1 :]), [rows[unknown]], unknown
    assert is_explained(value, *known, 2.0)
    assert not is_explained(value + 10, *known, 2.0)
    assert not is_explained(value + np.float32(1e9), *known, 2.0), "its own length excuses nothing"


def test_without_clipping_an_unpublished_gradient_leaves_the_audit_inconclusive(tmp_path: Path) -> None:
    """It could explain any aggregate. That is no violation, since anybody could have deleted it."""
    liar = "adversaries=[{name: sign_flip, count: 1, start_step: 4, params: {scale: 0.1}}]"
    folder = publish(tmp_path / "run", run_once(NO_ROLLBACKS, "protocol.clip_radius=.inf", liar))
    assert audit(folder, 2).verdict == "derived with lies"
    (folder / "exceptions.bin").write_bytes(b"")
    outcome = audit(folder, 2)
    assert (found(outcome), outcome.verdict) == ([], "not derived")


# ---- wrong gradients, all together


def drawn_steps(count: int) -> Facts:
    """Return steps in each of which two of 20 peers were drawn for the step before."""
    facts = Facts()
    for step in range(count + 1):
        draws = [Draw(0, 2, step - 1), Draw(1, 3, step - 1)]
        makers = dict.fromkeys(range(2, 20), b"")
        facts.steps[step] = Step(at_work=list(range(20)), draws=draws, validators=2, roots=makers)
    return facts


@pytest.mark.parametrize(
    ("wrong", "met", "is_luck"), [(189, 0, True), (190, 0, False), (421, 8, True), (430, 8, False)]
)
def test_too_few_detections_for_fair_sampling_are_a_violation(wrong: int, met: int, is_luck: bool) -> None:
    """The cases lie on both sides of the binomial test's significance level of one in a million."""
    findings, facts = Findings(), drawn_steps(wrong)
    gradients = [WrongGradient(step, 2 + step % 8, step < met) for step in range(wrong)]
    judge_exceptions(facts, gradients, 0.0, 8, findings)
    assert (not findings.violations) == is_luck


@pytest.mark.parametrize(("left_out", "is_violation"), [([2], False), ([3], True), (range(20), False)])
def test_few_detections_are_no_violation_if_an_attackers_gradient_was_ever_excluded(
    left_out: Container[int], is_violation: bool
) -> None:
    """Attackers can report availability last, knowing the sample, and so include only their
    unchecked gradients.
    """
    findings, facts = Findings(), drawn_steps(251)
    for number, step in facts.steps.items():
        step.counted = [maker for maker in step.roots if number != 250 or maker not in left_out]
    judge_exceptions(facts, [WrongGradient(step, 2, False) for step in range(250)], 0.0, 8, findings)
    assert (bool(findings.violations), bool(findings.not_derived)) == (is_violation, not is_violation)


def test_one_step_with_fewer_validators_does_not_excuse_undetected_gradients_in_others() -> None:
    findings, facts = Findings(), drawn_steps(250)
    facts.steps[1].validators = 1
    judge_exceptions(facts, [WrongGradient(step, 2, False) for step in range(250)], 0.0, 8, findings)
    assert findings.violations


def test_earlier_bans_do_not_excuse_later_undetected_gradients() -> None:
    """Attack with all keys: ban b of one's own peers, so that the audit expects no honest validator
    among the rest.
    """
    findings, facts = Findings(), Facts()
    for step in range(101):
        makers = dict.fromkeys(range(2, 5), b"")
        facts.steps[step] = Step(at_work=list(range(5)), validators=1, roots=makers)
    judge_exceptions(facts, [WrongGradient(step, 2, False) for step in range(100)], 0.0, 5, findings)
    assert findings.violations


def test_sampling_only_peers_on_probation_does_not_excuse_undetected_gradients() -> None:
    """A party with all keys can choose the sample, so the expected detections must not depend on it."""
    findings, facts = Findings(), drawn_steps(250)
    for step in facts.steps.values():
        step.roots |= dict.fromkeys(range(20, 22), b"")
        step.draws = [draw._replace(suspect=draw.suspect + 18) for draw in step.draws]
    judge_exceptions(facts, [WrongGradient(step, 2, False) for step in range(250)], 0.0, 8, findings)
    assert findings.violations


def test_the_expected_detection_rate_accounts_for_peers_on_probation() -> None:
    """They require more validators, so a contributor is more often a validator itself, and then unchecked."""
    findings, facts = Findings(), Facts()
    makers = dict.fromkeys((*range(10), *range(20, 25)), b"")
    for step in range(21):
        facts.steps[step] = Step(at_work=list(range(20)), validators=10, roots=makers)
    judge_exceptions(facts, [WrongGradient(step, 0, False) for step in range(15)], 0.0, 1, findings)
    assert not findings.violations


def test_an_undetected_gradient_of_the_first_step_is_no_violation() -> None:
    """Nobody validates in step 0, so all six peers contribute, and only three of them are checked."""
    findings, facts, peers = Findings(), Facts(), list(range(6))
    facts.steps[0] = Step(at_work=peers, roots=dict.fromkeys(peers, b""))
    facts.steps[1] = Step(at_work=peers, validators=3)
    judge_exceptions(facts, [WrongGradient(0, 1, False)], 0.0, 1, findings)
    assert not findings.violations


def test_the_audit_is_inconclusive_once_invalid_gradients_cause_half_of_the_weights_movement() -> None:
    """That is no violation: attackers can get that far before they are caught, although all others are honest."""
    for effect, is_little in ((0.49, True), (0.5, False)):
        findings = Findings()
        judge_exceptions(drawn_steps(1), [WrongGradient(0, 2, True)], effect, 8, findings)
        assert (findings.violations, not findings.not_derived) == ([], is_little)


# ---- the court

GRADIENT = Case(1, int(Kind.GRADIENT), 4, suspect=2, accuser=3)
CANARY = Case(1, int(Kind.CANARY), 5, suspect=3, accuser=2)


@pytest.mark.parametrize(
    ("case", "kind", "right"),
    [
        (GRADIENT, GradientStatus.WRONG, {Finding.GUILTY}),
        (GRADIENT, GradientStatus.OWED, {Finding.NOT_GUILTY}),
        (GRADIENT._replace(was_drawn=True), GradientStatus.OWED, {Finding.NOT_GUILTY}),
        (GRADIENT._replace(accuser=-1), GradientStatus.OWED, {Finding.NOT_GUILTY, Finding.NEITHER}),
        (GRADIENT, GradientStatus.HIDDEN, set(Finding) - {Finding.NOT_SHOWN}),
        (GRADIENT, GradientStatus.GIVEN, set(Finding) - {Finding.NOT_SHOWN}),
        (GRADIENT, GradientStatus.PLANTED, {Finding.NOT_GUILTY}),
        (GRADIENT._replace(was_drawn=True), GradientStatus.PLANTED, {Finding.NEITHER}),
        (GRADIENT._replace(was_drawn=True), GradientStatus.WRONG, {Finding.GUILTY}),
        (CANARY, GradientStatus.PLANTED, {Finding.GUILTY}),
        (CANARY, GradientStatus.HIDDEN, set(Finding) - {Finding.NOT_SHOWN}),
        (CANARY, GradientStatus.GIVEN, set(Finding) - {Finding.NOT_SHOWN}),
        (CANARY, GradientStatus.OWED, {Finding.NOT_GUILTY}),
        (CANARY, GradientStatus.WRONG, {Finding.NOT_GUILTY}),
    ],
)
def test_the_audit_accepts_exactly_the_verdicts_that_fit_the_recomputed_gradient(
    case: Case, kind: GradientStatus, right: set[Finding]
) -> None:
    """In the dispute about a canary, peer 3 has approved the gradient of peer 2 in step 4."""
    for finding in (Finding.GUILTY, Finding.NOT_GUILTY, Finding.NEITHER):
        facts, findings = Facts(), Findings()
        facts.cases[1], facts.verdicts[1] = case, int(finding)
        facts.attested[4, 2] = 3, int(Finding.NOT_GUILTY)
        facts.secrets[6, 2] = 1
        judge_cases(facts, {(4, 2): kind}, findings)
        assert (not findings.violations) == (finding in right)
        assert not (findings.derived["verdicts"] and kind in (GradientStatus.HIDDEN, GradientStatus.GIVEN))


@pytest.mark.parametrize("is_on_chain", [False, True])
def test_adjourning_a_dispute_on_a_canary_is_a_violation_only_if_its_seed_is_on_chain(is_on_chain: bool) -> None:
    """With the seed, voters can recognise the deliberate error (canary), and cannot claim to lack evidence."""
    facts, findings = Facts(), Findings()
    facts.cases[1], facts.adjourned = GRADIENT, {1}
    (facts.secrets if is_on_chain else facts.canary_seeds)[6, 2] = 1
    judge_adjournments(facts, {(4, 2): GradientStatus.PLANTED}, findings)
    assert bool(findings.violations) == is_on_chain


@pytest.mark.parametrize("is_on_chain", [False, True])
def test_an_ejection_over_an_unverifiable_gradient_is_inconclusive_if_its_canary_seed_is_on_chain(
    is_on_chain: bool,
) -> None:
    """The voters then lacked no evidence, so the audit cannot confirm an ejection for withholding it."""
    facts, findings = Facts(), Findings()
    facts.cases[1], facts.adjourned = GRADIENT, {1}
    facts.secrets = {(6, 2): 1} if is_on_chain else {}
    judge_adjournments(facts, {(4, 2): GradientStatus.HIDDEN}, findings)
    assert bool(findings.not_derived) == is_on_chain


# ---- settings that weaken a run


@pytest.mark.parametrize(
    "weak",
    [
        ("beacon.threshold_percent=20",),
        ("beacon.threshold_percent=80",),
        UNCHECKED,
        ("protocol.clip_radius=1e30",),
        ("contracts.deposit_wei=0",),
        (SAMPLED, "contracts.deposit_wei=1000000000000000"),  # as much as the reward for one step
        ("contracts.contribution={every: 1, permutations: 1}",),
        ("protocol.anchoring.policy=epoch",),
    ],
    ids=lambda weak: weak[0],
)
def test_a_clean_report_names_every_setting_that_weakens_the_run(weak: tuple[str, ...], tmp_path: Path) -> None:
    settings = ("protocol.steps=1", "beacon.group=bls12_381", "contracts.deal_s=60")
    strong, weakened = (
        audit(publish(tmp_path / str(len(more)), run_once(*settings, *more))) for more in ((), weak)
    )
    assert (strong.verdict, weakened.verdict) == ("consistent", "consistent")
    assert len(limits_of(weakened)) == len(limits_of(strong)) + 1 == 1
    weakened.findings.leave_open("anything")
    assert warnings_of(limits_of(weakened))[0] in as_text(weakened)


# ---- what cannot be derived


@pytest.mark.parametrize("override", ["learning.privacy.data=private", "protocol.arithmetic.name=tolerant"])
def test_private_data_and_tolerant_arithmetic_pass_only_the_chain_only_audit(
    override: str, tmp_path: Path
) -> None:
    """Their gradients cannot be reproduced bit for bit, so an audit that recomputes them is inconclusive."""
    folder = publish(tmp_path / "run", run_once(override, "protocol.steps=2"))
    assert audit(folder).verdict == "consistent"
    outcome = audit(folder, 1)
    assert (outcome.verdict, outcome.exit_status) == ("not derived", 2)


def test_an_audit_with_another_numpy_version_is_inconclusive_and_suggests_portable_arithmetic(
    run_folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(learning.np, "__version__", "0.1")
    outcome = audit(run_folder, 1)
    assert outcome.verdict == "other arithmetic"
    assert left_open(outcome)[0] == "other_arithmetic"
    assert "protocol.arithmetic.name: portable" in as_text(outcome)


def test_different_training_data_on_the_auditors_machine_are_no_violation(
    run_folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Some come with Python or a package, and each version has its own."""
    load = peer_data.load_dataset

    def other(*arguments: Any, **options: Any) -> Any:
        data = load(*arguments, **options)
        return replace(data, y_train=(data.y_train + 1) % data.n_classes)

    monkeypatch.setattr(peer_data, "load_dataset", other)
    outcome = audit(run_folder, 1)
    assert (found(outcome), outcome.verdict) == ([], "not derived")


def test_the_audit_refuses_a_run_of_an_unknown_protocol_revision(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its contracts and draws are unknown."""
    monkeypatch.setattr(manifest, "REVISION", "0.0.1")
    folder = publish(tmp_path / "run", build_run("protocol.steps=1").run())
    monkeypatch.undo()
    outcome = audit(folder)
    assert outcome.verdict == "not derived"
    assert left_open(outcome) == ["other_version"]
    assert "0.0.1" in outcome.findings.not_derived[0]


def test_the_audits_time_limit_stops_the_replay_of_both_sidechain_and_base_chain(
    run_folder: Path, tmp_path: Path
) -> None:
    assert left_open(audit(run_folder, 1, until_s=0.0)) == ["timeout"]
    folder = publish(tmp_path / "run", run_once("protocol.anchoring.policy=epoch"))
    with pytest.raises(Unusable, match="--time"):
        execute_base(open_published(folder), Findings(), until_s=0.0)
    calls = iter([0.0] * len(run_once("protocol.anchoring.policy=epoch").blocks))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "monotonic", lambda: next(calls, 2.0))
        assert audit(folder, until_s=1.0).verdict == "not derived", "the base chain takes time too"


DAMAGES: dict[str, Callable[[Path], Any]] = {
    "missing": Path.unlink,
    "truncated": lambda path: path.write_bytes(path.read_bytes()[:-9]),
    "a link": lambda path: (path.rename(path.with_suffix(".x")), path.symlink_to(path.with_suffix(".x"))),
    "a pipe": lambda path: (path.unlink(), os.mkfifo(path)),
    "noise": lambda path: path.write_bytes(os.urandom(5000)),
}


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_missing_or_damaged_file_is_never_clean(damage: str, run_folder: Path, tmp_path: Path) -> None:
    for name in ("manifest.json", "deployment.json", "chain.jsonl.gz", "model.npy", "optimiser.bin"):
        forger = Forger(run_folder, tmp_path / name)
        DAMAGES[damage](forger.folder / name)
        assert audit(forger.folder).exit_status != 0


def in_the_first_block(**fields: Any) -> Callable[[Forger], Any]:
    return lambda forger: forger.blocks(lambda lines: lines[0].update(fields))


def in_a_file(name: str, **fields: Any) -> Callable[[Forger], Any]:
    return lambda forger: forger.json_of(name, lambda value: value.update(fields))


def as_a_file(name: str, content: bytes) -> Callable[[Forger], Any]:
    return lambda forger: (forger.folder / name).write_bytes(content)


@pytest.mark.parametrize(
    ("damage", "named"),
    [
        (in_the_first_block(header=[1, 2]), "line 1: no header"),
        (in_the_first_block(header=[1, -2, 0]), "line 1: a header"),
        (in_the_first_block(calls=None), "line 1: names no calls"),
        (in_the_first_block(calls=["00"]), "line 1: a call"),
        (as_a_file("chain.jsonl.gz", gzip.compress(b'{"calls":[],"header":[1,1,1]}')), "line 1: truncated"),
        (in_a_file("manifest.json", n_parameters=0), "n_parameters"),
        (in_a_file("deployment.json", members=None), "members"),
        (in_a_file("deployment.json", latecomers=[8]), "latecomers"),
        (as_a_file("lots.jsonl.gz", gzip.compress(b'{"step":5,"maker":0}\n')), "no step and maker"),
        (as_a_file("lots.jsonl.gz", gzip.compress(b'{"step":0,"maker":0,"lied":1}\n')), "says more"),
        (as_a_file("exceptions.bin", b"short"), "exceptions.bin"),
        (as_a_file("aggregates.f32", bytes(8)), "aggregates.f32, step 0"),
        (lambda forger: shutil.rmtree(forger.folder), "no such folder"),
    ],
)
def test_the_audit_says_where_a_folder_is_damaged(
    damage: Callable[[Forger], Any], named: str, forger: Forger
) -> None:
    damage(forger)
    outcome = audit(forger.folder, 2)
    assert outcome.verdict == "not derived"
    assert named in outcome.findings.not_derived[0]


def test_the_time_limit_stops_the_recomputation_of_steps(
    run_folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def tell(what: str, done: int, of: int) -> None:
        if (what, done) == ("steps", 2):
            monkeypatch.setattr(time, "monotonic", lambda: math.inf)

    outcome = inspect(Request(run_folder, 2, until_s=1e18), tell)
    assert (outcome.verdict, outcome.checked) == ("not derived", 2)


def test_a_random_flipped_bit_in_any_authenticated_file_is_never_clean(run_folder: Path, tmp_path: Path) -> None:
    rng = np.random.default_rng(5)
    for name in ("manifest.json", "deployment.json", "chain.jsonl.gz", "model.npy", "optimiser.bin"):
        data = (run_folder / name).read_bytes()
        for trial in range(6):
            forger = Forger(run_folder, tmp_path / f"{name}-{trial}")
            at, bit = int(rng.integers(10, len(data) - 8)), int(rng.integers(8))
            forger.bytes_of(name, lambda copy, at=at, bit=bit: copy.__setitem__(at, copy[at] ^ 1 << bit))
            assert audit(forger.folder).exit_status != 0, (name, at, bit)


@pytest.mark.parametrize(
    ("recovered", "is_fair"),
    [
        ({}, True),
        ({0: [0, 1, 2, 3]}, True),
        ({0: [0, 1, 2, 3, 4]}, False),
        ({0: [0, 1], 1: [2, 3], 2: [4]}, False),
        ({2: [0, 1, 2], 4: [3, 4]}, True),
        ({3: [0, 1, 2, 3, 4]}, True),
    ],
    ids=["none", "one is left", "at once", "in turn", "in two epochs", "at the end of an epoch"],
)
def test_sampling_counts_as_predictable_once_all_honest_dealers_packed_secrets_are_exposed(
    recovered: dict[int, list[int]], is_fair: bool
) -> None:
    """A PVSS transcript holds the secrets of several outputs, and reconstructing one exposes all.

    The shares are sent even if the dealer returns in time. Two of seven dealers may be Byzantine; the last output
    has only two dealers.
    """
    steps, facts = Steps.__new__(Steps), Facts()
    for output in range(9):
        dealers = mask_bytes(mask_of(range(7 if output < 8 else 2)))
        facts.record(Event("ledger", "Locked", {"output": output, "dealers": dealers, "contributors": b""}))
        if output in recovered:
            withheld = mask_bytes(mask_of(recovered[output]))
            facts.record(Event("beacon", "Withheld", {"output": output, "dealers": withheld}))
    terms = SimpleNamespace(can_pack=True, byzantine=2, withheld=Withheld.RECOVER, epoch_outputs=4)
    declared: Any = SimpleNamespace(beacon=SimpleNamespace(group="bls12_381"))
    published: Any = SimpleNamespace(terms=terms, settings=declared)
    steps._facts, steps._published = facts, published
    assert steps._has_fair_draws() == is_fair
    for rule in (Withheld.SKIP, Withheld.TRUSTED):  # there, somebody can choose the draws
        terms.withheld = rule
        assert not steps._has_fair_draws()


def test_a_missing_chain_gives_no_warning_about_too_few_steps(forger: Forger) -> None:
    (forger.folder / "chain.jsonl.gz").unlink()
    assert "fewer steps" not in as_text(audit(forger.folder))
