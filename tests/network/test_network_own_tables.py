"""A user's latencies and devices are read to the right numbers, or refused in one sentence."""

import math

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simdfl.errors import UserError
from simdfl.network.device_tables import as_table, by_peer, read_devices
from simdfl.network.latency_tables import one_way, read_latencies

PINGS = "from,to,rtt_ms\nnorth,north,4\nnorth,south,90\nsouth,north,92\nsouth,south,6\n"
HALVED = [[2, 45.5], [45.5, 3]]
DEVICES = "peer,uplink_mbps,compute_factor,offline_from_s,offline_to_s\n0,5,1.0,,\n1,20,2.5,10,40\n1,,,90,\n"


def latencies(text, kind=None, name="x.csv"):
    table, notes = one_way(read_latencies(text.encode(), name), kind)
    return (table.one_way_s * 1e3).round(6).tolist(), len(notes)


def devices(text):
    return read_devices(as_table(text.encode() if isinstance(text, str) else text, "x.csv"))


@pytest.mark.parametrize(
    ("text", "kind", "expected", "notes"),
    [
        (PINGS, None, HALVED, 0),
        (PINGS.replace("rtt_ms", "one_way_ms"), None, [[4, 90], [92, 6]], 0),
        (PINGS.replace("rtt_ms", "latency_ms"), None, [[4, 90], [92, 6]], 1),
        (PINGS.replace("rtt_ms", "latency"), "round_trip", HALVED, 1),
        (PINGS, "one_way", [[4, 90], [92, 6]], 1),
        ("Ping (s);Target;Source\n0,09;South;north\n", None, [[0, 45], [45, 0]], 0),
        ("src,dst,min_rtt,avg_rtt,max_rtt\na,b,1ms,8ms,1s\n", None, [[0, 4], [4, 0]], 0),
        ("from,to,rtt_ms\na,b,2\na,b,4\na,b,900\n", None, [[0, 2], [2, 0]], 1),
        ("rtt_ms,south,north\nnorth,90,4\nsouth,6,92\n", None, HALVED, 0),
        ("south,north,rtt\nms,ms,\n90,4,north\n6,92,south\n", None, HALVED, 0),
        ("Round-trip times in seconds\n\n,a,b\na,,0.09\nb,,\n", None, [[0, 45], [45, 0]], 0),
        ("0 10 20\n0 0 30\n0 0 0\n", "one_way", [[0, 10, 20], [10, 0, 30], [20, 30, 0]], 1),
        ("a b 10\nb c 30\na c 20\n", "one_way", [[0, 10, 20], [10, 0, 30], [20, 30, 0]], 1),
        ("0 1 10\n1 2 30\n0 2 20\n", "one_way", [[0, 10, 20], [10, 0, 30], [20, 30, 0]], 1),
    ],
)
def test_latency_tables_in_various_formats_are_read_as_one_way_milliseconds(text, kind, expected, notes):
    assert latencies(text, kind) == (expected, notes)


def test_a_file_name_that_suggests_round_trips_halves_the_latencies_with_a_notice():
    assert latencies("0ms 8ms\n8ms 0ms\n", name="pings.txt") == ([[0, 4], [4, 0]], 1)
    assert latencies("0ms 8ms\n8ms 0ms\n", name="mapping.txt") == ([[0, 8], [8, 0]], 1)


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("from,to,rtt_ms\na,b,1\na,c,2\n", "'b' and 'c'"),
        ("rtt,x,y,z\nx,0,1,2\nwhy,1,0,3\nz,2,3,0\n", "x.csv:3.*'why'"),
        ("from,to,rtt_ms\na,b,-1\n", "x.csv:2"),
        ("from,to,rtt_ms\na,b,5 Mbit/s\n", "x.csv:2.*unit"),
        ("from,to,monday,tuesday\na,b,1,2\n", "which column"),
        ("City,Distance,Average\nA,5km,1ms\nB,6km,2ms\nC,7km,3ms\nD,8km,4ms\n", "from, to"),
    ],
)
def test_latencies_that_are_incomplete_or_unclear_are_refused(text, sentence):
    with pytest.raises(UserError, match=sentence):
        latencies(text)


@pytest.mark.parametrize(
    "given",
    [
        DEVICES,
        "Client ID;Upload (kbit/s);Speed;Offline\n0;5000;100%;\n1;20000;0,4;10-40 90-\n",
        "id,up,slowness,offline_start_min,offline_for_s\n0,5 Mbit/s,1x,,\n1,2.5 MB/s,2.5,10 s,30\n1,,,1.5,\n",
        {"peer": [0, 1], "uplink_mbps": [5, 20], "speed": [1, 0.4], "offline": [None, "10-40; 90-"]},
    ],
)
def test_device_tables_with_different_headers_and_units_give_the_same_devices(given):
    found, notes = devices(given)
    values = [(device.up_bps, device.slowness, device.offline) for device in found]
    assert (values, notes) == ([(5e6, 1, []), (2e7, 2.5, [(10, 40), (90, math.inf)])], [])


def test_unused_columns_and_columns_without_a_unit_get_a_notice():
    found, notes = devices("uplink,battery\n5,80\n6,90\n")
    assert (found[0].up_bps, len(notes), "battery" in notes[0]) == (5e6, 2, True)


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("peer,battery\n0,1\n", "none of the columns"),
        ("peer,speed\n0,1\n1,0\n", "x.csv:3"),
        ("peer,speed\n0,1\n0,2\n", "x.csv:3.*line 2"),
        ("speed,compute_factor\n1,1\n", "keep one"),
        ("offline_from_s,offline_to_s\n9,5\n", "before it begins"),
        ("peer,offline\n0,evenings\n", "10-40"),
    ],
)
def test_an_invalid_device_table_is_refused_with_the_place_or_cause(text, sentence):
    with pytest.raises(UserError, match=sentence):
        devices(text)


@pytest.mark.parametrize(
    ("labels", "names", "rows", "notes"),
    [
        ("3 2 1 0", "0 1 2 3", [3, 2, 1, 0], 0),
        ("1 2 3 4", "0 1 2 3", [0, 1, 2, 3], 1),
        ("4 3 2 1", "1 2 3 4", [3, 2, 1, 0], 0),
        ("2", "0 1 2 3", [None, None, 0, None], 1),
        ("d C b a", "a b c d", [3, 2, 1, 0], 0),
        ("v w x y z", "0 1 2 3", [0, 1, 2, 3], 1),
    ],
)
def test_device_rows_are_matched_to_peers_by_name_number_or_order(labels, names, rows, notes):
    listed = devices({"peer": labels.split(), "speed": [1] * len(labels.split())})[0]
    found, told = by_peer(listed, names.split(), "x")
    assert ([found[peer].line - 1 if peer in found else None for peer in range(4)], len(told)) == (rows, notes)


@st.composite
def damaged(draw):
    raw = draw(st.sampled_from([PINGS, DEVICES, "rtt,a,b\na,0,1\nb,1,0\n"])).encode()
    piece = draw(
        st.binary(max_size=3) | st.sampled_from([b",", b"\n", b"inf", b"-", b"1e999", b'"', b";", b"ms"])
    )
    begin = draw(st.integers(0, len(raw)))
    return raw[:begin] + piece + raw[begin + draw(st.integers(0, 12)) :]


@settings(max_examples=150, derandomize=True, deadline=None, database=None)
@given(st.binary(max_size=30) | damaged())
def test_a_corrupted_table_gives_usable_values_or_an_error_that_names_the_file(raw):
    try:
        seconds = one_way(read_latencies(raw, "x.csv"), None)[0].one_way_s
        assert np.all((seconds >= 0) & (seconds <= 120))
    except UserError as error:
        assert str(error).startswith("x.csv")  # noqa: PT017
    try:
        found = by_peer(devices(raw)[0], list("0123"), "x.csv")[0]
        assert all(0 < (device.slowness or 1) < math.inf for device in found.values())
    except UserError as error:
        assert str(error).startswith("x.csv")  # noqa: PT017
