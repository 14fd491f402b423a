"""A run says so if none of the outages in its table of devices falls into it."""

import pytest

from simdfl.scenario.from_python import load_given
from simdfl.simulation import build


@pytest.mark.extended
@pytest.mark.parametrize(
    ("table", "is_told"),
    [
        ({"offline_from_s": [7200, 9000], "offline_to_s": [8000, 9900]}, True),
        ({"offline_from_s": [0.01, 9000], "offline_to_s": [0.02, 9900]}, False),
        ({"speed": [1, 2]}, False),
    ],
)
def test_outages_that_all_begin_after_the_end_get_a_notice(table, is_told):
    scenario = {"protocol": {"name": "parameter_server", "steps": 3}, "learning.model": "logistic"}
    changes = {"peers": {"count": 4, "table": {"peer": [0, 1], **table}}}
    notices = build(load_given(scenario, changes, None, ()).scenario).run().summary["notices"]
    assert [notice.key for notice in notices if notice.code == "after_end"] == ["peers.table"] * is_told
