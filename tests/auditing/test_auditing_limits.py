"""What a report says of the peers and the settings of a run: it must not sound safer than it was."""

from __future__ import annotations

from pathlib import Path

import pytest

from simdfl.auditing.report import as_record, as_text, premises
from simdfl.auditing.weaknesses import LIMITS, WARNINGS, limits_of, warnings_of
from tests.support.audited_run import audit, build_run, publish, run_once
from tests.support.small_runs import PENALISING, SAMPLED


def test_every_weakness_that_a_certificate_can_hold_has_a_warning_of_its_own() -> None:
    printed = warnings_of(LIMITS.values())
    assert len(set(printed)) == len(LIMITS)
    assert all(WARNINGS[name] in line for name, line in zip(LIMITS, printed, strict=True))


def test_the_reports_number_of_peers_includes_those_that_can_vote_but_never_train(tmp_path: Path) -> None:
    """Seven of twelve never share a beacon secret, and so never train, but their votes could convict anybody."""
    job = ("peers.count=12", "contracts.assumed_byzantine=1", "protocol.steps=6")
    world = build_run(PENALISING, *job, "beacon.threshold_percent=33")
    for idle in world.peers[5:]:
        idle.preparation._deal = lambda epoch, receivers: iter(())
    record = as_record(audit(publish(tmp_path / "run", world.run())))
    assert {peer for at_work in world.chain.history.at_work.values() for peer in at_work} == set(range(5))
    assert "1 of 12 peers" in premises(record)[0]


@pytest.mark.parametrize(("late", "pays"), [(0, False), (30, True)])
@pytest.mark.slow
def test_the_warning_about_low_stakes_accounts_for_peers_on_probation(
    late: int, pays: bool, tmp_path: Path
) -> None:
    """With 30 of them, three validators are spread over 33 gradients."""
    job = (f"peers.count={6 + late}", "protocol.validators=1", "contracts.assumed_byzantine=1")
    times = ("protocol.steps=20", "contracts.probation_steps=1000", "contracts.deal_s=null")
    joining = [f"membership=[{{count: {late}, join_step: 1}}]"] if late else []
    run = build_run(SAMPLED, *job, *times, *joining, f"contracts.deposit_wei={5 * 10**16}").run()
    assert (LIMITS["deposits"] in limits_of(audit(publish(tmp_path / "run", run)))) == pays


@pytest.mark.parametrize(("scheme", "is_named"), [("commit_reveal", True), ("ideal", False)])
def test_the_report_warns_of_the_insecure_ideal_group_only_if_peers_have_secrets(
    scheme: str, is_named: bool, tmp_path: Path
) -> None:
    """Its secrets have 31 bits, so anybody can find them from their hashes."""
    run = run_once(f"beacon.scheme={scheme}", "beacon.group=ideal")
    assert (LIMITS["toy group"] in limits_of(audit(publish(tmp_path / "run", run)))) == is_named


@pytest.mark.parametrize(("local_rate", "rate", "is_named"), [(0.1, 1, False), (0.0001, 1000, True)])
def test_the_report_warns_of_weak_clipping_if_tiny_updates_meet_a_huge_learning_rate(
    local_rate: float, rate: float, is_named: bool, tmp_path: Path
) -> None:
    """Both cases train alike, but in the second an update below the clipping radius can install any weights."""
    run = run_once(
        f"learning.local_steps={{count: 1, optimiser: {{name: sgd, learning_rate: {local_rate}}}}}",
        f"learning.optimiser={{name: sgd, learning_rate: {rate}}}",
    )
    assert (LIMITS["clipping"] in limits_of(audit(publish(tmp_path / "run", run)))) == is_named


@pytest.mark.parametrize(
    ("limit", "setting"),
    [("tolerance", "protocol.arithmetic={name: tolerant}"), ("private", "learning.privacy.data=private")],
)
def test_the_report_warns_of_tolerant_arithmetic_and_of_private_data(
    limit: str, setting: str, tmp_path: Path
) -> None:
    """Under either setting, validators can miss an attack."""
    assert LIMITS[limit] in limits_of(audit(publish(tmp_path / "weak", run_once(setting))))
    assert LIMITS[limit] not in limits_of(audit(publish(tmp_path / "usual", run_once())))


def test_every_warning_is_explained() -> None:
    for name, line in zip(LIMITS, warnings_of(LIMITS.values()), strict=True):
        assert line.partition(WARNINGS[name])[2].strip(". ")


@pytest.mark.parametrize(("level", "verdict"), [(0, "CONSISTENT"), (2, "CLEAN")])
def test_an_audit_that_finds_nothing_begins_and_ends_with_its_verdict(level, verdict, tmp_path: Path) -> None:
    first, *_, last = as_text(audit(publish(tmp_path / "run", run_once()), level)).splitlines()
    assert first.startswith(verdict)
    assert last.startswith(verdict)
