"""How readers of the built site find a page: by the sidebar, and by the addresses of earlier releases."""

import posixpath
import re

LISTED = re.compile(r"^ *\* \[([^]]+)\]\(([\w/-]+)\.md\)", flags=re.M)
"""An entry of the contents in ``index.md``: its title and its page."""

MOVED = {
    "accelerators": "run/performance#gpus-and-tpus",
    "aggregators": "simulator/attacks-and-aggregators#aggregators",
    "algorithms": "simulator/baselines#fedprox-scaffold-fedbuff-and-gradient-tracking",
    "architecture": "simulator/architecture",
    "attacks": "simulator/attacks-and-aggregators#attacks-and-faults",
    "audit": "run/audit",
    "audit-codes": "reference/audit-codes",
    "beacons": "protocol/beacons",
    "benefit": "results/benefit#verification-against-other-defences",
    "btard": "simulator/baselines#btard",
    "chain": "simulator/chain",
    "claim": "results/cost",
    "coming-from": "start/coming-from",
    "committee": "simulator/baselines#committee-consensus",
    "comparisons": "simulator/baselines#fair-comparisons",
    "compatibility": "reference/compatibility",
    "course": "teach/teaching#a-university-course",
    "differential-privacy": "simulator/privacy#differential-privacy",
    "exchange": "protocol/exchange",
    "experiments": "results/benefit#repeating-a-study",
    "figures": "results/benefit#repeating-a-study",
    "flow-control": "protocol/transport#flow-control",
    "footprint": "reference/footprint",
    "gallery": "run/gallery",
    "gas": "reference/gas",
    "glossary": "start/concepts#glossary",
    "gossip": "simulator/baselines#gossip-learning",
    "how-to/cluster": "run/sweeps#run-a-sweep-on-a-cluster",
    "how-to/command-line": "run/command-line",
    "how-to/committee": "extend/own-chain-scheme#a-whole-scheme",
    "how-to/compiled-contracts": "extend/solidity",
    "how-to/data": "extend/data",
    "how-to/fine-tuning": "extend/models#fine-tune-an-open-model",
    "how-to/flax": "extend/models#train-a-flax-or-equinox-model",
    "how-to/own-code": "extend/own-code",
    "how-to/own-contracts": "extend/own-chain-scheme#contracts",
    "how-to/own-network": "extend/own-network",
    "how-to/own-protocol": "extend/own-protocol",
    "how-to/own-server": "extend/own-protocol#a-protocol-with-a-server",
    "how-to/store": "extend/own-chain-scheme#a-store-for-updates",
    "how-to/tuning": "run/sweeps#stop-runs-early-and-tune-them-with-optuna",
    "how-to/validation": "extend/own-chain-scheme#validators",
    "incentives": "protocol/security#incentives",
    "lab": "teach/teaching#the-lab",
    "leakage": "simulator/privacy#what-an-update-leaks",
    "learning": "simulator/learning",
    "lessons/1-one-liar": "teach/lessons/1-one-liar",
    "lessons/2-one-voice": "teach/lessons/2-one-voice",
    "lessons/3-convicted": "teach/lessons/3-convicted",
    "lessons/4-dice": "teach/lessons/4-dice",
    "lessons/5-checkers": "teach/lessons/5-validators",
    "teach/lessons/5-checkers": "teach/lessons/5-validators",
    "lessons/6-deposit": "teach/lessons/6-deposit",
    "lessons/index": "teach/lessons/index",
    "lessons/words": "teach/lessons/words",
    "limits": "reference/limits",
    "live": "results/fidelity#live-runs",
    "matrix": "simulator/attacks-and-aggregators#attack-matrix",
    "measured": "results/fidelity",
    "metrics": "run/results#accuracy-by-client-and-by-class",
    "network": "simulator/network",
    "network_conditions": "results/cost#network-conditions",
    "open-training": "results/benefit",
    "other-protocols": "simulator/baselines",
    "outages": "protocol/protocol#outages",
    "past-attacks": "contributing",
    "performance": "run/performance",
    "portable": "run/audit#portable-arithmetic",
    "portable-format": "reference/portable-format",
    "privacy": "simulator/privacy#privacy-and-robustness-compared",
    "private-data": "simulator/privacy#what-private-data-disclose",
    "protocol": "protocol/protocol",
    "published-format": "reference/published-format",
    "replay": "run/results#replay",
    "report": "run/results",
    "reports": "run/results",
    "reproductions": "results/fidelity#published-results",
    "rollback": "protocol/rollback",
    "rules": "simulator/attacks-and-aggregators#aggregators",
    "secure-aggregation": "simulator/privacy#secure-aggregation",
    "security": "protocol/security",
    "sidechain": "protocol/transport#the-sidechain",
    "speed": "run/performance",
    "sweeps": "run/sweeps",
    "tutorial/first-attack": "start/tutorial#your-first-attack",
    "tutorial/first-run": "start/tutorial",
    "tutorial/first-sweep": "start/tutorial#your-first-sweep",
    "values": "reference/values",
    "what-ran": "run/results#what-really-ran",
}
"""The pages of earlier releases, each with the page or section that has its subject now."""

MOVED_LABS = {f"lessons/lab-{number}": f"teach/lessons/lab-{number}" for number in range(1, 7)}
"""The same for the playable lessons, which the build writes without a source."""


def redirects() -> dict[str, str]:
    """Return the link that leads from each old address to the new one."""
    links = {}
    for old, new in (MOVED | MOVED_LABS).items():
        page, mark, place = new.partition("#")
        path = posixpath.relpath(f"{page}.html", posixpath.dirname(old) or ".")
        links[old] = path + mark + place
    return links


def toctrees(contents: str) -> str:
    """Return the directives that give the sidebar the parts and pages of the contents.

    They are not written in ``index.md``, where a reader of the repository would see them as code.
    """
    directives = []
    for part in contents.split("\n## ")[1:]:
        caption = part.partition("\n")[0]
        entries = "".join(f"{title} <{page}>\n" for title, page in LISTED.findall(part))
        directives.append(f"\n```{{toctree}}\n:caption: {caption}\n:hidden:\n\n{entries}```\n")
    return "".join(directives)
