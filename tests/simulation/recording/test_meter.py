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
    assert [meter.costs_of(step)["gas"] for step in (0, 1)] == [50_000, 80_000]


def test_no_gas_is_spent_before_the_first_block_or_without_a_chain():
    for chain in (None, SimpleNamespace(blocks=[])):
        meter, _, _ = make_meter(2, chain)
        meter.read(0)
        assert meter.costs_of(0) == {"sent_bytes": 0, "busy_s": 0, "gas": 0}


def test_bytes_and_work_are_means_over_the_honest_peers():
    for n_peers in (1, 4):
        meter, peers, transport = make_meter(n_peers)
        transport.metered_bytes = 1001
        peers[0].on_charge(2.0)
        peers[-1].on_charge(5.0)
        meter.read(0)
        assert meter.costs_of(0) == {"sent_bytes": 1001 / n_peers, "busy_s": 7 / n_peers, "gas": 0}
