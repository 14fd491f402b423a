"""The supervisor of a live run: it starts node and peers, calls for a block in every slot, and records them.

It plays the job's owner and the chain's consensus, and passes nothing from one peer to another but their ports.
"""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from itertools import count

from simdfl.chain.account import Owner
from simdfl.crypto.signatures import Keypair
from simdfl.errors import ProtocolAborted, UserError
from simdfl.learning.engine.gradients import TrainingDivergedError
from simdfl.live.anvil import running_anvil
from simdfl.live.children import Child, running_peers
from simdfl.live.deployment import deploy, programs
from simdfl.live.journal import Plan, Recording
from simdfl.live.replica import Replica
from simdfl.live.rpc import Rpc, to_hex
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.contract_terms import deadlines
from simdfl.simulation import World
from simdfl.simulation.setups.verified.chains import fund_rewards
from simdfl.simulation.world import CLOSING_BLOCKS

POLL_S = 0.05
STOPPING_S = 60.0
"""How long a peer may take for its last report."""

Say = Callable[[str], object]


def record(
    scenario: Scenario,
    world: World,
    chain: Replica,
    anvil: str,
    say: Say,
    kills: Mapping[int, int],
    limit_s: float,
) -> Recording:
    """Run a scenario in real processes, and return what happened.

    Parameters
    ----------
    scenario : Scenario
        From which each peer builds its job.
    world : World
        Built from it, and not started.
    chain : Replica
        Of that world; it signs the owner's transaction.
    anvil : str
        Path of the node's program.
    say : callable
        Gets a line of progress now and then.
    kills : mapping of int to int
        By peer, the number of steps after which its process gets SIGKILL.
    limit_s : float
        The job is aborted once it has taken longer.

    Raises
    ------
    UserError
        If a peer's process ends before the job begins, or the node ends before the job does.
    """
    with running_peers(scenario) as children:
        say(f"Peers 0 to {len(children) - 1} are processes {', '.join(str(c.process.pid) for c in children)}.")
        say("Loading the contracts; the first time, compiling them takes half a minute.")
        programs()
        try:
            return asyncio.run(_Supervisor(world, chain, children, say, kills).run(anvil, limit_s))
        except ConnectionError as error:
            raise UserError("anvil has ended before the job, so nothing was written; run it again") from error


class _Supervisor:
    """One run, from the deployment to the peers' last reports."""

    def __init__(
        self, world: World, chain: Replica, children: Sequence[Child], say: Say, kills: Mapping[int, int]
    ) -> None:
        self._world, self._chain, self._children, self._say, self._kills = world, chain, children, say, kills
        self._steps = 0

    async def run(self, anvil: str, limit_s: float) -> Recording:
        chain, children, profile = self._chain, self._children, self._chain.profile
        async with running_anvil(anvil, chain.place.chain_id, profile.gas_limit) as (port, rpc):
            deployed = await deploy(rpc, chain.place, chain.job.terms, chain.job.balances, profile.base_fee_wei)
            node = await rpc.ask("web3_clientVersion")
            recording = Recording([child.journal for child in children], deployed, node)
            self._say(f"The contracts are deployed on {node}, port {port}.")
            await self._fund(rpc)
            await self._until_all(lambda child: child.listening is not None)
            for child in children:
                child.tell(Plan(self._ports(), port, deployed))
            await self._until_all(lambda child: child.is_connected)
            try:
                await self._make_blocks(rpc, recording, limit_s)
            except (ProtocolAborted, TrainingDivergedError) as error:
                recording.error = error
            await self._stop()
        return recording

    async def _fund(self, rpc: Rpc) -> None:
        """Send the owner's transaction that fills the reward pool."""
        sent: list[bytes] = []
        self._chain.submit = lambda transaction, raw: sent.append(raw)
        owner = Keypair.from_seed(Rng(self._world.scenario.seed).key("owner"))
        fund_rewards(self._chain, Owner(owner, self._chain))
        await rpc.ask("eth_sendRawTransaction", to_hex(sent[0]))

    async def _until_all(self, is_ready: Callable[[Child], bool]) -> None:
        """Wait for all peers to reach a stage of their start, however slow the machine is."""
        while not all(map(is_ready, self._children)):
            await asyncio.sleep(POLL_S)
            for child in (child for child in self._children if child.is_gone):
                raise child.error or UserError(
                    f"the process of peer {child.index} has ended before the job began, most often for lack of "
                    "memory; use fewer peers or a smaller model"
                )

    def _ports(self) -> dict[int, int]:
        """Return where the peers listen, if all have built the same job as this process."""
        told = {child.index: child.listening for child in self._children if child.listening is not None}
        if any(listening.first_hash != self._chain.chain_id for listening in told.values()):
            raise UserError(
                "the peers' processes get other data, weights or bits from this scenario than this one does; "
                "make your own code deterministic, and run it by the command simdfl live"
            )
        return {index: listening.port for index, listening in told.items()}

    async def _make_blocks(self, rpc: Rpc, recording: Recording, limit_s: float) -> None:
        """Start the peers, and make a block in every slot until they are done.

        Raises
        ------
        ProtocolAborted
            If no transaction comes for longer than any deadlines can explain, or after `limit_s`.
        """
        zero_s, block_s = time.monotonic(), self._chain.profile.block_time_s
        for child in self._children:
            child.tell(zero_s)
        self._say(f"The job begins; dealing the first secrets takes {self._chain.job.terms.deal_s} s.")
        slot, active_s, ends_s = 0, 0.0, float("inf")
        all_deadlines_s = sum(deadlines(self._world.scenario).values())
        for number in count(recording.deployed.last_block + 1):
            slot = max(slot + 1, int((time.monotonic() - zero_s) / block_s))  # a stalled machine misses slots
            while (now_s := time.monotonic() - zero_s) < slot * block_s:
                self._watch(now_s)
                await asyncio.sleep(min(POLL_S, slot * block_s - now_s))
            await rpc.ask("evm_mine", int(slot * block_s))
            recording.blocks.append((now_s, block := await rpc.block(number)))
            active_s = now_s if block["transactions"] else active_s
            self._watch(now_s)
            busy = {child.index for child in self._children if not (child.is_done or child.is_gone)}
            if not busy & self._world.honest:  # Byzantine peers may wait for ever
                ends_s = min(ends_s, now_s + (all_deadlines_s if busy else CLOSING_BLOCKS * block_s))
            if now_s >= ends_s:
                return
            if now_s > limit_s:
                raise ProtocolAborted(f"not done after {limit_s:.0f} seconds", self._steps)
            if now_s - active_s > 2 * all_deadlines_s + self._chain.job.terms.pause_s:
                raise ProtocolAborted(f"no progress for {now_s - active_s:.0f} seconds", self._steps)

    def _watch(self, now_s: float) -> None:
        """Tell of progress and of processes that have died, kill those that are due, and raise a peer's error."""
        for child in self._children:
            if child.error is not None:
                raise child.error
            if child.is_gone and child.journal.died_s is None:
                child.journal.died_s = now_s
                self._say(f"{now_s:5.1f} s: the process of peer {child.index} has ended.")
            if child.steps > self._steps:
                self._steps = child.steps
                self._say(f"{now_s:5.1f} s: step {self._steps} of {self._chain.job.terms.steps}")
            if child.steps >= self._kills.get(child.index, float("inf")):
                child.process.kill()

    async def _stop(self) -> None:
        """Ask all peers for their last reports, after which they end."""
        until_s = time.monotonic() + STOPPING_S
        for child in self._children:
            child.tell(None)
        while time.monotonic() < until_s and not all(child.is_gone for child in self._children):
            await asyncio.sleep(POLL_S)
