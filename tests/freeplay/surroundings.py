"""What happens around the peers: lines that fail, messages that come late, and forks of the chain.

The player decides when. Honest peers must stand any outage of a second, gradients that take a quarter of their
deadline, messages and calls that are held up for eight blocks in a phase, and forks that are no deeper than the
chain says.
Who is *weak* may also be offline for long.
"""

from __future__ import annotations

from collections import Counter

from simdfl.chain.block import Block
from simdfl.simulation import World
from tests.freeplay.campaign import Player
from tests.freeplay.kinds import Kind
from tests.support.interference import delay_calls, delay_next_gradient, hold_up

SOON_S = (0.0, 0.05, 0.5, 1.5)
"""So long after a block a line fails."""
SHORT_S, LONG_S = 1.0, (1.0, 30.0, 120.0, 400.0)
"""In the peers' channel, where steps take a second, a short outage lasts for one block."""
REST_S = 20.0
"""So long a line works before it fails again."""
DELAYS = (0.1, 0.25)
"""For this part of the deadline a gradient is held back."""
HELD_BLOCKS = 8
"""For so many blocks in a phase, messages and calls may be held up."""
HELD_TOPICS = (
    ("",),
    ("BLOCK", "CERTIFICATE"),
    ("WANT", "SHOW", "STATE?", "DEALING?", "SYNC"),
    ("DEALING", "SHARE"),
)
"""How the topics of the messages begin that are held up together."""


class Surroundings:
    """Lets lines fail, gradients come late and the chain fork, as the tape says.

    Parameters
    ----------
    player : Player
        Who decides.
    world : World
        A run that has not begun.
    kind : Kind
        What the player may do in it.
    """

    def __init__(self, player: Player, world: World, kind: Kind) -> None:
        assert world.chains is not None
        self._player, self._world, self._kind = player, world, kind
        self._moments: Counter[str] = Counter()
        self._works_from_s = dict.fromkeys(sorted(world.honest), 0.0)
        self._freedom = 0.0 if player.rng is None else float(player.rng.choice([0, 0.01, 0.05]))
        if kind.weak >= world.honest:
            self._freedom = 0.05 + 2 * self._freedom
        self.away: set[int] = set()
        """Honest peers that were offline for more than a second."""
        self._way = ""
        """How this play delays messages, if it does."""
        self._has_time_for_hold_ups = kind.scenario.contracts.deal_s is None
        """Only the deadlines that simdfl chooses leave time for eight blocks."""
        self._was_held = False
        """Whether messages were held up in this phase."""
        world.chains.main.on_block.append(self._after)
        if kind.late_blocks:
            delay_s = kind.late_blocks * world.chains.main.profile.block_time_s
            delay_calls(world, sorted(world.honest)[::2], delay_s)

    def _after(self, block: Block) -> None:
        """Decide what happens after a block."""
        what = ", ".join(sorted({event.name for event in block.events})) or "nothing"
        self._moments[what] += 1
        moment = f"after block {self._moments[what]} with {what}"
        tape, rng = self._player.tape, self._player.rng
        if rng is not None and moment not in tape.rows and rng.random() < self._freedom:
            tape.put(moment, tuple(int(x) for x in rng.integers(1, 1000, 5)))
        row = tape.at(moment)
        self._was_held &= not any(event.name == "Phase" for event in block.events)
        choice = row.pick(5)
        if choice == 1:
            peers = list(self._works_from_s)
            hit = {peers[row.pick(len(peers))], peers[row.pick(len(peers))]}
            if self._kind.weak >= set(peers):  # a blackout of the first ones
                length = 1 + row.pick(len(LONG_S) - 1)
                for peer in peers[: row.pick(len(peers) + 1)]:
                    self._lose_line(peer, SOON_S[peer % len(SOON_S)], length, moment)
            for peer in hit:
                self._lose_line(peer, SOON_S[row.pick(len(SOON_S))], row.pick(len(LONG_S)), moment)
        elif choice == 2 and self._kind.deepest_fork:
            self._fork(1 + row.pick(self._kind.deepest_fork), moment)
        elif choice == 3 and self._may("delay gradients"):
            self._delay(1 + row.pick(len(self._works_from_s)), DELAYS[row.pick(len(DELAYS))], moment)
        elif choice == 4 and self._has_time_for_hold_ups and not self._was_held and self._may("hold up messages"):
            self._hold_up(1 + row.pick(len(self._works_from_s)), HELD_TOPICS[row.pick(len(HELD_TOPICS))], moment)

    def _may(self, way: str) -> bool:
        """Return whether this is the play's one way to delay messages: both together would take too long."""
        self._way = self._way or way
        return self._way == way

    def _hold_up(self, count: int, topics: tuple[str, ...], moment: str) -> None:
        """Hold up messages to the first so many honest peers, for as long as late calls leave time."""
        assert self._world.chains is not None
        blocks, peers = HELD_BLOCKS - self._kind.late_blocks, list(self._works_from_s)[:count]
        self._player.say(moment, f"messages {topics} to peers {peers} are held up for {blocks} blocks")
        self._was_held = True
        for peer in peers:
            hold_up(self._world, peer, blocks * self._world.chains.main.profile.block_time_s, topics)

    def _delay(self, count: int, share: float, moment: str) -> None:
        """Hold back the next gradients of the first so many honest peers."""
        assert self._world.job is not None
        peers, delay_s = list(self._works_from_s)[:count], share * self._world.job.terms.reveal_s
        self._player.say(moment, f"the next gradients of peers {peers} come {delay_s:g} s later")
        for peer in peers:
            delay_next_gradient(self._world, peer, delay_s)

    def _lose_line(self, peer: int, after_s: float, length: int, moment: str) -> None:
        env, network = self._world.env, self._world.network
        begins_s = env.now + after_s
        if begins_s < self._works_from_s[peer]:
            return
        short_s = min(SHORT_S, self._world.chains.main.profile.block_time_s)  # type: ignore[union-attr]
        lasts_s = LONG_S[length] if peer in self._kind.weak else short_s
        if lasts_s > SHORT_S:
            self.away.add(peer)
        self._works_from_s[peer] = begins_s + lasts_s + REST_S
        self._player.say(moment, f"peer {peer} is offline for {lasts_s:g} s, {after_s:g} s later")
        env.at(begins_s, lambda: network.set_down(peer, True))
        env.at(begins_s + lasts_s, lambda: network.set_down(peer, False))

    def _fork(self, depth: int, moment: str) -> None:
        """Let the next block undo the last ones, on the chain that peers pay for."""
        assert self._world.chains is not None
        chain = self._world.chains.paid
        assert chain is not None
        if not chain._forced or chain._forced[0][0] > self._world.env.now:
            self._player.say(moment, f"the next block of the chain undoes {depth}")
            chain._forced.insert(0, (self._world.env.now, depth))
