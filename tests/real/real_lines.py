"""Hosts in network namespaces, each behind an access line with a delay, a rate and a queue of 100 ms.

A packet leaves its host by a bridge of its own, is slowed down there, passes an emulated wire (delay, losses) and
reaches the common bridge. It needs root; everything lives in namespaces of its own and is removed at the end.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

TOOLS = {"ip": "iproute2", "tc": "iproute2", "vde_switch": "vde2", "wirefilter": "vde2", "ping": "iputils-ping"}
CORE = "simdfl-core"
LONGEST_S = 900
PAYLOAD_SHARE = 1448 / 1514
"""What of a line's rate is left for the payload of full packets."""


def why_not(tools: dict[str, str] = TOOLS) -> str:
    """Return what is missing for real lines, or nothing."""
    if os.geteuid():
        return "real lines need root: sudo make real"
    missing = {package for tool, package in tools.items() if shutil.which(tool) is None}
    return f"apt-get install {' '.join(sorted(missing))}" if missing else ""


def shell(command: str) -> str:
    done = subprocess.run(command, shell=True, capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(f"{command}: {done.stderr}")
    return done.stdout


def name_of(host: int) -> str:
    return f"simdfl-{host}"


def address_of(host: int) -> str:
    return f"10.77.0.{host + 1}"


@contextmanager
def lines(hosts: int, delay_ms: float, up_mbps: float, down_mbps: float, loss: float = 0.0) -> Iterator[None]:
    """Keep `hosts` up for a while; the last one's line has no limit. `loss` is that of a way over two lines."""
    remove()
    programs: list[subprocess.Popen[bytes]] = []
    with tempfile.TemporaryDirectory() as folder:
        try:
            shell(f"ip netns add {CORE}")
            shell(f"ip netns exec {CORE} sh -c 'ip link add hub type bridge; ip link set hub up'")
            for host in range(hosts):
                programs += connect(host, folder, delay_ms, loss)
            time.sleep(1.0)
            for host in range(hosts - 1):
                for device, mbps in ((f"a{host}", up_mbps), (f"p{host}", down_mbps)):
                    queue = max(30_000, int(mbps * 1e6 / 8 * 0.1))
                    limit = f"tbf rate {mbps}mbit burst 3100 limit {queue}"
                    shell(f"ip netns exec {CORE} tc qdisc add dev {device} root {limit}")
            round_trip_ms(0, hosts - 1)  # addresses are asked for once
            yield
        finally:
            remove()
            for program in programs:
                program.communicate(timeout=10)


def connect(host: int, folder: str, delay_ms: float, loss: float) -> list[subprocess.Popen[bytes]]:
    """Return the programs between a host and the others: host - p - own bridge - a ~ wire ~ w - common bridge."""
    name, own = name_of(host), f"b{host}"
    shell(f"ip netns add {name}; ip link add p{host} netns {CORE} type veth peer name eth0 netns {name}")
    shell(
        f"ip netns exec {name} sh -c 'ip addr add {address_of(host)}/24 dev eth0; ip link set eth0 up; "
        f"ip link set lo up; ip link set eth0 gso_max_segs 1'"
    )
    devices = " ".join((own, f"p{host}", f"a{host}", f"w{host}"))
    shell(
        f"ip netns exec {CORE} sh -c 'ip link add {own} type bridge; ip tuntap add a{host} mode tap; "
        f"ip tuntap add w{host} mode tap; ip link set p{host} master {own}; ip link set a{host} master {own}; "
        f"ip link set w{host} master hub; for device in {devices}; do ip link set $device up; done'"
    )
    switch = run_in_core(f"vde_switch --hub --tap a{host} --sock {folder}/{host}")
    time.sleep(0.2)
    lost = f"-l {100 * (1 - (1 - loss) ** 0.5):.4f}"
    return [switch, run_in_core(f"wirefilter -v {folder}/{host}:tap://w{host} -d {delay_ms} {lost}")]


def run_in_core(command: str) -> subprocess.Popen[bytes]:
    """Start a program that ends with its input, at the latest after LONGEST_S."""
    program = ["ip", "netns", "exec", CORE, "timeout", str(LONGEST_S), *command.split()]
    nowhere = subprocess.DEVNULL
    return subprocess.Popen(program, stdin=subprocess.PIPE, stdout=nowhere, stderr=nowhere)


def remove() -> None:
    """End the processes in our namespaces, by their ids, and remove the namespaces."""
    ours = [line.split()[0] for line in shell("ip netns list").splitlines() if line.startswith("simdfl-")]
    for sign in (signal.SIGTERM, signal.SIGKILL):
        processes = [int(process) for name in ours for process in shell(f"ip netns pids {name}").split()]
        for process in processes:
            try:
                os.kill(process, sign)
            except ProcessLookupError:
                continue
        time.sleep(0.3 if processes else 0.0)
    for name in ours:
        shell(f"ip netns del {name}")


def round_trip_ms(host: int, other: int) -> float:
    """Return the shortest of some round trips."""
    answer = shell(f"ip netns exec {name_of(host)} ping -q -i 0.1 -c 8 {address_of(other)}")
    return float(re.search(r"= ([\d.]+)/", answer)[1])


@contextmanager
def real_time() -> Iterator[None]:
    """Give this process and its children real-time priority, so that other work disturbs them little."""
    before = os.sched_getscheduler(0), os.sched_getparam(0)
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(10))
    try:
        yield
    finally:
        os.sched_setscheduler(0, *before)


def run_hosts(job: dict, opening_s: float = 3.0) -> list[float]:
    """Run real_peer.py on each host; return when the last peer began, and when it ended each step."""
    n, has_server = job["n_peers"], job["traffic"] == "parameter_server"
    hosts, start_s, processes = range(n + has_server), time.monotonic() + opening_s, []
    for me in hosts:
        others = [host for host in hosts if host != me and (not has_server or n in (me, host))]
        own = job | {"me": me, "others": {other: address_of(other) for other in others}, "start_s": start_s}
        program = [sys.executable, str(Path(__file__).with_name("real_peer.py")), json.dumps(own)]
        command = ["ip", "netns", "exec", name_of(me), *program]
        processes.append(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
    answers = [process.communicate(timeout=LONGEST_S)[0] for process in processes]
    assert not any(process.returncode for process in processes)
    return [max(ends) for ends in zip(*map(json.loads, answers[:n]), strict=True)]
