"""Every name that an earlier release offered and this one spells otherwise, each with its successor.

An old name works, and warns once in a process. Add a row here whenever a module, a name in one, a flag, a
scenario key or one of its values moves; never remove a row. (``contracts_model`` does not know simdfl, so its
``Classroom`` takes its own old arguments.)
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable
from dataclasses import dataclass
from functools import reduce, wraps
from typing import Any


class OldNameWarning(FutureWarning):
    """A name of an earlier release was used; the message says what stands for it now."""


_NOT_THE_USERS = ("simdfl.", "importlib", "frozen_importlib")
_said: set[str] = set()


def warn_once(sentence: str) -> None:
    """Warn of an old name, unless this process has done so; the warning points at the line that called simdfl."""
    if sentence in _said:
        return
    _said.add(sentence)
    frame = sys._getframe()
    while frame.f_back and str(frame.f_globals.get("__name__")).lstrip("_").startswith(_NOT_THE_USERS):
        frame = frame.f_back
    module = str(frame.f_globals.get("__name__"))
    warnings.warn_explicit(sentence, OldNameWarning, frame.f_code.co_filename, frame.f_lineno, module)


def renamed(successor: str) -> Any:
    """Return what a class keeps under the old name of an attribute or a method: ``lot = renamed("seed")``.

    The old name can be read, called and assigned on an instance. A subclass must override the new one. A
    successor that has moved into another attribute is a path, such as ``"counters.spent_s"``.
    """
    return _OldMember(successor)


def old_argument(name: str, successor: str, convert: Callable[[Any], Any] = lambda value: value) -> Any:
    """Return a decorator that lets a constructor take a keyword by its old name, and `convert` its value."""

    def decorate(owner: Any) -> Any:
        construct = owner.__init__

        @wraps(construct)
        def construct_with_old(self: object, *args: Any, **keywords: Any) -> None:
            if name in keywords:
                warn_once(f"{owner.__name__}({name}=) is now {owner.__name__}({successor}=)")
                keywords[successor] = convert(keywords.pop(name))
            construct(self, *args, **keywords)

        owner.__init__ = construct_with_old
        return owner

    return decorate


class _OldMember:
    def __init__(self, successor: str) -> None:
        self._successor = successor
        *self._path, self._name = successor.split(".")

    def __set_name__(self, owner: type, name: str) -> None:
        self._sentence = f"{owner.__name__}.{name} is now {owner.__name__}.{self._successor}"

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:  # no warning for tools that list a class's members
            return getattr(owner, self._successor, self)
        warn_once(self._sentence)
        return getattr(self._holder(instance), self._name)

    def __set__(self, instance: object, value: Any) -> None:
        warn_once(self._sentence)
        setattr(self._holder(instance), self._name, value)

    def _holder(self, instance: object) -> object:
        return reduce(getattr, self._path, instance)


# ---- modules

COMMANDS = {
    "simdfl.audit": "audit",
    "simdfl.figures": "figures",
    "simdfl.incentives": "incentives",
    "simdfl.matrix": "matrix",
    "simdfl.report": "report",
    "simdfl.sweep": "sweep",
    "simdfl.view": "replay",
}
"""Modules that ``python -m`` ran, with the command of ``simdfl`` that each stands for."""

PACKAGES = {
    "simdfl.figures": "simdfl.studies.figures",
    "simdfl.records": "simdfl.results",
    "simdfl.replay": "simdfl.results.replay",
    "simdfl.report": "simdfl.results.report",
    "simdfl.study": "simdfl.studies",
    "simdfl.sweep": "simdfl.execution",
    "simdfl.world": "simdfl.simulation",
}
"""Packages that have moved with the modules in them."""

MODULES = {
    "simdfl.accelerators": "simdfl.support.accelerators",
    "simdfl.auditing.lots": "simdfl.auditing.canary_seeds",
    "simdfl.budget": "simdfl.support.watchdog",
    "simdfl.canonical": "simdfl.support.canonical",
    "simdfl.chain.fees": "simdfl.chain.execution",
    "simdfl.commands.contest": "simdfl.commands.teaching",
    "simdfl.commands.listing": "simdfl.commands.overview",
    "simdfl.decoding": "simdfl.support.decoding",
    "simdfl.doctor": "simdfl.commands.doctor",
    "simdfl.execution.kept": "simdfl.execution.result_cache",
    "simdfl.folders": "simdfl.support.folders",
    "simdfl.interrupts": "simdfl.support.interrupts",
    "simdfl.learning.backend": "simdfl.learning.engine.backend",
    "simdfl.learning.bits": "simdfl.learning.engine.fingerprint",
    "simdfl.learning.carried": "simdfl.learning.engine.peer_state",
    "simdfl.learning.class_metrics": "simdfl.learning.metrics.by_class",
    "simdfl.learning.compression": "simdfl.learning.optimisation.compression",
    "simdfl.learning.containers": "simdfl.learning.loaders.containers",
    "simdfl.learning.counters": "simdfl.learning.loaders.row_numbers",
    "simdfl.learning.downloads": "simdfl.learning.loaders.downloads",
    "simdfl.learning.features": "simdfl.learning.loaders.features",
    "simdfl.learning.files": "simdfl.learning.loaders.published_files",
    "simdfl.learning.frames": "simdfl.learning.loaders.frames",
    "simdfl.learning.fused_rounds": "simdfl.learning.engine.fused_rounds",
    "simdfl.learning.gradients": "simdfl.learning.engine.gradients",
    "simdfl.learning.handles": "simdfl.learning.engine.handles",
    "simdfl.learning.host_math": "simdfl.learning.portable.host_math",
    "simdfl.learning.images": "simdfl.learning.loaders.images",
    "simdfl.learning.kernels": "simdfl.learning.engine.kernels",
    "simdfl.learning.labels": "simdfl.learning.loaders.labels",
    "simdfl.learning.lanes": "simdfl.learning.engine.lanes",
    "simdfl.learning.layers": "simdfl.learning.architectures.layers",
    "simdfl.learning.lazy_steps": "simdfl.learning.engine.lazy_steps",
    "simdfl.learning.leaf": "simdfl.learning.loaders.leaf",
    "simdfl.learning.lenet": "simdfl.learning.architectures.lenet",
    "simdfl.learning.local_steps": "simdfl.learning.engine.local_steps",
    "simdfl.learning.norms": "simdfl.learning.architectures.norms",
    "simdfl.learning.optimisers": "simdfl.learning.optimisation.optimisers",
    "simdfl.learning.own_arrays": "simdfl.learning.loaders.own_arrays",
    "simdfl.learning.own_optimisers": "simdfl.learning.optimisation.own_optimisers",
    "simdfl.learning.partition": "simdfl.learning.partitioning.private_shards",
    "simdfl.learning.partitioners": "simdfl.learning.partitioning.partitioners",
    "simdfl.learning.passes": "simdfl.learning.engine.local_epochs",
    "simdfl.learning.peer_data": "simdfl.learning.partitioning.peer_data",
    "simdfl.learning.peer_tests": "simdfl.learning.metrics.by_peer",
    "simdfl.learning.repeats": "simdfl.learning.engine.determinism_check",
    "simdfl.learning.resnet": "simdfl.learning.architectures.resnet",
    "simdfl.learning.schedules": "simdfl.learning.optimisation.schedules",
    "simdfl.learning.shapley": "simdfl.learning.metrics.shapley",
    "simdfl.learning.spellings": "simdfl.learning.loaders.spellings",
    "simdfl.learning.splitting": "simdfl.learning.loaders.splitting",
    "simdfl.learning.states": "simdfl.learning.engine.states",
    "simdfl.learning.streams": "simdfl.learning.portable.streams",
    "simdfl.learning.synthetic_users": "simdfl.learning.loaders.synthetic_users",
    "simdfl.learning.table_records": "simdfl.learning.loaders.table_records",
    "simdfl.learning.tables": "simdfl.learning.loaders.tables",
    "simdfl.learning.text_files": "simdfl.learning.loaders.text_files",
    "simdfl.learning.texts": "simdfl.learning.loaders.texts",
    "simdfl.learning.transformer": "simdfl.learning.architectures.transformer",
    "simdfl.learning.unpacking": "simdfl.learning.loaders.unpacking",
    "simdfl.machine": "simdfl.support.machine",
    "simdfl.memo": "simdfl.support.memo",
    "simdfl.named_files": "simdfl.inputs.named_files",
    "simdfl.network.compiled_code": "simdfl.network.compiled.code",
    "simdfl.network.compiled_kept": "simdfl.network.compiled.kept",
    "simdfl.network.compiled_lines": "simdfl.network.compiled.lines",
    "simdfl.network.compiled_links": "simdfl.network.compiled.links",
    "simdfl.network.compiled_queue": "simdfl.network.compiled.queue",
    "simdfl.network.compiled_rows": "simdfl.network.compiled.rows",
    "simdfl.network.compiled_sort": "simdfl.network.compiled.sort",
    "simdfl.network.compiled_state": "simdfl.network.compiled.state",
    "simdfl.network.compiled_transport": "simdfl.network.compiled.transport",
    "simdfl.network.gossipsub_parameters": "simdfl.network.gossipsub",
    "simdfl.network.gossipsub_warm_up": "simdfl.network.gossipsub",
    "simdfl.network.offers": "simdfl.network.flow.offers",
    "simdfl.own_code": "simdfl.plugins.own_code",
    "simdfl.protocols.arithmetic": "simdfl.protocols.verified.arithmetic",
    "simdfl.protocols.btard_broadcast": "simdfl.protocols.btard.broadcast",
    "simdfl.protocols.contributions": "simdfl.protocols.verified.contributions",
    "simdfl.protocols.verified.checks": "simdfl.protocols.verified.disputes.checks",
    "simdfl.protocols.verified.court": "simdfl.protocols.verified.disputes.court",
    "simdfl.protocols.verified.evidence": "simdfl.protocols.verified.disputes.evidence",
    "simdfl.protocols.verified.false_dealings": "simdfl.peers.false_dealings",
    "simdfl.protocols.verified.foresight": "simdfl.protocols.verified.beacon.foresight",
    "simdfl.protocols.verified.opening": "simdfl.protocols.verified.beacon.opening",
    "simdfl.protocols.verified.pauses": "simdfl.network.flow.pacing",
    "simdfl.protocols.verified.preparation": "simdfl.protocols.verified.beacon.preparation",
    "simdfl.protocols.verified.recovery": "simdfl.protocols.verified.beacon.recovery",
    "simdfl.protocols.verified.stretches": "simdfl.protocols.verified.disputes.stretches",
    "simdfl.protocols.verified.trusted_dealer": "simdfl.chain.trusted_dealer",
    "simdfl.quantities": "simdfl.inputs.quantities",
    "simdfl.records.reading": "simdfl.api",
    "simdfl.references": "simdfl.plugins.references",
    "simdfl.registry": "simdfl.plugins.registry",
    "simdfl.report.cost_figures": "simdfl.results.report.run_pictures",
    "simdfl.report.facts": "simdfl.results.text.run_sheets",
    "simdfl.report.learning_figures": "simdfl.results.report.run_pictures",
    "simdfl.report.picture": "simdfl.results.report.drawing",
    "simdfl.report.style": "simdfl.results.report.drawing",
    "simdfl.report.sweep_figures": "simdfl.results.report.sweep_pictures",
    "simdfl.report.topology_figure": "simdfl.results.report.run_pictures",
    "simdfl.results.arrays": "simdfl.results.storage.arrays",
    "simdfl.results.bottleneck": "simdfl.results.text.bottleneck",
    "simdfl.results.cells": "simdfl.results.sweeps.point_labels",
    "simdfl.results.columns": "simdfl.results.metrics.columns",
    "simdfl.results.conditions": "simdfl.results.sweeps.conditions",
    "simdfl.results.environments": "simdfl.results.sweeps.environments",
    "simdfl.results.estimates": "simdfl.results.sweeps.estimates",
    "simdfl.results.figures": "simdfl.results.metrics.run_metrics",
    "simdfl.results.findings": "simdfl.results.text.sweep_findings",
    "simdfl.results.first_screen": "simdfl.results.text.first_screen",
    "simdfl.results.gist": "simdfl.results.text.headline",
    "simdfl.results.graph_copy": "simdfl.results.storage.graph_copy",
    "simdfl.results.html": "simdfl.results.text.html",
    "simdfl.results.intervals": "simdfl.results.metrics.intervals",
    "simdfl.results.latex": "simdfl.results.text.latex",
    "simdfl.results.leakage": "simdfl.results.storage.leakage",
    "simdfl.results.measures": "simdfl.results.metrics.measures",
    "simdfl.results.migration": "simdfl.results.storage.migration",
    "simdfl.results.next_steps": "simdfl.results.text.next_steps",
    "simdfl.results.overhead": "simdfl.results.metrics.overhead",
    "simdfl.results.perfetto": "simdfl.results.storage.perfetto",
    "simdfl.results.plain_text": "simdfl.results.text.plain_text",
    "simdfl.results.privacy": "simdfl.results.text.privacy",
    "simdfl.results.publication": "simdfl.results.storage.publication",
    "simdfl.results.run_overhead": "simdfl.results.metrics.run_overhead",
    "simdfl.results.sentences": "simdfl.results.text.run_sentences",
    "simdfl.results.sheets": "simdfl.results.text.run_sheets",
    "simdfl.results.spreadsheets": "simdfl.results.storage.spreadsheets",
    "simdfl.results.summary": "simdfl.results.text.summary",
    "simdfl.results.sweep_screen": "simdfl.results.text.sweep_screen",
    "simdfl.results.sweep_setup": "simdfl.results.sweeps.sweep_setup",
    "simdfl.results.sweep_sheets": "simdfl.results.text.sweep_sheets",
    "simdfl.results.sweep_tables": "simdfl.results.sweeps.sweep_tables",
    "simdfl.results.tables": "simdfl.results.storage.tables",
    "simdfl.results.text.recipe_sheet": "simdfl.results.text.data_sheet",
    "simdfl.results.text.rollback": "simdfl.results.text.run_sentences",
    "simdfl.scenario.adversary": "simdfl.scenario.sections",
    "simdfl.scenario.axes": "simdfl.scenario.sweeps.axes",
    "simdfl.scenario.content": "simdfl.scenario.digest",
    "simdfl.scenario.counts": "simdfl.scenario.parsing.peer_count",
    "simdfl.scenario.declared": "simdfl.scenario.manifest_settings",
    "simdfl.scenario.draws": "simdfl.scenario.sweeps.random_search",
    "simdfl.scenario.editors": "simdfl.scenario.editor_schema",
    "simdfl.scenario.fallback": "simdfl.scenario.parsing.fallbacks",
    "simdfl.scenario.files": "simdfl.scenario.parsing.files",
    "simdfl.scenario.foreign": "simdfl.scenario.parsing.foreign_names",
    "simdfl.scenario.given": "simdfl.scenario.from_python",
    "simdfl.scenario.inert": "simdfl.scenario.inert_keys",
    "simdfl.scenario.locate": "simdfl.scenario.parsing.locate",
    "simdfl.scenario.membership": "simdfl.scenario.sections",
    "simdfl.scenario.overrides": "simdfl.scenario.parsing.overrides",
    "simdfl.scenario.parsing.arithmetic_fallback": "simdfl.scenario.parsing.fallbacks",
    "simdfl.scenario.parsing.validators_fallback": "simdfl.scenario.parsing.fallbacks",
    "simdfl.scenario.points": "simdfl.scenario.sweeps.points",
    "simdfl.scenario.privacy": "simdfl.scenario.privacy_checks",
    "simdfl.scenario.regression": "simdfl.scenario.parsing.regression_rate",
    "simdfl.scenario.sentences": "simdfl.scenario.parsing.error_messages",
    "simdfl.scenario.site_files": "simdfl.scenario.parsing.site_files",
    "simdfl.scenario.sweep": "simdfl.scenario.sweeps.sweep_file",
    "simdfl.scenario.terms": "simdfl.scenario.contract_terms",
    "simdfl.scenario.translation": "simdfl.scenario.parsing.old_keys",
    "simdfl.scenario.typed": "simdfl.scenario.parsing.normalise",
    "simdfl.scenario.yaml_text": "simdfl.scenario.parsing.yaml_text",
    "simdfl.simulation.assurance": "simdfl.simulation.setups.verified.assurance",
    "simdfl.simulation.breakdown": "simdfl.simulation.analysis.accuracy_breakdown",
    "simdfl.simulation.btard": "simdfl.simulation.setups.btard",
    "simdfl.simulation.cast": "simdfl.simulation.assembly.roles",
    "simdfl.simulation.chains": "simdfl.simulation.assembly.chains",
    "simdfl.simulation.conditions": "simdfl.simulation.assembly.link_conditions",
    "simdfl.simulation.deadlines": "simdfl.simulation.assembly.deadlines",
    "simdfl.simulation.differential_privacy": "simdfl.simulation.privacy.differential_privacy",
    "simdfl.simulation.disclosure": "simdfl.simulation.privacy.disclosure",
    "simdfl.simulation.gossip": "simdfl.simulation.setups.gossip",
    "simdfl.simulation.gossip_observer": "simdfl.simulation.recording.gossip_observer",
    "simdfl.simulation.health": "simdfl.simulation.analysis.training_health",
    "simdfl.simulation.in_effect": "simdfl.simulation.analysis.settings_used",
    "simdfl.simulation.leakage": "simdfl.simulation.privacy.leakage",
    "simdfl.simulation.link_usage": "simdfl.simulation.analysis.link_usage",
    "simdfl.simulation.liveness": "simdfl.simulation.analysis.liveness",
    "simdfl.simulation.manifest": "simdfl.simulation.setups.verified.manifest",
    "simdfl.simulation.meddling": "simdfl.simulation.assembly.byzantine_relays",
    "simdfl.simulation.meter": "simdfl.simulation.recording.meter",
    "simdfl.simulation.naming": "simdfl.simulation.assembly.peer_names",
    "simdfl.simulation.observer": "simdfl.simulation.recording.observer",
    "simdfl.simulation.overlay": "simdfl.simulation.assembly.overlay",
    "simdfl.simulation.placement": "simdfl.simulation.assembly.placement",
    "simdfl.simulation.publication": "simdfl.simulation.recording.publication",
    "simdfl.simulation.quality": "simdfl.simulation.analysis.model_quality",
    "simdfl.simulation.result": "simdfl.simulation.recording.result",
    "simdfl.simulation.sent_gradients": "simdfl.simulation.recording.sent_gradients",
    "simdfl.simulation.spool": "simdfl.simulation.recording.spool",
    "simdfl.simulation.tables": "simdfl.simulation.analysis.tables",
    "simdfl.simulation.timeline": "simdfl.simulation.recording.timeline",
    "simdfl.simulation.turns": "simdfl.simulation.assembly.turns",
    "simdfl.simulation.unused": "simdfl.simulation.unused_settings",
    "simdfl.simulation.updates": "simdfl.simulation.analysis.update_counts",
    "simdfl.spelling": "simdfl.plugins.spelling",
    "simdfl.store": "simdfl.support.store",
    "simdfl.typed_values": "simdfl.inputs.typed_values",
    "simdfl.world.accounts": "simdfl.simulation.analysis.tables",
    "simdfl.world.costs": "simdfl.simulation.analysis.tables",
    "simdfl.world.progress": "simdfl.execution.checkpoints",
}
"""Single modules that have moved. The old path gives the same module object as the new one."""

SPLIT_MODULES = {
    "simdfl.network.compiled": "simdfl.network.compiled.loop",
    "simdfl.protocols.btard": "simdfl.protocols.btard.algorithm",
    "simdfl.protocols.verified.beacon": "simdfl.protocols.verified.beacon.state",
}
"""Modules that have become packages, with the module in each that has their names."""

REPLACED_MODULES = {"simdfl.records.columns_page": "simdfl list columns"}
"""Modules that are gone, with the command that does what they did."""

_SECTIONS = (
    "AdversaryGroup Beacon Chain Contracts DatasetConfig Learning MembershipGroup ModelConfig Network "
    "OptimiserConfig Output Peers Protocol RuleConfig ScheduleConfig Topology"
)
ATTRIBUTES = {
    "simdfl.protocols.verified.beacon.opening": {"HOLD_BLOCKS": "simdfl.protocols.verified.deviations"},
    "simdfl.scenario": dict.fromkeys(_SECTIONS.split(), "simdfl.scenario.sections"),
}
"""By module: names that it no longer defines, with the module that does.

``module:name`` gives a new name, and ``:name`` a new name in the same module."""
ATTRIBUTES["simdfl.simulation.assembly.deadlines"] = dict.fromkeys(
    [
        "queued_s",
        "phase_need",
        "registering",
        "dealing",
        "committing",
        "revealing",
        "recovering",
        "after_turns",
        "hearing",
        "spare_in_hearing",
        "valuing_s",
        "judging_s",
        "checking_s",
        "durations",
        "binding_s",
        "count_outputs",
        "count_dealings",
        "dealt_bytes",
        "spreading_s",
        "showing_s",
        "full_blocks",
        "full_of_votes",
    ],
    "simdfl.simulation.setups.verified.deadlines",
) | dict.fromkeys(
    ["CALL_BLOCKS", "SPARE_S", "BID_BLOCKS", "LATE_LOCK_S", "CROWDING", "MOST_ASKED", "BLOCKS_PER_STEP"],
    "simdfl.parameters",
)
ATTRIBUTES["simdfl.simulation.assembly.chains"] = dict.fromkeys(
    [
        "FUND_GAS_LIMIT",
        "REFUNDED_GAS",
        "CHANNEL_ROUND_S",
        "VOTE_BYTES",
        "SHARE_BYTES",
        "LARGEST_GAS",
        "PROVEN_SCHEME",
        "make_chains",
        "main_profile",
        "fund_rewards",
        "chain_profile",
        "check_gas",
        "check_proofs",
        "sharing_threshold",
        "sharing_bytes",
        "secrets_a_sharing",
        "recovery_bytes",
        "sharing_gas",
    ],
    "simdfl.simulation.setups.verified.chains",
)
ATTRIBUTES["simdfl.results.metrics.measures"] = dict.fromkeys(["FURTHER", "ALONE", "SCORES"], "simdfl.retired")
ATTRIBUTES["simdfl.results.metrics.measures"] |= {"MEASURES": "simdfl.results.text.sweep_sheets"}
ATTRIBUTES["simdfl.results.metrics.measures"] |= dict.fromkeys(
    ["KEY_NAMES", "SILENT", "key_measure"], "simdfl.results.metrics.key_labels"
)
ATTRIBUTES["simdfl.results.sweeps.sweep_tables"] = {"COUNTS": "simdfl.retired"}
ATTRIBUTES["simdfl.results.storage.tables"] = {"MAYBE_EMPTY": "simdfl.retired"}
ATTRIBUTES["simdfl.results.metrics.run_metrics"] = {"SUMMARY": "simdfl.retired"}
ATTRIBUTES["simdfl.results.metrics.measures"] |= {"number": "simdfl.support.formatting"}
ATTRIBUTES["simdfl.results.storage.tables"] |= dict.fromkeys(
    ["LIBRARIES", "collect", "run_identity", "setting_of"], "simdfl.results.storage.collecting"
)
ATTRIBUTES["simdfl.results.storage.tables"] |= dict.fromkeys(
    ["LATER_TABLES", "CONTROLS", "read_folder", "reading", "main_run"], "simdfl.results.storage.folder_reader"
)
ATTRIBUTES["simdfl.results.text.run_sheets"] = dict.fromkeys(
    [
        "LOSS_ROWS",
        "LARGEST_EXPONENT",
        "is_regression",
        "loss_sheet",
        "samples_sheet",
        "metrics_sheet",
        "TESTED_ON",
    ],
    "simdfl.results.text.model_sheets",
)
ATTRIBUTES["simdfl.results.text.run_sheets"] |= dict.fromkeys(["tiles", "overhead_tiles"], "simdfl.retired")
ATTRIBUTES["simdfl.results.metrics.run_overhead"] = {"overhead_tiles": "simdfl.retired"}
ATTRIBUTES["simdfl.plugins.registry"] = dict.fromkeys(["WORDS", "in_words"], "simdfl.plugins.binding")
ATTRIBUTES["simdfl.plugins.registry"] |= {"ALMOST": "simdfl.plugins.subclasses"}
ATTRIBUTES["topologies.files"] = {"READERS": "simdfl.retired"}
ATTRIBUTES["simdfl.simulation.build"] = {"make_shards": "simdfl.retired"}
ATTRIBUTES["simdfl.simulation.assembly.deadlines"] |= {"need_without_chain": "simdfl.retired"}
ATTRIBUTES["simdfl.results.sweeps.conditions"] = dict.fromkeys(
    ["MOST_NAMED", "break_sentences"], "simdfl.retired"
)
ATTRIBUTES["simdfl.lab.exercises"] = dict.fromkeys(
    ["WORDS", "STEPS", "PEERS", "AT_THE_END", "KEPT"], "simdfl.lab.free_text"
)
ATTRIBUTES["simdfl.protocols.btard.algorithm"] = {
    "Case": "simdfl.protocols.btard.disputes",
    **dict.fromkeys(["Foresight", "toss_result"], "simdfl.protocols.btard.coin_toss"),
    **dict.fromkeys(["Accusation", "is_accusation", "make_report"], "simdfl.protocols.btard.verification"),
}
ATTRIBUTES["simdfl.learning.engine.gradients"] = {
    "CALIBRATION_SAMPLES": "simdfl.learning.engine.evaluation",
    "nominal_sizes": "simdfl.learning.sizes",
}
ATTRIBUTES["simdfl.protocols.node.contents"] = {"has_floats": "simdfl.retired"}
ATTRIBUTES["simdfl.learning.engine.local_steps"] = {"with_proximal_term": "simdfl.retired"}
ATTRIBUTES["simdfl.auditing.report"] = dict.fromkeys(
    ["LIMITS", "THIRD_PERCENT", "LARGEST_RADIUS", "LONGEST_STEP"], "simdfl.auditing.weaknesses"
)
ATTRIBUTES["simdfl.auditing.report"] |= {"LEVEL_0": "simdfl.retired"}
ATTRIBUTES["simdfl.testing"] = {"UNPROMISED": "simdfl.testing.rules"} | dict.fromkeys(
    [
        "MEMBERS",
        "N_PEERS",
        "HONEST",
        "START_STEP",
        "STOP_STEP",
        "PERIOD",
        "STEPS",
        "OF_CONTRIBUTORS",
        "OF_CASES",
        "OF_STEPS",
        "Judge",
    ],
    "simdfl.testing.adversaries",
)
_BOUND = "simdfl.simulation.setups.verified.deadlines:planned_byzantine"
ATTRIBUTES["simdfl.simulation.assembly.deadlines"] |= {"most_liars": _BOUND}
ATTRIBUTES["simdfl.simulation.setups.verified.deadlines"] = {"most_liars": _BOUND}
ATTRIBUTES["simdfl.scenario.contract_terms"] = {"assumed_liars": ":assumed_byzantine"}
ATTRIBUTES["simdfl.aggregation.coordinatewise"] = {"check_liars": ":check_f"}
ATTRIBUTES["simdfl.auditing.judging"] = {"TOO_MANY_LIARS": ":TOO_MANY_BYZANTINE"}
ATTRIBUTES["simdfl.auditing.canary_seeds"] = {"LOTS": ":SEEDS_FILE", "read_lots": ":read_canary_seeds"}
ATTRIBUTES["simdfl.results.storage.publication"] = {"lot_record": ":canary_seed_record"}
ATTRIBUTES["simdfl.results.text.run_sentences"] = {"Maker": ":SentenceWriter"}
ATTRIBUTES["simdfl.protocols.verified.peer"] = dict.fromkeys(
    ["AGGREGATE", "UPDATES"], "simdfl.protocols.verified.link_timing"
)
ATTRIBUTES["simdfl.learning.engine.local_steps"] |= dict.fromkeys(
    ["sgd", "momentum", "adam", "Moments", "RoundSums", "SHARED_SQUARE"],
    "simdfl.learning.optimisation.local_optimisers",
)
ATTRIBUTES["simdfl.auditing.inspection"] = {"Base": "simdfl.auditing.anchors"}
ATTRIBUTES["adversaries"] = {"overrides": "simdfl.peers.behaviour:attack_decides"}
ATTRIBUTES["simdfl.simulation.assembly.byzantine_relays"] = {"overrides": "simdfl.peers.behaviour:any_overrides"}
ATTRIBUTES["simdfl.learning.architectures.lenet"] = dict.fromkeys(
    ["NARROW_CHANNELS", "NARROW_PIXELS"], "simdfl.learning.architectures.layers"
)
ATTRIBUTES["simdfl.results.report.sweep_grid"] = {"CHARACTER_EM": "simdfl.results.report.fitting"}
ATTRIBUTES["simdfl.results.metrics.columns"] = dict.fromkeys(
    ["Column", "SHARE", "SIGNED"], "simdfl.results.metrics.column_record"
)

_OF_BEHAVIOURS = {
    "posted": "transcripts are no longer posted on chain; override transcript",
    "recomputed": "a challenger discloses no gradient, as every voter recomputes it; override accuses or votes",
    "spam": "junk transactions are sent through Powers; override acts_freely, as the attack block_spam does",
}
HOOKS = dict.fromkeys(("Behaviour", "Byzantine", "Fault"), _OF_BEHAVIOURS)
"""By base class: methods that are no longer called."""

COLUMNS = {"honest_ejected": "honest_unseated", "overhead_bytes_ratio": "assurance_bytes_share"}
"""Columns of result tables that were renamed."""


# ---- flags


@dataclass(frozen=True)
class OldFlag:
    """A flag with a value: its `successor`, or None; what the user should know; whether the command can go on."""

    successor: str | None
    why: str
    is_refused: bool = False


FLAGS = {
    "audit": {
        "--samples": OldFlag("--steps", "level 1 draws whole steps, not single gradients"),
        "--budget": OldFlag("--time", "an audit that needs longer ends as not derived"),
        "--dealings": OldFlag(None, "every level executes the beacon's contract with all its disputes"),
        "--resume": OldFlag(None, "an audit keeps no progress; use --level 1 for a shorter one"),
        "--expect": OldFlag(None, "a run is named by its chain; give that one's head with --head", True),
        "--html": OldFlag(None, "an audit writes no page; use --json, or redirect its output", True),
    }
}
"""By command."""


# ---- scenario keys


@dataclass(frozen=True)
class OldKey:
    """A key that is gone: the `default` that it had, and what holds `instead`."""

    default: Any
    instead: str


_ONE_EXCHANGE = "peers exchange whole gradients in one phase, within contracts.reveal_s"
_CLIPPING = "CenteredClip has a fixed stopping rule, which every auditor must share"
_TOLERANCE = "the tolerance follows from protocol.arithmetic.relative_error alone"
_TCP = "network.transport decides how flows share a link"
_DEMAND = "the others' transactions follow from chain.demand.load and cap_wei alone"
_NO_POSTING = "transcripts are gossiped, with their commitment on chain; see also beacon.verification"

REMOVED_KEYS = {
    "beacon.tolerated_percent": OldKey(
        33, "beacon.threshold_percent decides how many secrets a transcript packs"
    ),
    "beacon.transcripts": OldKey("gossip", _NO_POSTING),
    "chain.access_latency_ms": OldKey(50.0, "peers reach the chain with a fixed latency"),
    "chain.base_fee_wei": OldKey(None, "it is part of chain.profile, which may be a ChainProfile of your own"),
    "chain.blob_market": OldKey(None, _NO_POSTING),
    "chain.demand.gas_each": OldKey(100_000, _DEMAND),
    "chain.demand.spread": OldKey(1.0, _DEMAND),
    "chain.demand.tip_wei": OldKey(None, _DEMAND),
    "contracts.aggregate_s": OldKey(90, f"there is no phase for aggregates, as {_ONE_EXCHANGE}"),
    "contracts.cheating_gain_wei": OldKey(
        None, "the stake is contracts.deposit_wei; 'simdfl incentives' prints the gain that it outweighs"
    ),
    "contracts.contribution.truncation": OldKey(0.0, "every permutation is valued to its end"),
    "contracts.dispute_window": OldKey(8, "a step can be disputed for 8 steps"),
    "contracts.jury_size": OldKey(0, "all active peers vote in every dispute, as a small jury can be captured"),
    "contracts.minimum_peers": OldKey(4, "contracts.assumed_byzantine decides how few peers abort a job"),
    "contracts.report_s": OldKey(20, f"there is no phase for projections and norms, as {_ONE_EXCHANGE}"),
    "learning.dataset.folder": OldKey(None, "data files are looked for in the environment's SIMDFL_DATA"),
    "network.bursts": OldKey(None, "losses are independent; network.schedule makes episodes of loss"),
    "network.churn": OldKey(None, "peers come and go by the fault churn, which counts in steps"),
    "network.clock_skew_ms": OldKey(0.0, "clocks are exact; the fault late makes peers miss deadlines"),
    "network.congestion_s": OldKey(None, _TCP),
    "network.flows": OldKey("in_turn", _TCP),
    "network.initial_window": OldKey(10, _TCP),
    "network.nat": OldKey(None, "every peer can be dialled; give a topology without the links that NAT forbids"),
    "network.validate_ms": OldKey(0.1, "relays take a fixed time to check a message"),
    "output.perfetto_copies": OldKey(5000, "a timeline is thinned to a fixed number of copies"),
    "protocol.anchoring.challenge_s": OldKey(600, "anchors are signed by a majority, and not challenged"),
    "protocol.anchoring.round_ms": OldKey(500.0, "the sidechain's pace follows from its links"),
    "protocol.arithmetic.absolute": OldKey(0.0, _TOLERANCE),
    "protocol.arithmetic.calibration_pairs": OldKey(10_000, _TOLERANCE),
    "protocol.arithmetic.false_alarm": OldKey(0.001, _TOLERANCE),
    "protocol.arithmetic.spread": OldKey(0.5, _TOLERANCE),
    "protocol.clip_iterations": OldKey(500, _CLIPPING),
    "protocol.clip_tolerance": OldKey(1e-6, _CLIPPING),
    "protocol.gossip.fanout": OldKey(1, "async_gossip sends a model to one neighbour"),
    "protocol.gossip.merge": OldKey("sum_weight", "async_gossip merges models by sum weights, as GoSGD does"),
    "protocol.projections": OldKey(1, "btard checks one projection, and verified needs none"),
}
"""Keys without a successor of the same meaning; ``scenario/parsing/old_keys.py`` translates some in part."""

MOVED_KEYS: dict[str, tuple[str, dict[Any, Any]]] = {
    "learning.lanes": ("learning.model.params.lanes", {}),
    "network.slow_start": ("network.transport", {True: "tcp", False: "ideal"}),
    "output.messages": ("output.audit", {}),
}
"""Keys with their successor, and the values that differ there."""


# ---- values


@dataclass(frozen=True)
class OldValue:
    """A value with its `successor`; `differs` says how results do, and is empty for a mere new name."""

    successor: str
    differs: str = ""


_NO_TABLE = "that table is no longer shipped"
_NO_PULL = "gossip by periodic pulls is no longer simulated"
_NO_SOURCE = "that block source is no longer simulated, so blocks come at chain.block_time_s"

VALUES = {
    "beacon.scheme": {"albatross": OldValue("pvss_ldei", "it packs secrets into one transcript in the same way")},
    "chain.source.name": {"bft": OldValue("slots", _NO_SOURCE), "recorded": OldValue("slots", _NO_SOURCE)},
    "network.bandwidth": {"jabs": OldValue("simblock_2019", _NO_TABLE)},
    "network.fidelity": {"arrival": OldValue("kernel", "it moves every copy, and estimates no arrival")},
    "network.gossip.name": {"pull": OldValue("announce_pull", _NO_PULL), "push_pull": OldValue("push", _NO_PULL)},
    "network.latency": dict.fromkeys(
        ("ethshadow", "ibmcloud_2024", "wonderproxy_2020"), OldValue("aws_2025", _NO_TABLE)
    ),
    "protocol.anchoring.policy": {
        "dispute": OldValue("epoch", "a challenge window was unsound, so a majority signs each anchor")
    },
}
"""By key. Where a section's ``name`` is replaced, its ``params`` go with it."""

DEFAULTS = {"network.fidelity": "event"}
"""Former defaults of keys that no manifest declares. Today's must give the same results and the same digest."""

ATTACKS = {"bribed_juror": "bribed_judge"}
"""Attacks that were renamed; they count wherever an attack is named."""
