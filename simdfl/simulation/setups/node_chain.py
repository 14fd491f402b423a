"""The chain of a protocol that is written as a node: its terms, its accounts, and the notices about it."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import ceil
from typing import Any

from contracts_model.runtime import Contract
from contracts_model.terms import Terms
from simdfl.chain.compiled.contract import Compiled, given_value_wei, require_evm
from simdfl.chain.compiled.settings import PUBLIC_CHAIN, EvmSettings
from simdfl.chain.host import ChainHost
from simdfl.chain.own_contracts import EventClient, OwnChain
from simdfl.chain.own_deployment import OwnDeployment
from simdfl.chain.profiles import ChainProfile
from simdfl.crypto.beacon import BeaconScheme, make_beacon
from simdfl.crypto.signatures import Keypair
from simdfl.errors import UserError
from simdfl.notices import Notice
from simdfl.protocols.node.beacon import NodeBeacon
from simdfl.protocols.node.job import NodeJob
from simdfl.scenario.conflicts import HALF_PERCENT
from simdfl.scenario.contract_terms import deadlines, threshold_percent
from simdfl.scenario.sections import Chain
from simdfl.simulation.assembly.chains import given_profile
from simdfl.simulation.world import Chains, World
from simdfl.support.store import Nothing
from simdfl.units import ETHER

BALANCE_WEI = 1_000 * ETHER
"""Of each account, unless the stake is more than half of that."""
KEYS_OF_TERMS = {
    "deposit_wei": "contracts.deposit_wei",
    "reward_wei": "contracts.reward_wei",
    "validators": "protocol.validators",
}
EVM_KEYS = ("chain.max_code_bytes", "chain.genesis_timestamp_s")
"""The keys that only compiled contracts notice."""


def add_chain(world: World, job: NodeJob, kinds: Mapping[str, Any]) -> None:
    """Deploy the contracts on a chain on which every peer, and the owner, has a funded account."""
    section = world.scenario.contracts
    terms = _make_terms(world, job)
    pool_wei = section.reward_wei * terms.n_peers * terms.steps
    balances = dict.fromkeys(terms.members, max(BALANCE_WEI, 2 * section.deposit_wei))
    balances[terms.owner] = BALANCE_WEI + pool_wei
    given = world.scenario.chain
    profile = _profile_of(given)
    limits = profile.gas_limit, profile.tx_gas_cap, given.max_code_bytes
    settings = EvmSettings(given.genesis_timestamp_s, *limits, profile.base_fee_wei)
    chain = OwnChain(
        world.env,
        world.network,
        make_deployment(job.name, kinds, terms, balances, pool_wei, settings),
        profile,
        world.observer.recorder,
        rng=job.rng,
        server=job.owner and job.owner.inbox,
    )
    if any(isinstance(kind, Compiled) for kind in kinds.values()):
        job.genesis_timestamp_s = given.genesis_timestamp_s
        job.used.update(EVM_KEYS)
    if job.wait_s < (answer_s := chain.profile.answer_s()):
        raise UserError(
            f"contracts.reveal_s: a transaction may need {answer_s:.0f} s to become final, so the waits of "
            f"{job.name} for events would end before they come; raise it, or leave it out"
        )
    world.chains = Chains(chain)
    world.others.append(chain)
    for host in job.hosts:
        host.chain = EventClient(host.index, host.keypair, chain, world.network, host.inbox)
        host.chain.on_served = job.on_served
    world.late_notices.append(lambda: _notices(chain, job))


def _profile_of(section: Chain) -> ChainProfile:
    """Return the chain's profile with the scenario's cap on a transaction's gas."""
    profile, cap = given_profile(section), section.tx_gas_cap
    if cap is not None and cap > profile.gas_limit:
        raise UserError(
            f"chain.tx_gas_cap: a transaction of {cap:,} gas fits no block of {profile.gas_limit:,}; raise "
            "chain.gas_limit too"
        )
    return profile if cap is None else replace(profile, tx_gas_cap=cap)


def make_deployment(
    protocol: str,
    kinds: Mapping[str, Any],
    terms: Terms,
    balances: dict[bytes, int],
    pool_wei: int,
    settings: EvmSettings = PUBLIC_CHAIN,
) -> OwnDeployment:
    """Return the deployed contracts of a protocol; the owner also gets the ether that constructors are given."""
    are_contracts = isinstance(kinds, dict) and all(
        isinstance(name, str)
        and (isinstance(kind, Compiled) or (isinstance(kind, type) and issubclass(kind, Contract)))
        for name, kind in kinds.items()
    )
    if not are_contracts or "treasury" in kinds:
        raise UserError(
            f"protocol.name: {protocol}.contracts must be a dict from names, other than treasury, "
            "to subclasses of contracts_model.runtime.Contract or instances of Compiled"
        )
    host = ChainHost(make_beacon("ideal", "ideal"))
    if compiled := {name: kind for name, kind in kinds.items() if isinstance(kind, Compiled)}:
        require_evm()
        from simdfl.chain.compiled.deployment import EvmDeployment

        given_wei = sum(given_value_wei(name, kind, terms) or 0 for name, kind in compiled.items())
        funded = balances | {terms.owner: balances[terms.owner] + given_wei}
        return EvmDeployment(terms, host, funded, kinds=kinds, pool_wei=pool_wei, settings=settings)
    return OwnDeployment(terms, host, balances, kinds=kinds, pool_wei=pool_wei)


def _make_terms(world: World, job: NodeJob) -> Terms:
    """Return the terms; those that only ``verified`` has are at their least."""

    class WatchedTerms(Terms):
        """Terms that note which scenario keys the protocol has read."""

        tx_gas_cap = world.scenario.chain.tx_gas_cap

        @property
        def genesis_timestamp_s(self) -> int:
            job.used.add("Unix time")
            return world.scenario.chain.genesis_timestamp_s

        def __post_init__(self) -> None:
            """Accept any terms: the limits of the shipped contracts do not apply."""

        def __getattribute__(self, name: str) -> Any:
            if name in KEYS_OF_TERMS:
                job.used.add(KEYS_OF_TERMS[name])
            return super().__getattribute__(name)

    scenario = world.scenario
    longest_s: dict[str, Any] = deadlines(scenario) | {"reveal_s": ceil(job.wait_s)}
    return WatchedTerms(
        job.rng.key("run"),
        Keypair.from_seed(job.rng.key("owner")).address,
        tuple(peer.keypair.address for peer in job.peers),
        job.steps,
        validators=scenario.protocol.validators,
        byzantine=0,
        window=2,
        epoch_outputs=2,
        deposit_wei=scenario.contracts.deposit_wei,
        reward_wei=scenario.contracts.reward_wei,
        reporter_percent=0,
        **longest_s,
    )


def beacon_of(world: World, job: NodeJob, cache: Nothing) -> NodeBeacon:
    """Return the scenario's beacon; each of its sharings serves one output."""
    section = world.scenario.beacon
    scheme = make_beacon(section.scheme, section.group)
    if isinstance(scheme, BeaconScheme):
        scheme.store = cache
    percent = threshold_percent(world.scenario, len(job.peers)) if section.threshold_percent else HALF_PERCENT
    return NodeBeacon(job, scheme, percent, section.paired)


def _uses_pool(contracts: OwnDeployment) -> bool:
    """Return whether a constructor has taken the reward pool, or a Python contract has paid out of it."""
    if (holder := contracts.pool_holder) is None:
        return False
    left_wei = contracts.wallets.of(contracts.addresses[holder])
    return isinstance(contracts.kinds[holder], Compiled) or left_wei < contracts.pool_wei


def _notices(chain: OwnChain, job: NodeJob) -> Iterator[Notice]:
    """Yield the notices about the chain; those about unused keys come after them."""
    if _uses_pool(chain.job):
        job.used.add(KEYS_OF_TERMS["reward_wei"])
    yield from chain.reverts()
    has_two_clocks = job.genesis_timestamp_s and chain.job.has_read_time() and "now_s" in job.used
    if has_two_clocks and "Unix time" not in job.used:
        yield Notice(
            f"Compiled contracts see Unix time, whereas {job.name} reads now_s, which counts from 0; if it "
            "compares the two, add terms.genesis_timestamp_s to now_s, or set chain.genesis_timestamp_s: 0.",
            "unix_time",
        )
    for name in sorted(chain.job.with_plain_state):
        yield Notice(
            f"The contract {name!r} keeps state in plain attributes or mutable values, whose writes are "
            "estimated and whose reads are free; to compare its gas, keep numbers, bytes or tuples in a Mapping "
            "or Variable of contracts_model.storage.",
            "plain_state",
        )
    if calls := [call for host in job.hosts for call in host.chain.unaffordable()]:
        yield Notice(
            f"{len(calls):,} transactions, such as one to {calls[0].contract}.{calls[0].function}, cost more "
            "than their senders own, and block their later ones; lower value_wei, or the fees.",
            "unaffordable",
        )
