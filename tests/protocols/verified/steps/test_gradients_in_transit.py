"""Peers do not request gradients that are on their way."""

from simdfl.protocols.verified.exchange import Exchange
from simdfl.protocols.verified.requests import Requests
from tests.support.small_runs import run_small


def test_gradients_in_transit_from_distant_peers_are_awaited_without_requests(monkeypatch):
    """Distant peers' gradients come long after the quorum; a request for each would grow with n²."""
    missed, topics, attempt = [], [], Exchange._ask
    monkeypatch.setattr(Exchange, "_ask", lambda *given: missed.extend(given[-1]) or attempt(*given))
    monkeypatch.setattr(Requests, "ask", lambda self, whom, topic, *rest: topics.append(topic))
    network = "network={bandwidth: unlimited}"
    _, result = run_small(
        "protocol.steps=1", "contracts.assumed_byzantine=1", "learning.nominal_parameters=50000000", network
    )
    assert result.completed
    assert missed
    assert "WANT" not in topics
