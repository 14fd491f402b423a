"""Finishing times by SimGrid's max-min model. It runs on the system's Python, and reads and prints JSON.

The input has the capacities of the links by name, and the flows: [start, bytes, links].
"""

import json
import sys


def finishing_times(links, flows):
    import simgrid

    options = ["--cfg=network/model:CM02", "--cfg=network/crosstraffic:0", "--log=root.thres:critical"]
    engine, ends = simgrid.Engine(["peer", *options]), [None] * len(flows)
    zone = simgrid.NetZone.create_full_zone("all")
    made = {name: simgrid.LinkInRoute(zone.create_link(name, speed).seal()) for name, speed in links.items()}
    hosts = {name: zone.create_host(f"at {name}", 1.0).seal() for name in links}
    for _, _, path in flows:
        zone.add_route(
            hosts[path[0]].netpoint, hosts[path[-1]].netpoint, None, None, [*map(made.get, path)], False
        )
    zone.seal()

    def transfer(place, start, size, path):
        simgrid.this_actor.sleep_until(start)
        simgrid.Comm.sendto(hosts[path[0]], hosts[path[-1]], size)
        ends[place] = simgrid.Engine.clock

    for place, flow in enumerate(flows):
        simgrid.Actor.create("transfer", hosts[flow[2][0]], transfer, place, *flow)
    engine.run()
    return ends


if __name__ == "__main__":
    print(json.dumps(finishing_times(**json.load(sys.stdin))))
