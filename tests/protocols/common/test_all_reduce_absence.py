"""All-reduce keeps training every weight, and keeps one model, while peers are absent."""

import numpy as np
import pytest

from tests.support.nodes import N, codes, run

MOMENTUM = {"learning.optimiser": {"name": "momentum", "learning_rate": 0.1}, "protocol.steps": 14}
RING = {"topology": "ring", "network.routing": "overlay"}
SPARSE = {"learning.compression": {"name": "top_k", "params": {"keep": 2}}}


def crash(*peers, **params):
    return {"faults": [{"name": "crash", "peers": list(peers), "start_step": 2, "params": params}]}


@pytest.mark.parametrize("gone", [(3,), (0, N - 1), (2, 3, 4)])
@pytest.mark.parametrize("more", [{}, {"protocol.rule": "median"}, {"network.fidelity": "kernel"}])
def test_substitutes_train_the_partitions_of_crashed_peers_as_a_server_would(gone, more):
    ours, servers = (run(name, MOMENTUM, more, crash(*gone)) for name in ("all_reduce", "parameter_server"))
    assert ours.params == pytest.approx(servers.params, abs=1e-5)
    assert ours.summary["distinct_models"] == 1


def test_substitutes_work_on_a_ring():
    ours, servers = run("all_reduce", MOMENTUM, RING, crash(3)), run("parameter_server", MOMENTUM, crash(3))
    assert ours.params == pytest.approx(servers.params, abs=1e-5)


@pytest.mark.parametrize("more", [{}, SPARSE, {"peers.speed_spread": 1.0, "learning.nominal_parameters": 10**6}])
@pytest.mark.parametrize(
    "absence",
    [
        crash(3, return_after_s=600),
        crash(0, 5, return_after_s=400),
        {"peers.table": {"peer": [3], "offline": ["0.5-400"]}},
        {"network.schedule": [{"at_s": 0.5, "for_s": 400, "split": [[0, 1, 2]]}]},
    ],
)
def test_a_peer_that_returns_ends_with_the_common_model(absence, more):
    result = run("all_reduce", MOMENTUM, {"protocol.steps": 40}, more, absence)
    assert result.summary["updates_late"] > 0
    assert result.steps[-1]["distinct_models"] == 1
    assert "models_differ" not in codes(result)


def test_the_download_of_the_common_state_costs_its_bytes():
    """Weights and momentum of a million parameters are 8 MB."""
    large = MOMENTUM | {"protocol.steps": 40, "learning.nominal_parameters": 10**6}
    result = run("all_reduce", large, {"peers.table": {"peer": [3], "offline": ["0.5-400"]}})
    assert result.summary["distinct_models"] == 2
    calm = run("all_reduce", large)
    a_step = calm.peers[3]["received_gradient_bytes"] / 40
    steps = result.peers[3]["updates_used"]
    assert result.peers[3]["received_gradient_bytes"] >= steps * a_step + 8e6


@pytest.mark.parametrize("download", ["aggregate", "weights"])
def test_a_server_skips_a_step_without_updates_and_its_momentum_rests(download):
    """Each client drops out of the last step, so the weights are those of a run that is one step shorter."""
    job = MOMENTUM | {"protocol.download": download}
    lost = {"faults": [{"name": "dropout", "count": N, "start_step": 13}]}
    result = run("parameter_server", job, lost)
    assert np.array_equal(result.params, run("parameter_server", job, {"protocol.steps": 13}).params)
    assert (result.summary["skipped_steps"], result.summary["applied_updates"]) == (1, 13)
