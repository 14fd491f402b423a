"""A graph, data, devices and latencies that name the same sites agree, in whatever order each lists them."""

import networkx as nx
import numpy as np
import pandas as pd
import pytest

from simdfl.errors import UserError
from simdfl.learning.partitioning.peer_data import load_data
from simdfl.rng import Rng
from simdfl.scenario.from_python import load_given
from simdfl.scenario.sections import Learning
from simdfl.simulation import build

SMALL = {
    "protocol": {"name": "gossip_sgd", "steps": 1},
    "peers": {"count": 4},
    "topology": {"name": "complete"},
    "learning": {"model": {"name": "logistic"}, "optimiser": {"name": "sgd"}, "batch_size": 2},
    "beacon": {"group": "ideal"},
}
SIZES = {"zurich": 3, "bern": 4, "geneva": 5, "basel": 6}
SITES = list(SIZES)
BY_SITE = {"name": "column", "params": {"column": "site"}}


def world(changes):
    return build(load_given(SMALL, changes, None, ()).scenario)


def pair(size):
    return np.arange(2.0 * size).reshape(size, 2), np.arange(size) % 2


def frame(size):
    return pd.DataFrame({"a": np.arange(size) + 0.5, "label": np.arange(size) % 2})


def data(make):
    return {"learning.dataset": {site: make(size) for site, size in SIZES.items()} | {"test": make(7)}}


def table(sizes=SIZES):
    rows = pd.concat([frame(size).assign(site=site) for site, size in sizes.items()])
    return {"learning.dataset": {"train": rows, "test": frame(7)}, "learning.partition": BY_SITE}


def names(made):
    return [name for _, name in sorted(made.network.overlay.nodes(data="name"))]


def sizes(made):
    return dict(zip(names(made), map(len, made.training.partition)))


def labelled(order):
    graph = nx.complete_graph(4)
    nx.set_node_attributes(graph, dict(enumerate(order)), "label")
    return graph


@pytest.mark.parametrize("given", [data(pair), data(frame), table()], ids=["pairs", "frames", "column"])
@pytest.mark.parametrize("graph", [{}, {"topology": labelled(["bern", "geneva", "zurich", "basel"])}])
def test_a_site_has_its_own_records_and_its_own_device(given, graph):
    devices = {"name": SITES[::-1], "compute_factor": [SIZES[site] for site in SITES[::-1]]}
    made = world({**given, **graph, "peers.table": devices})
    assert sizes(made) == SIZES
    assert {names(made)[peer]: device.slowness for peer, device in made.devices.items()} == SIZES
    assert len(made.training.engine.dataset.y_test) == 7


def test_numbers_of_sites_are_names_too():
    made = world({**table({104.0: 3, 9.0: 4, 30.0: 5, 7.0: 6}), "topology": labelled([30, 104, 7, 9])})
    assert sizes(made) == {"104": 3, "9": 4, "30": 5, "7": 6}


def test_devices_find_their_sites_among_the_latencies():
    pings = pd.DataFrame(np.ones((4, 4)), sorted(SITES), sorted(SITES))
    made = world({"peers.table": {"name": SITES, "speed": [1, 2, 3, 4]}, "network.latency": pings})
    assert [row["region"] for row in made.run().peers] == SITES


def test_the_manifest_gives_an_auditor_the_same_partition():
    given = {**table(), "topology": labelled(SITES), "protocol.name": "verified"}
    made = world(given)
    declared = Learning(partition=made.manifest["configuration"]["learning"]["partition"]).partition
    section = load_given(SMALL, given, None, ()).scenario.learning.model_copy(update={"partition": declared})
    assert list(map(len, load_data(section, 4, Rng(1))[1])) == list(SIZES.values())


def test_names_that_do_not_match_go_in_order_with_a_notice():
    made = world({**data(pair), "topology": nx.complete_graph("abcd")})
    assert sizes(made) == dict(zip("abcd", SIZES.values()))
    assert any("'zurich' is at 'a'" in notice for notice in made.notices)


def test_an_order_that_the_user_gives_counts_and_is_checked():
    def ordered(order):
        return world({**data(pair), "learning.partition": {"name": "users", "params": {"order": order}}})

    assert list(sizes(ordered([1, 2, 3, 0])).items()) == [(site, SIZES[site]) for site in (*SITES[1:], SITES[0])]
    with pytest.raises(UserError, match="order"):
        ordered([1, 1, 2, 3])


@pytest.mark.parametrize(("first", "is_told"), [(0, False), (1, True)])
def test_a_number_that_is_the_name_of_another_peer_gets_a_notice(first, is_told):
    graph = nx.complete_graph(range(first, first + 4))
    made = world({"topology": graph, "adversaries": [{"name": "sign_flip", "peers": [1]}]})
    assert any("peer 1 is '2'" in notice for notice in made.notices) == is_told


def test_index_lists_by_name_go_in_natural_order(tmp_path):
    (tmp_path / "lists.json").write_text('{"c1": [0], "c10": [1, 2, 3, 4], "c2": [5, 6], "c3": [7, 8, 9]}')
    made = world({"learning.dataset": "synthetic", "learning.partition": tmp_path / "lists.json"})
    assert list(map(len, made.training.partition)) == [1, 2, 3, 4]
    assert any("'c10'" in notice for notice in made.notices)


@pytest.mark.parametrize("make", [pair, frame])
def test_records_for_validation_are_no_peers(make):
    made = world({"learning.dataset": {"Train": make(8), "val": make(5), "test": make(3)}})
    dataset = made.training.engine.dataset
    assert (dataset.n_train, len(dataset.y_test), dataset.users) == (8, 3, None)
    with pytest.raises(UserError, match="only the splits"):
        world({"learning.dataset": {"test": make(8)}})
