"""What a verified run on private data discloses to its peers, and in its folder."""

from collections import defaultdict

import pytest

from simdfl.protocols.verified.disputes.evidence import Evidence
from tests.support.audited_run import audit_with_head, left_open
from tests.support.draws import always_validate
from tests.support.small_runs import attack, build_small, finish, liars_of, run_small

PRIVATE = "learning.privacy.data=private"


@pytest.mark.parametrize("more", [[attack("sign_flip")], [attack("false_accusation"), "protocol.validators=0"]])
def test_the_reported_fraction_of_disclosed_data_counts_the_distinct_private_samples_sent_as_evidence(
    more, monkeypatch
):
    readers, send = defaultdict(set), Evidence._send

    def tapped(evidence, step, whom, what, content):
        if what == "BATCH" and whom != evidence._peer.index:
            for sample in content.leaves:
                readers[evidence._peer.index, sample].add(whom)
        send(evidence, step, whom, what, content)

    monkeypatch.setattr(Evidence, "_send", tapped)
    world = build_small(PRIVATE, *more)
    always_validate(monkeypatch, liars_of(world))
    result = finish(world)
    sizes = [len(shard) for shard in world.training.partition]
    honest = [whom for (owner, _), whom in readers.items() if owner in world.honest]
    owned = sum(sizes[peer] for peer in world.honest)
    assert result.summary["disclosed_share"] == len(honest) / owned
    assert (
        result.summary["disclosed_to_byzantine_share"] == sum(bool(w - world.honest) for w in honest) / owned > 0
    )
    for peer, row in enumerate(result.peers):
        assert row["disclosed_share"] == sum(owner == peer for owner, _ in readers) / sizes[peer]


def test_a_run_on_public_data_reports_no_fraction_of_disclosed_samples():
    assert run_small("protocol.steps=2")[1].summary["disclosed_share"] is None


@pytest.mark.parametrize("is_asked", [False, True])
def test_aggregates_of_private_data_are_stored_only_on_request_and_change_no_verdict(is_asked, tmp_path):
    _, result = run_small(PRIVATE, "protocol.steps=3", f"output.private_aggregates={is_asked}")
    assert left_open(audit_with_head(tmp_path / "1", result, 1)) == ["private_data"]
    assert audit_with_head(tmp_path / "0", result, 0).verdict == "consistent"
    assert (tmp_path / "0/aggregates.f32").stat().st_size == is_asked * 3 * 4 * len(result.params)
