"""Which records each peer trains on."""

from __future__ import annotations

import json
from dataclasses import replace

import numpy as np
import pytest

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.inputs.named_files import look_for
from simdfl.learning.partitioning.partitioners import make_partition
from simdfl.notices import collecting
from simdfl.rng import Rng

Y = (np.arange(600) % 10).astype(np.int32)
DATA = Dataset("ten", np.zeros((600, 1), np.float32), Y, np.zeros((1, 1), np.float32), Y[:1], 10)


def split(name, n=6, data=DATA, seed=1, **params):
    with collecting() as said:
        return make_partition(name, params, data, n, Rng(seed).stream("shards")), list(said)


def classes(shards):
    return [len(set(Y[shard])) for shard in shards]


@pytest.mark.parametrize("name", ["iid", "dirichlet", "classes", "gamma_similarity"])
def test_every_record_has_one_peer_which_the_seed_decides(name):
    shards, said = split(name)
    assert sorted(np.concatenate(shards)) == list(range(600))
    assert not said
    assert all(map(np.array_equal, shards, split(name)[0]))
    assert not all(map(np.array_equal, shards, split(name, seed=2)[0]))


def test_a_small_alpha_is_skewed_and_a_large_one_even():
    assert max(classes(split("dirichlet", alpha=0.01)[0])) <= 4
    assert classes(split("dirichlet", alpha=100)[0]) == [10] * 6


@pytest.mark.parametrize("n", [40, 700])
def test_peers_that_draw_nothing_are_refused_or_get_one_record_on_request(n):
    with pytest.raises(UserError, match="no draw gives each"):
        split("dirichlet", n, alpha=0.001)
    shards, _ = split("dirichlet", n, alpha=0.001, min_samples=0)
    assert min(map(len, shards)) == 1
    assert sum(map(len, shards)) == max(600, n)
    assert len(np.unique(np.concatenate(shards))) == 600


@pytest.mark.parametrize("per_peer", [1, 2, 3])
def test_each_peer_has_exactly_its_number_of_classes(per_peer):
    shards, _ = split("classes", 10, per_peer=per_peer)
    assert classes(shards) == [per_peer] * 10
    assert {len(shard) for shard in shards} == {60}


def test_classes_that_nobody_has_are_noticed():
    assert "360 of the 600" in split("classes", 4, per_peer=1)[1][0]


@pytest.mark.parametrize("gamma", [0.0, 0.3, 1.0])
def test_gamma_is_the_fraction_that_is_split_evenly(gamma):
    shards, _ = split("gamma_similarity", 10, gamma=gamma)
    own_class = np.mean([np.mean(Y[shard] == peer) for peer, shard in enumerate(shards)])
    assert own_class == pytest.approx(1 - 0.9 * gamma, abs=0.1)


def test_user_i_is_peer_i_and_more_users_stay_whole():
    data = replace(DATA, users=np.arange(600) // 50)
    assert [shard[0] for shard in split("users", 12, data)[0]] == list(range(0, 600, 50))
    shards, said = split("users", 5, data)
    assert sorted(map(len, shards)) == [100, 100, 100, 150, 150]
    assert all(set(np.bincount(data.users[shard])) <= {0, 50} for shard in shards)
    assert "12 users" in said[0]
    with pytest.raises(UserError, match=r"set peers\.count to 12"):
        split("users", 13, data)


def test_index_lists_may_be_a_file_with_peers_as_keys(tmp_path):
    (tmp_path / "p.json").write_text(json.dumps({str(peer): [peer] for peer in sorted(range(12), key=str)}))
    shards, _ = split("indices", 12, file=look_for("p.json", [tmp_path]))
    assert [shard.tolist() for shard in shards] == [[peer] for peer in range(12)]


def test_index_lists_count_the_rows_of_the_source():
    data = replace(DATA, trained_rows=np.arange(602) % 301 != 1)  # rows 1 and 302 are held out
    shards, said = split("indices", 2, data, lists=[[0, 1, 2], [601]])
    assert [shard.tolist() for shard in shards] == [[0, 1], [599]]
    assert "1 of the listed rows" in said[0]


@pytest.mark.parametrize(
    "function",
    [
        lambda labels, n_peers, rng: [np.flatnonzero(labels % n_peers == peer) for peer in range(n_peers)],
        lambda y, n: {peer: set(np.flatnonzero(y % n == peer).tolist()) for peer in range(n)},
        lambda dataset, n, *, step=1: [np.flatnonzero(dataset.y_train % n == peer) for peer in range(n)],
    ],
)
def test_a_function_gets_what_it_asks_for(function):
    assert [set(Y[shard]) for shard in split(function, 5)[0]] == [{peer, peer + 5} for peer in range(5)]


@pytest.mark.parametrize(
    ("name", "params", "sentence"),
    [
        ("dirichlet", {"alpha": 0}, "alpha: must be above 0"),
        ("classes", {"per_peer": 11}, "1 to the 10 classes"),
        ("gamma_similarity", {"gamma": 1.5}, "from 0 to 1"),
        ("users", {}, "has no users"),
        ("indices", {}, "one of lists and file"),
        ("indices", {"lists": [[0]]}, "1 lists for 2 peers"),
        ("indices", {"lists": [[0], []]}, "peer 1 has no training sample"),
        ("indices", {"lists": [[0], [600]]}, "0 to 599"),
        ("indices", {"lists": [[0], [-1]]}, "0 to 599"),
        ("indices", {"lists": [[0], [0.5]]}, "list of integers"),
        (lambda labels: [labels == 0, labels == 1], {}, "list of integers"),
        (lambda labels: None, {}, "got a NoneType"),
    ],
)
def test_a_wrong_partition_is_one_sentence(name, params, sentence):
    with pytest.raises(UserError, match=sentence):
        split(name, 2, **params)
