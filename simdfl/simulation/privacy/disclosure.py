"""Which share of their private samples the peers have disclosed to validators and voters."""

from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World

SHARES = ("disclosed_share", "disclosed_to_byzantine_share")


def add_disclosure(world: World, rows: list[Row]) -> Row:
    """Add the shares of distinct samples to the peers' rows, and return those of all honest peers' samples.

    They are None unless the data are private and the protocol sends samples as evidence.
    """
    shards, honest = world.training.shards, world.observer.honest
    if shards is None or world.job is None:
        for row in rows:
            row.update(dict.fromkeys(SHARES))
        return dict.fromkeys(SHARES)
    totals = dict.fromkeys(SHARES, 0)
    for peer, row in zip(world.peers, rows, strict=True):
        disclosed = peer.counters.disclosed
        for name, readers in zip(SHARES, (set(disclosed), disclosed.keys() - honest)):
            count = len({place for reader in readers for place in disclosed[reader]})
            row[name] = count / len(shards.indices[peer.index])
            totals[name] += count * (peer.index in honest)
    owned = sum(len(shards.indices[peer]) for peer in honest)
    return {name: count / owned if owned else None for name, count in totals.items()}
