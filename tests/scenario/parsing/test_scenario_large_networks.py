"""Graphs and latencies beyond a limit are refused before their files are read, and those at the limit are not."""

import gzip
import io

import networkx as nx
import numpy as np
import pandas as pd
import pytest
from scipy.io import mmwrite

from simdfl.errors import UserError
from simdfl.scenario import load


class Read(Exception):
    """The file has passed, and would now be read."""


@pytest.fixture
def offer(tmp_path, monkeypatch):
    def read(path):
        raise Read

    def offer(key, content):
        (tmp_path / "net.txt").write_bytes(content.encode() if isinstance(content, str) else content)
        load("quick", [f"{key}={tmp_path / 'net.txt'}"])

    monkeypatch.setattr("simdfl.inputs.named_files._identify", read)
    monkeypatch.setattr("topologies.sizes.MOST_LINKS", 40 * 39 // 2)
    monkeypatch.setattr("topologies.screening.PIECE_BYTES", 1000)
    monkeypatch.setattr("topologies.screening.WIDE", 50)
    monkeypatch.setattr("simdfl.network.latency_tables.MOST_SITES", 40)
    monkeypatch.setattr("simdfl.network.latency_tables.HEAD_BYTES", 1000)
    monkeypatch.setattr("simdfl.network.latency_tables.WIDEST_PAIRS", 10)
    return offer


def saved(write, n, **options):
    write(file := io.BytesIO(), 1 - np.eye(n), **options)
    return file.getvalue()


def pairs(n):
    return nx.to_pandas_edgelist(nx.complete_graph(n)).assign(rtt_ms=5)


TABLES = {
    "npy": lambda n: saved(np.save, n),
    "matrix": lambda n: saved(np.savetxt, n, fmt="%.1f"),
    "labelled": lambda n: pd.DataFrame(np.ones((n, n))).to_csv(),
    "pairs": lambda n: pairs(n).to_csv(index=False).strip(),
    "gzip": lambda n: gzip.compress(pairs(n).to_csv(index=False).strip().encode()),
    "parquet": lambda n: pairs(n).to_parquet(),
}
GRAPHS = TABLES | {
    "graphml": lambda n: "\n".join(nx.generate_graphml(nx.complete_graph(n))).encode("utf-16"),
    "matrix market": lambda n: saved(mmwrite, n, symmetry="general"),
}


@pytest.mark.parametrize("form", GRAPHS)
def test_links(form, offer):
    with pytest.raises(Read):
        offer("topology", GRAPHS[form](40))
    with pytest.raises(UserError, match="the limit is 780"):
        offer("topology", GRAPHS[form](44))


@pytest.mark.parametrize("form", TABLES)
def test_sites(form, offer):
    with pytest.raises(Read):
        offer("network.latency", TABLES[form](40))
    with pytest.raises(UserError, match="41 sites"):
        offer("network.latency", TABLES[form](41))


def test_bytes(offer, tmp_path):
    with (tmp_path / "net.gml").open("wb") as file:
        file.truncate(201_000_000)
    with pytest.raises(UserError, match="limit is 200"):
        load("quick", ["topology=from_file", f"topology.params.path={file.name}"])


def test_too_many_devices_are_refused_by_the_first_rows(tmp_path, monkeypatch):
    def among(peers):
        (tmp_path / "d.csv").write_text("peer,speed\n" + "".join(f"{row % peers},2\n" for row in range(900)))
        return load("quick", ["peers.count=null", f"peers.table={tmp_path / 'd.csv'}"]).scenario.peers.count

    monkeypatch.setattr("simdfl.scenario.resolve.peer_count.MOST", 20)
    assert among(20) == 20
    with pytest.raises(UserError, match="at least"):
        among(900)
