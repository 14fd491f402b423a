"""The check of a user's protocol."""

from collections.abc import Mapping
from typing import Any

import networkx as nx

from simdfl.errors import UserError
from simdfl.notices import TIMED_OUT, as_notice
from simdfl.scenario.from_python import load_given
from simdfl.simulation import RunResult, build
from simdfl.testing.tools import insist

N_PEERS, STEPS, CRASH_STEP = 6, 8, 3


def check_protocol(protocol: Any, changes: Mapping[str, Any] | None = None, /, **params: Any) -> None:
    """Check a protocol in four small runs: 6 peers train a linear model for 8 steps on a directed graph.

    Without faults every peer must finish all steps, no wait may end at the default timeout, and the test loss
    must fall. A second run must have the same trace. If one peer crashes, the others must finish. If one flips
    the sign of its gradient, the training may diverge, but nothing may raise. Robustness is not checked.

    Parameters
    ----------
    protocol : subclass of Node, or str
        The class, a shipped protocol's name, or ``"module:Name"``.
    changes : mapping, optional
        Of the scenario, by key path, for a protocol that needs another topology or more peers.
    **params
        Its parameters.

    Raises
    ------
    AssertionError
        With the first broken promise.
    """
    arcs = [(peer, (peer + hop) % N_PEERS) for peer in range(N_PEERS) for hop in (1, 2)]
    scenario = {
        "protocol": {"name": protocol, "params": params, "steps": STEPS},
        "topology": nx.DiGraph([*arcs, (0, 3)]),
        "learning": {"model": "logistic", "evaluate_every": 1},
    }

    def run(when: str, **more: Any) -> RunResult:
        try:
            return build(load_given(scenario, {**(changes or {}), **more}, None, ()).scenario).run()
        except UserError as error:
            raise AssertionError(f"the protocol fails {when}: {error}") from error

    calm = run("without faults")
    insist(calm.completed, f"without faults the run is {calm.outcome}")
    for notice in map(as_notice, calm.summary["notices"]):
        insist(notice.code != TIMED_OUT, f"without faults, {notice} Wait only for what is sent.")
    first, last = calm.steps[0]["loss"], calm.steps[-1]["loss"]
    insist(last < first, f"the protocol does not learn: the test loss goes from {first:.4g} to {last:.4g}")
    insist(
        run("in a second run").trace_digest == calm.trace_digest,
        "two runs with one seed differ; draw from self.rng or self.shared_rng(), and keep no state in the class",
    )
    crashed = run("if a peer crashes", faults=[{"name": "crash", "peers": [1], "start_step": CRASH_STEP}])
    insist(crashed.completed, f"if a peer crashes the run is {crashed.outcome}; give every wait a timeout")
    run("under an attack", adversaries=[{"name": "sign_flip", "peers": [1]}])
