"""Record the trace digests of shipped scenarios for this machine class, in ``recorded.json``.

    python -m tests.digests.record               # all scenarios that the file names
    python -m tests.digests.record quick eclipse # these

``pytest tests/digests`` compares them. Record anew only where a result is meant to change.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
from importlib.metadata import version
from pathlib import Path

from simdfl.scenario import load
from simdfl.simulation import build
from simdfl.support.folders import processor_kind

FILE = Path(__file__).with_name("recorded.json")
SCENARIOS = Path(__file__).parents[2] / "scenarios"


def machine_class() -> str:
    """Return what the last bits of gradients depend on: the processor, the libraries and their settings."""
    import jax  # after simdfl, which sets its threads

    libraries = [f"{name} {version(name)}" for name in ("jax", "jaxlib", "numpy", "optax", "scipy")]
    settings = [os.environ.get(name, "") for name in ("NPROC", "XLA_FLAGS")]
    return " ".join([platform.machine(), processor_kind(), jax.default_backend(), *libraries, *settings]).strip()


def recorded() -> dict[str, dict[str, str]]:
    """Return the digests by machine class and scenario."""
    return json.loads(FILE.read_text("utf-8"))


def names() -> list[str]:
    """Return the scenarios that have a digest on any machine class."""
    return sorted({name for digests in recorded().values() for name in digests})


def digest_of(name: str) -> str:
    """Run a shipped scenario without its baselines, and return its trace digest."""
    return build(load(SCENARIOS / f"{name}.yaml").scenario).run().trace_digest


def main() -> None:
    """Record digests, and say which have moved."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="SCENARIO")
    known = recorded()
    digests = known.setdefault(machine_class(), {})
    for name in parser.parse_args().names or names():
        before, digests[name] = digests.get(name), digest_of(name)
        print(f"{name:<28} {'new' if before is None else 'same' if before == digests[name] else 'MOVED'}")
    FILE.write_text(json.dumps(known, indent=2, sort_keys=True) + "\n", "utf-8")


if __name__ == "__main__":
    main()
