"""One peer, or the server, as a process: all_reduce, parameter_server or an exchange among all, over real TCP.

Run with one argument, a JSON object; writes the moments at which its steps ended. Every pair of hosts has
`connections` streams, each with a writer and a reader; a message is 24 bytes of header, as in simdfl, and zeros.
"""

from __future__ import annotations

import json
import queue
import socket
import struct
import sys
import threading
import time
from collections import Counter

HEADER = struct.Struct("!QQII")
PORT, PATIENCE_S = 7700, 60
GRADIENT, PART, VALUE, MODEL, DONE = range(5)
CONTROL = {"tcp": b"bbr", "tcp_cubic": b"cubic"}
ZEROS = memoryview(bytes(1 << 22))


class Peer:
    def __init__(self, job):
        self.job, self.me, self.n = job, job["me"], job["n_peers"]
        self.arrived, self.changed = Counter(), threading.Condition()
        self.queues, self.streams = [], job.get("connections", 1)

    def connect(self, addresses):
        """Dial those before us, wait for those behind; `addresses` has all that we talk to, by number."""
        listener = self.prepare(socket.socket())
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("0.0.0.0", PORT))
        listener.listen(64)
        for other in sorted(addresses) * self.streams:
            if other < self.me:
                line = self.dial(addresses[other])
                line.sendall(struct.pack("!I", self.me))
                self.add(other, line)
        while len(self.queues) < len(addresses) * self.streams:
            line, _ = listener.accept()
            self.add(struct.unpack("!I", line.recv(4, socket.MSG_WAITALL))[0], line)

    def prepare(self, line):
        """Choose what controls congestion before there is a connection: BBR leaves its pacing behind."""
        line.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, CONTROL[self.job["transport"]])
        return line

    def dial(self, address):
        for _ in range(200):
            line = self.prepare(socket.socket())
            try:
                line.connect((address, PORT))
                return line
            except OSError:
                line.close()
                time.sleep(0.05)
        raise SystemExit(f"{address} does not answer")

    def add(self, other, line):
        line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.queues.append((other, jobs := queue.SimpleQueue()))
        threading.Thread(target=self.write, args=(line, jobs), daemon=True).start()
        threading.Thread(target=self.read, args=(line,), daemon=True).start()

    def write(self, line, jobs):
        while True:
            topic, step, size = jobs.get()
            line.sendall(HEADER.pack(topic, step, self.me, size) + ZEROS[:size])
            for left in range(size - len(ZEROS), 0, -len(ZEROS)):
                line.sendall(ZEROS[:left])

    def read(self, line):
        scratch = bytearray(1 << 16)
        while len(head := line.recv(HEADER.size, socket.MSG_WAITALL)) == HEADER.size:
            topic, step, _, left = HEADER.unpack(head)
            while left:
                left -= line.recv_into(scratch, min(left, len(scratch)))
            with self.changed:
                self.arrived[topic, step] += 1
                self.changed.notify_all()

    def send(self, topic, step, size):
        """Send one message to each other host, all at once; begin with the next one in the round."""
        for _, jobs in sorted(self.queues, key=lambda stream: (stream[0] - self.me) % (self.n + 1)):
            jobs.put((topic, step, size // self.streams))

    def wait(self, topic, step, count):
        count *= self.streams
        with self.changed:
            if not self.changed.wait_for(lambda: self.arrived[topic, step] >= count, PATIENCE_S):
                raise SystemExit(f"peer {self.me}: only {self.arrived[topic, step]} of {count} messages came")

    def serve(self, step, size):
        self.wait(GRADIENT, step, self.n)
        self.send(MODEL, step, size)

    def step(self, step, size):
        time.sleep(self.job["compute_s"])
        if self.job["traffic"] == "parameter_server":
            self.send(GRADIENT, step, size)
            self.wait(MODEL, step, 1)
            return
        if self.job["traffic"] == "exchange":
            self.send(GRADIENT, step, size if self.me < self.job["senders"] else 0)
            self.wait(GRADIENT, step, self.n - 1)
            return
        part = -(-size // self.n)
        for topic in (PART, VALUE):
            self.send(topic, step, part)
            self.wait(topic, step, self.n - 1)


def main(job):
    peer = Peer(job)
    peer.connect({int(other): address for other, address in job["others"].items()})
    time.sleep(max(0.0, job["start_s"] - time.monotonic()))
    ends_s = [time.monotonic()]
    for step in range(job["steps"]):
        (peer.serve if peer.me == peer.n else peer.step)(step, 4 * job["parameters"])
        ends_s.append(time.monotonic())
    peer.send(DONE, 0, 0)
    peer.wait(DONE, 0, len(job["others"]))
    time.sleep(1.0)  # what is still on its way arrives
    print(json.dumps(ends_s))


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
