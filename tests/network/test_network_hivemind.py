"""With the profile ``hivemind``, the simulator predicts rounds that were measured on cloud machines."""

from dataclasses import replace

import pandas as pd
import pytest

from benchmarks.hivemind_rounds import fit, predict, read_rounds
from benchmarks.measurements import DATA
from simdfl.network.hosts import HOSTS

pytestmark = pytest.mark.extended


def test_at_least_22_of_26_rounds_are_within_a_quarter_and_all_bytes_within_5_percent():
    rounds = read_rounds()
    predictions = list(map(predict, rounds))
    errors = [
        predicted.averaging_s / measured.averaging_s - 1 for predicted, measured in zip(predictions, rounds)
    ]
    assert len(rounds) == 26
    assert sum(abs(error) <= 0.25 for error in errors) >= 22
    assert [one.sent_mb for one in predictions] == pytest.approx([one.sent_mb for one in rounds], rel=0.05)
    shown = pd.read_csv(DATA.parents[1] / "docs/figures/hivemind.csv")
    assert shown["predicted_s"].tolist() == pytest.approx([one.averaging_s for one in predictions], rel=1e-3)


def test_the_profile_is_the_fit_of_one_data_centre_whatever_the_other_rounds_say():
    rounds = [one if one.is_fitted else replace(one, averaging_s=1e6) for one in read_rounds()]
    assert {site for one in rounds if one.is_fitted for site in one.sites.split()} == {"US"}
    fitted, shipped = fit(rounds), HOSTS["hivemind"]
    assert (shipped.rate_bps, shipped.exchange_s) == pytest.approx(
        (fitted.rate_bps, fitted.exchange_s), rel=0.005
    )
