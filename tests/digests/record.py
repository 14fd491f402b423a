"""Record weights and step times of shipped scenarios in portable arithmetic, which hold on every machine.

    python -m tests.digests.record               # all
    python -m tests.digests.record quick eclipse # these

``pytest tests/digests`` compares them. Record anew only where a result is meant to change.
"""

import argparse
import json
from pathlib import Path

from tests.digests.outcome import QUICK, differences, outcome_of

FILE = Path(__file__).with_name("recorded.json")
BULK = ("cross_silo", "protocol.name=all_reduce", "protocol.steps=3")
VARIANTS = {
    "bulk_stock_hosts": BULK,
    "bulk_cubic_with_loss": (*BULK, "network.transport=tcp_cubic", "network.loss=0.01"),
    "bulk_narrow_overlay": (*BULK, "network.routing=overlay", "network.uplink_mbps=50"),
}
"""The quick scenarios hardly show transfer times: their models fit two packets, or steps end with blocks."""
UNPORTABLE = {"tolerant_devices", "committee"}
"""The last bit of a loss can change a committee's score, and so whom it seats."""
SAMPLED_DEMO = {"byzantine_30pct_sampled": ("byzantine_30pct", "protocol.checks=0", "protocol.rollback_steps=0")}
"""With these two keys, the demo gives the results of release 0.6.0."""
PORTABLE = [*(name for name in QUICK if name not in UNPORTABLE), "cross_silo", *VARIANTS, *SAMPLED_DEMO]
BY_BLAS = {"cnn_digits", "fedavg", "gossip_learning", "rules_parameter_server", *VARIANTS}
"""Their aggregators round as the processor's BLAS kernel does, so a sample of weights stands for the digest."""


def recorded():
    return json.loads(FILE.read_text("utf-8"))


def portable_outcome(name, *settings):
    outcome = outcome_of(
        *(VARIANTS | SAMPLED_DEMO).get(name, [name]), "protocol.arithmetic.name=portable", *settings
    )
    del outcome["trace"]  # it covers the chain, whose manifest names the versions of libraries
    del outcome["weights" if name in BY_BLAS else "sample"]
    return outcome


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="SCENARIO")
    names, known = parser.parse_args().names or PORTABLE, recorded()
    if unknown := set(names) - set(PORTABLE):
        parser.error(f"{min(unknown)} is not recorded; choose from {', '.join(PORTABLE)}")
    for name in names:
        before, known[name] = known.get(name), portable_outcome(name)
        moved = before and ", ".join(differences(before, known[name]))
        print(f"{name:<28} {'new' if before is None else f'MOVED: {moved}' if moved else 'same'}")
        lines = (f"  {json.dumps(name)}: {json.dumps(known[name])}" for name in sorted(known))
        FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n", "utf-8")


if __name__ == "__main__":
    main()
