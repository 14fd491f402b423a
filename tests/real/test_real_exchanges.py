"""Long flows and exchanges of large messages over real TCP, each predicted before it is measured: seven minutes.

Each test prints its row of benchmarks/data/measured_tcp_exchanges.csv.
"""

import subprocess
from contextlib import contextmanager
from dataclasses import astuple, replace
from itertools import pairwise
from pathlib import Path
from statistics import median

import pytest
from real_lines import CORE, LONGEST_S, address_of, name_of, real_time, remove, run_hosts, shell, why_not

from benchmarks.measured_flows import COMPUTE_S, ROUNDS, Exchange, simulate_rounds

LACK = why_not({"ip": "iproute2", "cc": "gcc"})
pytestmark = [pytest.mark.real, pytest.mark.skipif(bool(LACK), reason=LACK)]
EXCHANGES = [
    Exchange("tcp", 2, 1, 60, 300, 500),
    Exchange("tcp_cubic", 2, 1, 60, 150, 500),
    Exchange("tcp", 2, 1, 40, 150, 200, loss=0.03),
    Exchange("tcp_cubic", 2, 1, 2, 60, 100, loss=0.005),
    Exchange("tcp", 2, 1, 150, 400, 500, socket_buffer_mb=16),
    Exchange("tcp", 2, 1, 250, 750, 500, socket_buffer_mb=32),
    Exchange("tcp", 2, 1, 150, 400, 500, connections=4),
    Exchange("tcp_cubic", 2, 1, 10, 60, 100, loss=0.01, connections=8),
    Exchange("tcp", 4, 4, 20, 200, 100),
    Exchange("tcp", 4, 4, 20, 200, 100, loss=0.01),
    Exchange("tcp", 4, 4, 20, 200, 1000, socket_buffer_mb=1),
    Exchange("tcp", 4, 4, 20, 200, 1000, loss=0.01),
]


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    built = tmp_path_factory.mktemp("star") / "star"
    subprocess.run(["cc", "-O2", "-o", built, Path(__file__).with_name("star.c")], check=True)
    return built


@contextmanager
def star(program, exchange):
    """Keep the hosts of an exchange up, each in a namespace with its socket buffers."""
    remove()
    shell(f"ip netns add {CORE}")
    values = exchange.n_peers, exchange.round_trip_ms / 2, exchange.mbps, exchange.loss, LONGEST_S
    most = exchange.socket_buffer_mb << 20
    buffers = f"net.ipv4.tcp_wmem='4096 16384 {most}' net.ipv4.tcp_rmem='4096 131072 {8 * most}'"
    with subprocess.Popen(
        ["ip", "netns", "exec", CORE, program, *map(str, values)], stdout=subprocess.PIPE
    ) as links:
        try:
            links.stdout.read()
            for host in range(exchange.n_peers):
                name = name_of(host)
                shell(f"ip netns add {name} && ip -n {CORE} link set t{host} netns {name}")
                shell(f"ip -n {name} addr add {address_of(host)}/24 dev t{host}")
                shell(
                    f"ip -n {name} link set t{host} txqueuelen 20000 up && ip netns exec {name} sysctl {buffers}"
                )
            yield
        finally:
            remove()


@pytest.mark.parametrize("exchange", EXCHANGES, ids=str)
def test_real_rounds_take_as_long_as_predicted(program, exchange):
    predicted_s = simulate_rounds(exchange)
    job = {
        "traffic": "exchange",
        "parameters": exchange.megabytes * 250_000,
        "compute_s": COMPUTE_S,
        "steps": ROUNDS,
    }
    job |= {key: getattr(exchange, key) for key in ("transport", "n_peers", "senders", "connections")}
    with real_time(), star(program, exchange):
        rounds_s = [round(end_s - begin_s, 3) for begin_s, end_s in pairwise(run_hosts(job, opening_s=6.0)[1:])]
    row = ",".join(map(str, astuple(replace(exchange, median_s=median(rounds_s)))))
    print(f"\n{row}  predicted {predicted_s:.2f} s, measured {rounds_s}")
    assert predicted_s == pytest.approx(median(rounds_s), rel=exchange.tolerance)
