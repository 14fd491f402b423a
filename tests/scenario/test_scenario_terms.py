"""What contracts are told of a job's settings."""

from __future__ import annotations

import pytest

from simdfl.errors import UserError
from simdfl.scenario import loads
from simdfl.scenario.contract_terms import threshold_percent


def percent(*settings: str, peers: int = 10) -> int:
    """Return how many shares recover a secret among so many peers, %."""
    job = loads("name: x\ncontracts: {absence: penalise}\npeers: {count: 10}", "x", settings).scenario
    return threshold_percent(job, peers)


def test_a_dealing_holds_many_secrets_only_where_that_is_safe_and_possible() -> None:
    assert percent("contracts.assumed_byzantine=3") == 66
    assert percent("contracts.absence=pause") == 50
    assert percent("contracts.assumed_byzantine=4", "protocol.validators=1") == 50
    assert [percent(peers=count) for count in (200, 201)] == [66, 50]
    assert percent("beacon.scheme=pvss_scrape") == percent("beacon.verification=on_chain") == 50
    with pytest.raises(UserError, match=r"or beacon\.threshold_percent: 50"):
        percent("beacon.scheme=randao", "beacon.threshold_percent=51")
