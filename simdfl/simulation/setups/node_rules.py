"""``protocol.rule`` for a protocol written as a node, made when the node first asks for it."""

from collections.abc import Sequence
from functools import cached_property

import networkx as nx
import numpy as np

from simdfl.aggregation import GossipRule, Rule, make_rule
from simdfl.aggregation.contract import needs_all_rows
from simdfl.errors import UserError
from simdfl.limits import check_memory
from simdfl.protocols.partners import Partners, make_partners
from simdfl.scenario.sections import RuleConfig
from simdfl.simulation.privacy.differential_privacy import check_rule
from simdfl.simulation.setups.baseline import make_server_rule, most_tolerant
from simdfl.simulation.setups.gossip import make_rules, most_byzantine_in_a_step
from simdfl.simulation.world import World


class NodeRules:
    """The :class:`~simdfl.protocols.node.job.Rules` of a run whose peers hear these `sources`."""

    def __init__(self, world: World, sources: Sequence[Sequence[int]]) -> None:
        self._world, self._section = world, world.scenario.protocol.rule
        self._byzantine = most_byzantine_in_a_step(world, sources)

    def for_peers(self, size: int) -> Rule:
        """Return the aggregator of `size` peers' vectors; f follows the cohort, or the worst neighbourhood."""
        world, section = self._world, self._section
        if world.traits.has_server:
            rule = make_server_rule(world.scenario, size if size < world.scenario.peers.count else None)
        else:
            rule = make_rule(section.name, section.params, size, self._byzantine, section.then, "protocol.rule")
        return self._in_effect(rule)

    def for_groups(self, size: int) -> Rule:
        """Return the aggregator of `size` groups' means; each Byzantine client may spoil one of them."""
        byzantine = self._world.scenario.expected_byzantine
        make_server_rule(
            self._world.scenario, None, 0
        )  # what is wrong without groups is refused in its own words
        try:
            rule = most_tolerant(self._section, size, min(byzantine, (size - 1) // 2), 0)
        except UserError as error:
            raise UserError(f"{error} (its inputs are the means of groups of clients, here {size})") from error
        if needs_all_rows(rule):
            raise UserError(
                f"protocol.rule.name: {self._section.name!r} tells clients apart, and the server sees only the "
                "means of groups; use a rule such as mean or median"
            )
        return self._in_effect(rule)

    def _in_effect(self, rule: Rule) -> Rule:
        if needs_all_rows(rule):
            check_memory(self._world.training.n_parameters, self._world.scenario.peers.count)
        self._world.rule = rule
        check_rule(self._world)
        return rule

    def share_of(self, peers: Sequence[int]) -> float:
        """Return the weight that the rule gives some peers among all."""
        return float(self._shares[list(peers)].sum())

    @cached_property
    def _shares(self) -> np.ndarray:
        n, samples_of = self._world.scenario.peers.count, self._world.training.engine.samples_of
        weights = np.array([*map(samples_of, range(n))]) if _weighs_by_samples(self._section) else np.ones(n)
        return weights / weights.sum()

    def for_mixing(self, peer: int) -> tuple[GossipRule, Partners]:
        """Return a peer's gossip rule, and the mixing weights."""
        rules, partners = self._gossip
        return rules[peer], partners

    @cached_property
    def _gossip(self) -> tuple[list[GossipRule], Partners]:
        overlay = self._world.network.overlay
        follows = self._world.traits.follows_directions
        partners = make_partners("all", overlay if follows else nx.complete_graph(len(overlay)))
        return make_rules(self._world, partners, self._byzantine), partners


def _weighs_by_samples(section: RuleConfig | None) -> bool:
    return section is not None and (section.name == "weighted_mean" or _weighs_by_samples(section.then))
