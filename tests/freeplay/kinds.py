"""What kind of run is played: each setting is a moment of its own on the tape; number 0 is the plain choice."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from contracts_model.terms import most_byzantine
from simdfl.scenario import Scenario, loads
from tests.freeplay.campaign import Player
from tests.support.small_runs import NO_GRACE, PENALISING, SAMPLED

RUN = """
name: free_world
learning: {dataset: {name: synthetic, params: {n_train: 200, n_test: 100, dim: 4, n_classes: 3}},
  model: {name: logistic}, batch_size: 4, evaluate_every: 100}
"""
SGD = "optimiser: {name: sgd, learning_rate: 0.1}"
TOP_K = "learning.compression={name: top_k, params: {chunk: 5, keep: 2}}"
TOLERANT = "protocol.arithmetic={name: tolerant, relative_error: 0.0001}"
UPDATES = (
    (),
    (f"learning.local_steps={{count: 2, {SGD}}}", TOP_K),
    (TOLERANT,),
    (TOLERANT, f"learning.local_steps={{count: 4, stretches: 2, {SGD}}}", TOP_K),
)
UPDATES_WITHOUT_EVIDENCE = ((), (f"learning.local_steps={{count: 2, {SGD}}}",))
CHECKED = ("protocol.canary_permille=0", "learning.privacy.data=public")
"""With these, a job derives checkers for every gradient, rollbacks and repeats."""
BEACONS = (
    (),
    ("beacon.threshold_percent=50",),
    ("beacon.scheme=pvss_scrape",),
    ("beacon.scheme=pvss_schoenmakers",),
    ("beacon.verification=on_chain",),
    ("beacon.scheme=commit_reveal",),
    ("beacon.scheme=randao",),
    ("beacon.scheme=ideal",),
)
LINES = (
    (),
    ("network.latency_ms=200",),
    ("network.uplink_mbps=5", "network.downlink_mbps=5", "learning.nominal_parameters=20000"),
    ("network.loss=0.05",),
    ("learning.nominal_parameters=3000000",),
)
CHAINS = (
    (),
    ("chain.profile=arbitrum",),
    ("chain.profile=ethereum_l1", "chain.source={name: slots, params: {missed: 0.05}}"),
    ("chain.source={name: poisson, params: {propagation_s: 0}}",),
    ("chain.demand={load: 1.5}", "chain.expiry_s=120"),
)
DEVICES = (
    (),
    ("peers.speed_spread=0.5", "learning.nominal_parameters=1000", "learning.nominal_flops=1e10"),
)
REWARDS = (
    (),
    ("contracts.contribution={percent: 50, every: 2, permutations: 2, records: 4}",),
)
MEMBERS = (
    (),
    ("membership=[{join_step: 1}]",),
    ("membership=[{leave_step: 2}]",),
    ("membership=[{join_step: 2}, {leave_step: 3}]",),
)
UNUSUAL = 0.4
"""How often a setting is not the plain one."""


@dataclass(frozen=True)
class Kind:
    """A kind of run, and how much the player may do in it."""

    scenario: Scenario
    liars: frozenset[int]
    weak: frozenset[int]
    """Honest peers that may be offline for long; each takes the place of a liar."""
    deepest_fork: int
    late_blocks: int
    """So many blocks later the calls of every other honest peer come."""


def choose[Choice](player: Player, setting: str, *choices: Choice) -> Choice:
    """Return what the tape chooses."""
    tape, rng = player.tape, player.rng
    moment = f"setting: {setting}"
    if rng is not None and moment not in tape.rows:
        is_usual = rng.random() > UNUSUAL
        tape.put(moment, (len(choices) if is_usual else int(rng.integers(1, 1000)),))
    return choices[tape.at(moment).pick(len(choices))]


def replaying(player: Player) -> list[str]:
    """Return the changes that make the peers of a job with checkers carry state."""
    rounds = "learning.local_steps={count: 2, optimiser: {name: adamw, learning_rate: 0.01}}"
    return [
        "protocol.validators=0",
        f"protocol.replay_steps={choose(player, 'steps of a period', 8, 4, 3)}",
        *choose(player, "carried state", (TOP_K,), (TOP_K, rounds), (rounds,)),
    ]


def _long_outage(player: Player, n: int, b: int, m: int, steps: int) -> str:
    """Return the override for honest peers that crash, for long or for good; often all that a job can spare."""
    spare = n - (2 * b + 1 + (m > 0))
    count = choose(player, "honest peers that crash", spare, 0, min(1, spare))
    step = choose(player, "step of the crash", *range(1, steps))
    back = choose(player, "seconds until they return", "{return_after_s: 1000}", "{}", "{return_after_s: 300}")
    crash = f"{{name: crash, peers: {list(range(count))}, start_step: {step}, params: {back}}}"
    return f"faults=[{crash if count else ''}]"


def make_kind(
    player: Player,
    pauses: bool = False,
    has_sums: bool = False,
    checks_all: bool = False,
    has_grace: bool = False,
    last_changes: Sequence[str] = (),
) -> Kind:
    """Return the kind of run that the tape names. In a job that `pauses`, all honest peers may be away.

    So they may in one that `checks_all` gradients and rolls back; it needs no evidence and has no canaries.
    """
    n = choose(player, "peers", 5, 6, 7, 8, 9, 10)
    m = choose(player, "validators", 1, 2)
    steps = choose(player, "steps", 4, 5, 6, 7, 11)
    if checks_all:
        m, steps = m - 1, 2 * steps
    block_s = choose(player, "seconds between blocks", 1, 4)
    finality = choose(player, "blocks until peers hear of one", 0, 1, 3)
    deepest_fork = choose(player, "blocks that a fork can undo", 0, 1, 3)
    beacon = choose(player, "beacon", *(BEACONS[:5] if pauses or checks_all else BEACONS))
    in_channel = choose(player, "contracts run among the peers", False, True) and not (pauses or has_sums)
    outputs = choose(player, "outputs of an epoch", 16, 8) * (1 + in_channel)  # there, steps are short
    waits = deepest_fork + max(deepest_fork, finality)
    chains = CHAINS[:-1] if checks_all else CHAINS  # outside demand makes the hours of an outage slow to simulate
    chain = choose(player, "chain", *chains) or (
        f"chain.block_time_s={block_s}",
        f"chain.finality_blocks={finality}",
    )
    late_blocks = choose(player, "blocks by which honest calls come later", 0, 4, 7)
    lines = choose(player, "lines", *LINES)
    is_slow = chain in CHAINS or late_blocks or "network.uplink_mbps=5" in lines
    is_plain = "beacon.verification=on_chain" not in beacon and not is_slow
    deal_s = max((12 + 2 * waits) * block_s, 14 + 2 * in_channel) if is_plain else "null"
    data = choose(player, "data", "public", "private")
    members = choose(player, "members that come late or leave", *MEMBERS)
    n_moving = sum(member.count("_step") for member in members)
    b = most_byzantine(n, m)
    n_weak = choose(player, "honest peers that may be offline for long", 0, 1)
    if pauses or checks_all or "beacon.scheme=commit_reveal" in beacon:
        n_weak = 0  # there, who is offline at the wrong time loses its deposit
    liars = range(n - b + n_weak, n)
    n += n_moving  # the job must stand its liars without them
    planted = choose(player, "planted errors", 0, 300) * ("beacon.scheme=ideal" not in beacon)
    updates = UPDATES[:1] if checks_all else UPDATES[:2] if has_sums else UPDATES
    changes = [
        f"peers.count={n}",
        f"protocol.validators={m}",
        f"protocol.steps={steps}",
        "beacon.group=ideal",
        f"beacon.epoch_outputs={outputs}",
        f"contracts.deal_s={deal_s}",
        f"contracts.assumed_byzantine={b}",
        f"contracts.probation_steps={choose(player, 'steps on probation', 1, 2)}",
        f"protocol.canary_permille={planted}",
        f"learning.privacy.data={data}",
        f"protocol.anchoring.policy={('step', 'epoch')[in_channel]}",
        *choose(player, "updates", *updates),
        *chain,
        *beacon,
        *lines,
        *choose(player, "devices", *DEVICES),
        *members,
        *choose(player, "rewards", *(REWARDS[:1] if has_sums else REWARDS)),
    ]
    if has_sums:
        changes.append("protocol.exchange=partitioned")
    if pauses:
        changes += ["contracts.absence=pause", f"contracts.pause_s={1200 if checks_all else 4000}"]
    else:
        changes.append(PENALISING)
    changes.append("contracts.grace_percent=25" if has_grace else NO_GRACE)
    if checks_all:
        changes += [*CHECKED, *choose(player, "updates without evidence", *UPDATES_WITHOUT_EVIDENCE)]
        changes.append(_long_outage(player, n - n_moving, b, m, steps))
    else:
        changes.append(SAMPLED)
    if liars:
        name = "FreeVoter" if checks_all else "FreePeer"
        changes.append(f"adversaries=[{{name: 'tests.freeplay.free_peer:{name}', peers: {list(liars)}}}]")
    if deepest_fork:  # forks are the player's; this one never comes, and says how deep they are at most
        changes.append(f"chain.reorgs=[{{at_s: 1000000, depth: {deepest_fork}}}]")
    overlay = choose(player, "overlay", "{name: complete}", "{name: random_regular, params: {degree: 4}}")
    changes.append(f"topology={overlay}")
    seed = choose(player, "seed", *range(100))
    scenario = loads(RUN, "free_world", [*changes, *last_changes], seed=seed).scenario
    weak = range(n if pauses or checks_all else n_weak)
    return Kind(scenario, frozenset(liars), frozenset(weak), deepest_fork, late_blocks)
