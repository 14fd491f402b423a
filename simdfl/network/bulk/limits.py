"""What has limited one transfer that has arrived."""

from typing import NamedTuple

from simdfl.network.bulk.rows import State

NEAR_CAP = 0.9
"""A transfer whose mean rate is at least this share of TCP's was limited by TCP, and any other by a link."""


class Limits(NamedTuple):
    """When a transfer was sent, and its time's shares by a link's number, or by the name of another cause."""

    asked_ns: int
    shares: dict[int | str, float]

    def after_host(self, handled_ns: int, now_ns: int) -> Limits:
        """Return the limits of a transfer that has just arrived, with the time before it left its host."""
        host = handled_ns / max(1, handled_ns + now_ns - self.asked_ns)
        shares = {limit: share * (1 - host) for limit, share in self.shares.items()}
        return Limits(self.asked_ns - handled_ns, shares | {"host": host})


def limits_of(state: State, row: int, now_ns: int, n_links: int) -> Limits:
    """Return the limits of a transfer; of its links, the one is named that has limited flows for longest."""
    transfer = state.transfers[row]
    flow = state.flows[transfer.flow]
    path = [state.crossings[crossing].link for crossing in range(flow.first, flow.end)]
    limit: int | str = "socket_buffer" if flow.cap_cause == n_links else "loss"
    if path and transfer.rate < NEAR_CAP * flow.cap:
        limit = max(path, key=lambda link: state.links[link].limiting_ns)
    whole_ns = max(1, now_ns - transfer.asked_ns)
    flowed_ns = min(transfer.ends_ns, transfer.began_ns + transfer.size_bytes / transfer.rate)
    repair_ns = (transfer.ends_ns - flowed_ns) * transfer.has_losses
    shares: dict[int | str, float] = {
        "loss": repair_ns / whole_ns,
        "latency": (now_ns - flowed_ns - repair_ns) / whole_ns,
    }
    shares[limit] = shares.get(limit, 0.0) + (flowed_ns - transfer.asked_ns) / whole_ns
    return Limits(transfer.asked_ns, shares)
