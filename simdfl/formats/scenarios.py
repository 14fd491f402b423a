"""The ``scenario.yaml`` of a run folder of an earlier release, as a scenario of today."""

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from simdfl.formats.defaults import Settings, complete_keys, fill_empty_shares, frozen
from simdfl.formats.old_keys import has_removed_keys, move_baseline_partition, move_partition, translate
from simdfl.notices import Notice
from simdfl.plugins.protocols import SHIPPED
from simdfl.support.trees import value_at

SECTIONS = frozenset({"protocol", "peers", "network", "learning", "beacon", "chain", "contracts", "output"})
"""Every release has written these out."""
NETWORK_KEYS = frozenset(
    {"fidelity", "latency", "shares", "bandwidth", "jitter_tail", "loss", "schedule", "gossip"}
)
"""Likewise, of the section ``network``."""
ROLLUP = re.compile(r"'(optimism|base|arbitrum)'[,}]")
"""The name of a rollup, as a value in the text of a list or mapping."""
ONCE_IGNORED = {
    "protocol.checks": 0,
    "protocol.replay_steps": 0,
    "protocol.rollback_steps": 0,
    "protocol.participation": 1.0,
    "contracts.absence": "penalise",
    "contracts.grace_percent": 0,
}
"""Keys that are refused where no protocol uses them, with the values that state nothing."""


def upgrade(settings: Settings) -> list[Notice]:
    """Complete a scenario that an earlier release has written out, in today's keys; leave any other as it is.

    Such a file is known by its content, since users copy it out of its folder: it has every section, and the
    keys ``learning.privacy.partition`` and ``alpha``.

    Returns
    -------
    differences : list of Notice
        A sentence for each setting that is not simulated as it was written.
    """
    if not settings.keys() >= SECTIONS:
        return []
    _add_hosts_and_edition(settings)
    differences = _from_old_keys(settings)
    _add_protocol_keys(settings)
    _free_former_defaults(settings)
    return differences


def _from_old_keys(settings: Settings) -> list[Notice]:
    privacy = value_at(settings, ("learning", "privacy"))
    if not (isinstance(privacy, dict) and {"partition", "alpha"} <= set(privacy)):
        return []
    if has_removed_keys(settings) and isinstance(settings["contracts"], dict):
        settings["contracts"].setdefault("short_deadlines", "lengthen")
    differences = [*_restore_moments(settings), *translate(settings)]
    baselines = settings.get("baselines")
    for name, changes in baselines.items() if isinstance(baselines, dict) else ():
        if isinstance(changes, dict):
            differences += [notice.reworded(f"In the baseline {name}, {notice}") for notice in translate(changes)]
            move_baseline_partition(changes, settings)
    move_partition(settings)
    complete_keys(settings, "job")
    complete_keys(settings, "simulation")
    with suppress(LookupError, TypeError):  # validation reports a section that has another form
        _drop_idle_keys(settings)
    return differences


def _add_protocol_keys(settings: Settings) -> None:
    """Let a file that was written out with every other key of ``protocol`` neither repeat steps nor overlap."""
    protocol = settings.get("protocol")
    others = frozen()["job"]["protocol"].keys() - {"spare_steps"}
    if isinstance(protocol, dict) and protocol.keys() >= others:
        protocol.setdefault("spare_steps", 0)
        protocol.setdefault("overlap", False)


def _add_hosts_and_edition(settings: Settings) -> None:
    """Let a file that was written out without ``network.host`` keep its ideal hosts and its former rollups."""
    network, chain = settings.get("network"), settings.get("chain")
    if not (isinstance(network, dict) and network.keys() >= NETWORK_KEYS) or "host" in network:
        return
    network["host"] = {"name": "ideal", "rate_mbps": None, "exchange_ms": None}
    if isinstance(server := network.get("server"), dict):
        server.setdefault("host", None)
    if isinstance(chain, dict):
        has_rollup = ROLLUP.search(str([chain.get("profile"), settings.get("baselines")]))
        chain.setdefault("edition", "former" if has_rollup else "current")


def _free_former_defaults(settings: Settings) -> None:
    """Read as unstated what earlier releases wrote out as their defaults, where a stated value may be refused."""
    gossip = value_at(settings, ("protocol", "gossip"))
    if value_at(gossip, ["order"]) in (None, "auto"):
        return
    if gossip["order"] == "combine_and_adapt" and not _mixes_in_order(value_at(settings, ("protocol", "name"))):
        gossip["order"] = "auto"
        baselines = settings.get("baselines")
        for block in baselines.values() if isinstance(baselines, dict) else ():
            if isinstance(block, dict) and _mixes_in_order(block) and "order" not in str(block):
                block["protocol.gossip.order"] = "combine_and_adapt"
    if value_at(dp := value_at(settings, ("learning", "privacy", "dp")), ["delta"]) == 1e-5:
        dp["delta"] = None
    fill_empty_shares(settings["learning"])
    _accept_guesses(settings["learning"])


def _mixes_in_order(naming: Any) -> bool:
    """Return whether a protocol's name, or a baseline's block, names one that reads the order of gossip."""
    return any(name in str(naming) and traits.uses("protocol.gossip.order") for name, traits in SHIPPED.items())


def _accept_guesses(learning: Any) -> None:
    """Let the readers of a user's data guess where they did, and would now ask."""
    name, params = (value_at(learning, ["dataset", key]) for key in ("name", "params"))
    has_lists = value_at(learning, ["partition", "name"]) == "indices"
    if isinstance(params, dict) and (has_lists or ":" in str(name) or params.get("file") is not None):
        params.setdefault("accept_guesses", True)


def _drop_idle_keys(settings: Settings) -> None:
    """Switch off what earlier releases ignored with a notice, and a scenario may no longer state."""
    protocol, learning, contracts = settings["protocol"], settings["learning"], settings["contracts"]
    feedback = learning["compression"]["error_feedback"]
    if feedback is None:
        feedback = frozen()["error_feedback"].get(learning["compression"]["name"])
    has_secrets = learning["privacy"]["data"] == "private" or (feedback and not protocol["replay_steps"])
    if has_secrets or protocol["arithmetic"]["name"] == "tolerant":
        protocol["checks"] = 0
    if not (protocol["validators"] or protocol["checks"]):
        protocol["rollback_steps"] = 0
    if contracts["absence"] != "pause":
        contracts["grace_percent"] = 0
    if protocol["name"] in SHIPPED and not settings["baselines"]:
        for key, idle in ONCE_IGNORED.items():
            if not SHIPPED[protocol["name"]].uses(key):
                section, _, name = key.partition(".")
                settings[section][name] = idle


def _restore_moments(settings: Settings) -> Iterator[Notice]:
    """Read ``moments: reset`` as the default that it was before local steps had the key ``proximal``."""
    rounds = value_at(settings, ("learning", "local_steps"))
    if isinstance(rounds, dict) and "proximal" not in rounds and rounds.get("moments") == "reset":
        rounds["moments"] = "auto"
        yield Notice(
            "learning.local_steps.moments: reset is read as auto, which it meant in the release that wrote this "
            "file; to restart the local optimiser in every protocol, add proximal: 0 beside it.",
            "old_value",
            "learning.local_steps.moments",
        )
