"""Published times of training rounds over the internet, against the bandwidths that their authors state."""

from __future__ import annotations

import pytest

from benchmarks.published_rounds import PublishedRound, read_rounds, simulate_exchange

BYTES = {"float16": 2.0, "int8": 1.0, "top_k": 64 * (12 + 2) / 8 / 4096}
"""What a parameter takes, without scales."""


def name(published: PublishedRound) -> str:
    return f"{published.round}, {published.lines} lines"


def calculated_s(published: PublishedRound) -> float:
    """Return how long the lines are busy: a ring's sums, or one message up and all of them down."""
    message_mb = 8e-6 * BYTES[published.compression] * published.parameters
    if published.protocol == "parameter_server":
        return message_mb / published.up_mbps + published.n_peers * message_mb / published.down_mbps
    return 2 * (1 - 1 / published.n_peers) * message_mb / min(published.up_mbps, published.down_mbps)


@pytest.mark.parametrize("published", read_rounds(), ids=name)
def test_with_tuned_tcp_a_simulated_round_takes_its_bytes_divided_by_the_bandwidth(
    published: PublishedRound,
) -> None:
    """This holds within 5 % for the model sizes and links of published training runs over the internet."""
    assert simulate_exchange(published, is_tuned=True) == pytest.approx(calculated_s(published), rel=0.05)


def test_only_the_published_round_within_the_usa_fits_its_stated_bandwidths() -> None:
    """Only for INTELLECT-1 in the USA does the published time lie in the range of bytes divided by bandwidth.

    For Covenant-72B, that calculation gives over ten times the published time.
    """
    ends_s: dict[str, list[float]] = {}
    for published in read_rounds():
        ends_s.setdefault(published.round, []).append(calculated_s(published) / published.exchange_s)
    assert [name for name, ratios in ends_s.items() if min(ratios) < 1 < max(ratios)] == ["INTELLECT-1, USA"]
    assert [name for name, ratios in ends_s.items() if min(ratios) > 10] == ["Covenant-72B"]
