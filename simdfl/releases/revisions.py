"""What stored results are bound to in place of simdfl's version.

A release that changes no result keeps the revision, so checkpoints and finished runs of a sweep stay valid. A
revision is named after the release that introduced it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import Any

from simdfl.releases.rulebook import Rulebook

FIRST = "0.2.0.dev0"
"""The revision of commit b52e0420, and of everything stored without one."""

AS_LIBRARIES_DO = "0.5.0.dev1"
"""The revision from which optimisers, modules, files and names mean what they do in their own libraries."""

NAMED_SPLITS = "0.6.0.dev0"
"""The revision from which a word in the name of a file or table says whether it is trained or tested on."""

FAIR_COMPARISONS = "0.6.0.dev1"
"""The revision from which absence, deadlines and routing mean the same in every protocol."""

TRUE_ACCOUNTS = "0.7.0.dev0"
"""The revision from which the measure of an attack or a fault does not depend on what else runs."""

IMAGES_AS_STORED = "0.7.0.dev1"
"""The revision from which images mean the same in every order of axes, depth and container."""

EXACT_ROLLBACKS = "0.8.0.dev0"
"""The revision from which a job with checkers undoes only the steps from an invalid gradient on."""

AS_IN_TORCH = "0.8.0.dev2"
"""The revision from which torch computes a torch module on a CPU, and BatchNorm ignores the order of rows."""

AS_YIELDED = "0.8.0.dev3"
"""The revision from which a data set is what its library yields, and each of its parts has draws of its own."""

PROGRESS = "0.9.0.dev1"
"""The revision from which a job with a grace always makes progress, and slow checkers get substitutes."""

AS_IN_SCRIPTS = "0.9.0.dev5"
"""The revision from which labels, columns and recipes mean what they do in a training script."""

_OF_FIRST = Rulebook()
_OF_LIBRARIES = replace(
    _OF_FIRST,
    reads_json_records=True,
    reads_arrow_metadata=True,
    extracts_texts=True,
    detects_headerless_words=True,
    refuses_cut_characters=True,
    unifies_spellings=True,
    drops_row_counters=True,
    checks_test_labels=True,
    scales_targets=True,
    sets_mode_fields=True,
    debiases_batch_norm=True,
    keeps_stored_head=True,
    optimisers_see_tree=True,
    keeps_foreign_meanings=True,
    lowers_regression_rate=True,
    digests_reset_moments=True,
)
_OF_NAMED_SPLITS = replace(
    _OF_LIBRARIES,
    reads_split_names=True,
    tests_despite_empty_features=True,
    names_buffers_by_content=True,
    seals_private_samples=True,
)
_OF_FAIR_COMPARISONS = replace(_OF_NAMED_SPLITS, digests_unset_server=True)
_OF_IMAGES = replace(_OF_FAIR_COMPARISONS, reads_images=True)
_OF_EXACT_ROLLBACKS = replace(_OF_IMAGES, exact_rollbacks=True)
_OF_TORCH = replace(
    _OF_EXACT_ROLLBACKS,
    torch_computes=True,
    follows_torch_state=True,
    narrows_bands=True,
    calibrates_by_content=True,
)
_OF_YIELDED = replace(_OF_TORCH, reads_as_yielded=True)
_OF_PROGRESS = replace(_OF_YIELDED, has_patience=True)
_OF_SCRIPTS = replace(
    _OF_PROGRESS,
    keeps_class_numbers=True,
    drops_masks_and_dates=True,
    calibrates_exactly=True,
    tries_model_functions=True,
)
RULEBOOKS: Mapping[str, Rulebook] = {
    FIRST: _OF_FIRST,
    AS_LIBRARIES_DO: _OF_LIBRARIES,
    NAMED_SPLITS: _OF_NAMED_SPLITS,
    FAIR_COMPARISONS: _OF_FAIR_COMPARISONS,
    IMAGES_AS_STORED: _OF_IMAGES,
    EXACT_ROLLBACKS: _OF_EXACT_ROLLBACKS,
    AS_IN_TORCH: _OF_TORCH,
    AS_YIELDED: _OF_YIELDED,
    PROGRESS: _OF_PROGRESS,
    AS_IN_SCRIPTS: _OF_SCRIPTS,
}
"""The behaviours of each revision of the rules, oldest first. A released record never changes."""

RULES = list(RULEBOOKS)[-1]
"""The revision of contracts, draws and defaults that new runs follow; a manifest signs it as its ``version``."""
AUDITED_RULES = tuple(RULEBOOKS)
"""Those that an audit can execute. A change of the rules adds one, and keeps the others executable."""

COMMITS = {"v1": "42a25db"}
"""By the version of a format that is no longer executed: the commit that audits and replays it."""

_followed = ContextVar("rules", default=RULES)


@contextmanager
def following(rules: str) -> Iterator[None]:
    """Set up data, models, optimisers and terms under one of :data:`AUDITED_RULES`, to rebuild a stored run."""
    token = _followed.set(rules)
    try:
        yield
    finally:
        _followed.reset(token)


def in_force() -> Rulebook:
    """Return the behaviours that hold here: today's, unless an earlier run is being rebuilt.

    >>> with following(FIRST):
    ...     in_force().scales_targets
    False
    """
    return RULEBOOKS[_followed.get()]


def follows(rules: str) -> bool:
    """Return whether a revision of the rules holds here: always, unless an earlier run is being rebuilt.

    simdfl itself asks :func:`in_force` for a behaviour by its name.

    >>> with following(FIRST):
    ...     follows(FIRST), follows(RULES)
    (True, False)
    """
    return AUDITED_RULES.index(_followed.get()) >= AUDITED_RULES.index(rules)


@dataclass(frozen=True)
class Correction:
    """A change of results: its `revision`, `what` has changed, and whether it `affects` a scenario.

    Where no scenario tells, `shows_in` is asked of each run that a sweep has kept.
    """

    revision: str
    what: str
    affects: Callable[[Any], bool] = lambda scenario: False
    shows_in: Callable[[Mapping[str, Any]], bool] = lambda result: False


_ONCE_IDLE = ("early_decryption", "false_anchor", "selective_relay", "eclipse", "split_relay", "combine")


def _behaviours(scenario: Any) -> list[str]:
    groups = (*scenario.adversaries, *scenario.faults)
    return [*(group.name for group in groups), *(turn.becomes for turn in scenario.turns)]


def _has_drifted(result: Mapping[str, Any]) -> bool:
    """Return whether peers with models of their own were ever over two steps apart."""
    steps = result.get("steps", [])
    is_gossip = any(row.get("accuracy_worst") is not None for row in steps)
    return is_gossip and any(
        later["first_finished_s"] < row["finished_s"] for row, later in zip(steps, steps[2:])
    )


CORRECTIONS: tuple[Correction, ...] = (
    Correction(
        "0.3.0",
        "rollups have their own fee rules",
        lambda scenario: (
            scenario.protocol.name == "verified" and scenario.chain.profile in ("optimism", "base", "arbitrum")
        ),
    ),
    Correction(
        "0.3.0",
        "a Dirichlet partition acts on public data, and gossip rules test on a peer's own samples",
        lambda scenario: (
            scenario.learning.privacy.partition != "iid"
            or (scenario.learning.privacy.data == "private" and "gossip" in scenario.protocol.name)
        ),
    ),
    Correction(
        "0.3.0",
        "local optimisers keep the moments of poisoned batches",
        lambda scenario: (
            scenario.learning.local_steps is not None and scenario.protocol.name not in ("verified", "btard")
        ),
    ),
    Correction(
        "0.3.0",
        "an aggregator that is a function gets f, and labels with wide gaps are renumbered",
        lambda scenario: ":" in f"{scenario.protocol.rule!r}{scenario.learning.dataset.name}",
    ),
    Correction(
        "0.3.0",
        "a graph of one's own keeps its order of nodes, its directions, and its links' latencies and bandwidths",
        lambda scenario: scenario.topology.name == "from_file" or ":" in scenario.topology.name,
    ),
    Correction(
        "0.3.0",
        "btard no longer bans peers that complain about one who has fallen silent",
        lambda scenario: (
            scenario.protocol.name == "btard"
            and bool(scenario.adversaries or scenario.faults or scenario.turns or scenario.network.schedule)
        ),
    ),
    Correction(
        "0.3.0",
        "a run whose loss is not finite ends as aborted",
        shows_in=lambda result: (
            result.get("outcome") == "completed" and result.get("figures", {}).get("loss") is None
        ),
    ),
    Correction(
        "0.4.0",
        "training, voting and cryptography queue on one device for each peer",
        lambda scenario: scenario.protocol.name == "verified",
    ),
    Correction(
        "0.4.0",
        "an own aggregator keeps its memory from step to step in gossip",
        lambda scenario: "gossip" in scenario.protocol.name and ":" in repr(scenario.protocol.rule),
    ),
    Correction(
        "0.5.0.dev0",
        "bulk messages are flows that share links, limited by socket buffer, round trip and loss",
        lambda scenario: True,
    ),
    Correction(
        AS_LIBRARIES_DO,
        "a module's fields follow the mode, and Equinox's BatchNorm is calibrated in both its modes",
        lambda scenario: ":" in scenario.learning.model.name,
    ),
    Correction(
        AS_LIBRARIES_DO,
        "graphs are read as their own tools read them, with nodes' bandwidths, and latencies have one vocabulary",
        lambda scenario: (
            scenario.topology.name == "from_file"
            or ":" in scenario.topology.name
            or type(scenario.network.latency) is not str
            or ":" in scenario.network.latency
            or scenario.peers.table is not None
        ),
    ),
    Correction(
        AS_LIBRARIES_DO,
        "names that only another library uses have its meaning; a scenario with one has a new digest",
        lambda scenario: False,
    ),
    Correction(
        AS_LIBRARIES_DO,
        "a stored output matrix that differs from the tied embedding is used",
        lambda scenario: scenario.learning.model.name == "pretrained",
    ),
    Correction(
        AS_LIBRARIES_DO,
        "idle clients get no messages, and the server's deadline follows the cohort",
        lambda scenario: scenario.protocol.participation < 1,
    ),
    Correction(
        AS_LIBRARIES_DO,
        "an aggregator's defaults follow the inputs present, and the reported model is that of most honest peers",
        lambda scenario: scenario.protocol.participation < 1 or "multi_krum" in repr(scenario.protocol.rule),
        lambda result: (
            "gossip" not in result.get("protocol", "")
            and (result.get("figures", {}).get("distinct_models") or 0) > 1
        ),
    ),
    Correction(
        AS_LIBRARIES_DO,
        "an optimiser of one's own sees the model's tree",
        lambda scenario: any(
            section is not None and ":" in section.optimiser.name
            for section in (scenario.learning, scenario.learning.local_steps)
        ),
    ),
    Correction(
        AS_LIBRARIES_DO,
        "moments: reset is obeyed in every protocol",
        lambda scenario: getattr(scenario.learning.local_steps, "moments", None) == "reset",
    ),
    Correction(
        AS_LIBRARIES_DO,
        "row counters and indices are no features, records are read as such, and a table's targets are scaled",
        lambda scenario: "file" in scenario.learning.dataset.params or ":" in scenario.learning.dataset.name,
    ),
    Correction(
        "0.5.0.dev2",
        "FedProx's anchor is renewed in every round, and is no state of a sampled client",
        lambda scenario: bool(getattr(scenario.learning.local_steps, "proximal", 0.0)),
    ),
    Correction(
        "0.5.0.dev2",
        "a server aggregates in linear time, and a client that it leaves out prolongs no step",
        lambda scenario: scenario.protocol.name == "parameter_server",
    ),
    Correction(
        "0.5.0.dev2",
        "in an own protocol, vectors of integers grow with a nominal model, and dissensus tells vectors apart",
        lambda scenario: ":" in scenario.protocol.name,
    ),
    Correction(
        "0.5.0.dev2",
        "bytes and work until a target are counted, and both are those of honest peers",
        shows_in=lambda result: "figures" in result and "honest_bytes" not in result["figures"],
    ),
    Correction(
        "0.5.0",
        "neighbours' rows that an own gossip rule keeps are no longer overwritten",
        lambda scenario: "gossip" in scenario.protocol.name and ":" in scenario.protocol.rule.name,
    ),
    Correction(
        NAMED_SPLITS,
        "data named as test or validation data are never trained on, and a site is tested on its own",
        lambda scenario: (
            not isinstance(scenario.learning.dataset.params.get("file", ""), str)
            or not isinstance(scenario.learning.dataset.params.get("test_file") or "", str)
            or ":" in scenario.learning.dataset.name
        ),
    ),
    Correction(
        FAIR_COMPARISONS,
        "absence, deadlines and relays mean the same in every protocol, a server stands in a region, and "
        "all-reduce takes its cheapest form",
        lambda scenario: True,
    ),
    Correction(
        "0.6.0.dev2",
        "a user's contracts move money, pay for their storage, and leave no state behind when they revert",
        lambda scenario: ":" in scenario.protocol.name,
    ),
    Correction(
        TRUE_ACCOUNTS,
        "each group of attackers crafts its updates as if it attacked alone",
        lambda scenario: len(scenario.adversaries) + len(scenario.turns) > 1,
    ),
    Correction(
        TRUE_ACCOUNTS,
        "a trigger phrase succeeds only with its whole response, and a straggler is slow as a validator too",
        lambda scenario: any(
            name in ("trigger_phrase", "straggler", "combine") or ":" in name for name in _behaviours(scenario)
        ),
    ),
    Correction(
        TRUE_ACCOUNTS,
        "a client that does not count steps follows its server's",
        lambda scenario: ":" in scenario.protocol.name,
    ),
    Correction(
        IMAGES_AS_STORED,
        "images with their channels first, of bytes, of 16 bits, rotated or with a transform are read as such",
        lambda scenario: "file" in scenario.learning.dataset.params or ":" in scenario.learning.dataset.name,
    ),
    Correction(
        IMAGES_AS_STORED,
        "a graph in nested lists, by columns or under a key of its own has the links that it lists",
        lambda scenario: scenario.topology.name == "from_file" or ":" in scenario.topology.name,
    ),
    Correction(
        "0.7.0.dev2",
        "downloads from a store or from views count as bytes, tokens as earnings, and contracts see time as on a "
        "real chain",
        lambda scenario: scenario.protocol.name == "committee" or ":" in scenario.protocol.name,
    ),
    Correction(
        EXACT_ROLLBACKS,
        "with checkers, a rollback undoes exactly the steps from an invalid gradient on",
        lambda scenario: (
            scenario.protocol.name == "verified"
            and bool(scenario.protocol.checks and scenario.protocol.rollback_steps)
        ),
    ),
    Correction(
        "0.8.0.dev1",
        "a fault that overrides only has_crashed crashes its peer in verified too",
        lambda scenario: (
            scenario.protocol.name == "verified" and any(":" in name for name in _behaviours(scenario))
        ),
    ),
    Correction(
        AS_IN_TORCH,
        "torch computes a torch module on a CPU, and BatchNorm's statistics do not depend on the order of rows",
        lambda scenario: ":" in scenario.learning.model.name,
    ),
    Correction(
        AS_YIELDED,
        "data sets, samplers and folders are read as their library yields them, each part with draws of its own",
        lambda scenario: "file" in scenario.learning.dataset.params or ":" in scenario.learning.dataset.name,
    ),
    Correction(
        PROGRESS,
        "a grace allows for slow links, and grows after a skipped update",
        lambda scenario: scenario.protocol.name == "verified" and bool(scenario.contracts.grace_percent),
    ),
    Correction(
        PROGRESS,
        "a check that was not made counts neither against a substitute nor in detection_probability",
        lambda scenario: scenario.protocol.name == "verified" and bool(scenario.protocol.checks),
    ),
    Correction(
        "0.9.0.dev2",
        "curves over time and the time to a target use the models of one moment where gossip's peers drift apart",
        shows_in=_has_drifted,
    ),
    Correction(
        "0.9.0.dev3",
        "a partition of a compressed update is charged as an equal share of the update's bytes",
        lambda scenario: (
            scenario.learning.compression.name not in ("none", "float16")
            and (scenario.protocol.name in ("all_reduce", "btard") or scenario.protocol.exchange == "partitioned")
        ),
    ),
    Correction(
        "0.9.0.dev3",
        "speed_up is empty, and not 0, where no peer computes a gradient of the whole model",
        shows_in=lambda result: result.get("figures", {}).get("speed_up") == 0,
    ),
    Correction(
        "0.9.0.dev4",
        "attackers with enough shares foresee validators, and attacks on anchors and relays count steps",
        lambda scenario: (
            scenario.protocol.name == "verified"
            and any(name in _ONCE_IDLE or ":" in name for name in _behaviours(scenario))
        ),
    ),
    Correction(
        AS_IN_SCRIPTS,
        "numbered classes keep their numbers, the label -100 is ignored, and masks and dates are no features",
        lambda scenario: "file" in scenario.learning.dataset.params or ":" in scenario.learning.dataset.name,
    ),
    Correction(
        AS_IN_SCRIPTS,
        "a torch module's BatchNorm has exact statistics, and one behind a function gets its images as any other",
        lambda scenario: ":" in scenario.learning.model.name,
    ),
    Correction(
        AS_IN_SCRIPTS,
        "two links, or three with values, are read as links and not as a matrix",
        lambda scenario: (
            scenario.topology.name in ("from_file", "graph_sequence") or ":" in scenario.topology.name
        ),
    ),
    Correction(
        AS_IN_SCRIPTS,
        "the optimiser object of local steps, and its scheduler, do not act as the outer ones",
        lambda scenario: (
            (rounds := scenario.learning.local_steps) is not None
            and (
                rounds.optimiser.learning_rate == scenario.learning.optimiser.learning_rate
                or scenario.learning.optimiser.schedule.name == "table"
            )
        ),
    ),
    Correction(
        AS_IN_SCRIPTS,
        "local epochs leave out the short last batch if a DataLoader does",
        lambda scenario: (
            bool(getattr(scenario.learning.local_steps, "epochs", None)) and ":" in scenario.learning.dataset.name
        ),
    ),
)
"""Every change of results since :data:`FIRST`, oldest first. In doubt, `affects` says yes."""


def revisions() -> list[str]:
    """Return the names of all revisions of results, oldest first."""
    return list(dict.fromkeys([FIRST, *(correction.revision for correction in CORRECTIONS)]))


def corrections_since(
    revision: str, scenario: Any = None, result: Mapping[str, Any] | None = None
) -> list[Correction]:
    """Return what has changed a scenario's `result`, or that of any scenario, since one of :func:`revisions`."""
    names = revisions()
    later = names[names.index(revision) + 1 :]
    return [
        one
        for one in CORRECTIONS
        if one.revision in later
        and (scenario is None or one.affects(scenario) or (result is not None and one.shows_in(result)))
    ]


def revision_of(*scenarios: Any) -> str:
    """Return the newest revision that has changed the results of any of these scenarios."""
    changed = {one.revision for scenario in scenarios for one in corrections_since(FIRST, scenario)}
    return next((name for name in reversed(revisions()) if name in changed), FIRST)
