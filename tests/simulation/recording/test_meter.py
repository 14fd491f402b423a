"""The running totals of a run's costs, against plain sums."""

from types import SimpleNamespace

from simdfl.simulation.recording.meter import Meter


def make_meter(n_peers, chain=None):
    peers = [SimpleNamespace(index=index) for index in range(n_peers)]
    transport = SimpleNamespace(meter=lambda indices: None, metered_bytes=0)
    return Meter(peers, transport, chain), peers, transport


def test_the_gas_of_background_demand_is_no_cost_of_the_job():
    chain = SimpleNamespace(blocks=[])
    meter, _, _ = make_meter(2, chain)
    for step, (own, outside) in enumerate([(50_000, 21_000), (30_000, 900_000)]):
        chain.blocks.append(SimpleNamespace(gas_used=own + outside, outside_gas=outside))
        meter.read(step)
    assert [row["gas"] for row in meter.costs().values()] == [50_000, 80_000]
