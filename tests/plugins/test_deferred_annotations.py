"""A user's code may annotate with names that only a type checker imports, as Python defers annotations."""

import pickle
import threading
import xml
from dataclasses import dataclass
from typing import TYPE_CHECKING

import networkx as nx
import numpy as np
import pytest

import simdfl
from adversaries import Byzantine
from contracts_model.abi import parameter_types
from simdfl.plugins.references import _pickled

if TYPE_CHECKING:
    from numpy.random import Generator
    from numpy.typing import NDArray

    from contracts_model.runtime import Context
    from simdfl.peers.behaviour import Turn


class Silent(Byzantine):
    def craft(self, turn: Turn) -> NDArray:
        return 0 * turn.own_gradient()


def middle(rows: NDArray, power: int = 1) -> NDArray:
    return np.median(rows, axis=0) ** power


def circle(n: int, rng: Generator) -> nx.Graph:
    return nx.cycle_graph(n)


@pytest.mark.extended
def test_an_attack_an_aggregator_and_a_graph_run():
    protocol = {"name": "all_reduce", "steps": 2, "rule": middle}
    attack = {"name": Silent, "count": 1, "start_step": 0}
    graph = {"topology": circle, "network.routing": "overlay"}
    run = simdfl.simulate({"peers.count": 5, "protocol": protocol, "adversaries": [attack]} | graph)
    assert (run.outcome, len(run.steps)) == ("completed", 2)


def test_a_contract_has_its_interface():
    def vote(self, ctx: Context, round: int, reason: bytes) -> None: ...

    assert parameter_types(vote) == ("uint256", "bytes")


def test_code_is_sent_to_workers_without_the_globals_of_its_module(monkeypatch):
    monkeypatch.setitem(globals(), "UNRELATED", threading.Lock())

    @dataclass
    class Weighted:
        weights: NDArray | None = None

        def read(self, node: xml.never_imported.Node) -> int:
            return 3

    assert pickle.loads(_pickled(Weighted))().read(None) == 3
