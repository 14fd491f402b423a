"""The setup of BTARD, and what cannot work with it."""

import math
from collections.abc import Iterator

from simdfl.aggregation.clipping import MOST_ITERATIONS, TOLERANCE
from simdfl.crypto.hashing import digest
from simdfl.errors import UserError
from simdfl.notices import Notice
from simdfl.peers.peer import Messenger, Seat
from simdfl.plugins.protocols import SHIPPED
from simdfl.protocols.btard.algorithm import BtardPeer
from simdfl.protocols.btard.broadcast import BtardJob
from simdfl.protocols.parts import ClipSettings, PartMath
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.contract_terms import deadlines
from simdfl.scenario.sections import Protocol
from simdfl.simulation.assembly.byzantine_relays import let_relays_meddle
from simdfl.simulation.assembly.deadlines import Need, need_to_send, sending_s
from simdfl.simulation.setups.base import Setup
from simdfl.simulation.world import World
from simdfl.support.store import Nothing

FEWEST_PEERS = 4
"""With fewer the run is given up."""
PROJECTIONS = 1
"""Random projections of a part in the check of sums (K)."""


class Btard(Setup):
    """Byzantine-tolerant all-reduce: CenteredClip by partition, with validators and without a chain.

    References
    ----------
    Gorbunov, Borzunov, Diskin, Ryabinin, "Secure distributed training at scale", ICML 2022.
    """

    traits = SHIPPED["btard"]

    def needs(self, world: World) -> dict[str, Need]:
        """Return, for each wait, the time to send the partitions of a gradient and of an aggregate."""
        n = world.scenario.peers.count
        owners = max(1, n - world.scenario.byzantine_count)
        back_s = sending_s(world, world.training.sizes.part_bytes(owners), owners)  # aggregates are dense
        need = need_to_send(world, 2 * world.training.message_bytes() / n, copies=n, back_s=back_s)
        return dict.fromkeys(("commit_s", "reveal_s", "vote_s"), need)

    def add_peers(self, world: World, rng: Rng, seats: list[Seat], store: Nothing) -> None:
        """Add the peers, unless the scenario asks for something that the published protocol does not have."""
        scenario = world.scenario
        check_btard(scenario)
        if world.training.packing.feedback:
            raise UserError(
                "learning.compression.error_feedback: nobody in btard sees what an update left out before; "
                "set it to 0, or use the protocol verified"
            )
        p, longest_s = scenario.protocol, deadlines(scenario)
        radius = p.clip_radius / math.sqrt(
            scenario.peers.count
        )  # that of a part, as parts are about equally long
        settings = ClipSettings(radius, TOLERANCE, MOST_ITERATIONS, PROJECTIONS, p.max_deviation)
        parts = PartMath(settings)
        parts.store = store
        run = digest("simdfl/btard", world.training.genesis.digest, rng.key("run"))
        addresses = [seat.keypair.address for seat in seats]
        job = BtardJob(
            world.training,
            parts,
            Messenger(run, addresses),
            rng,
            world.observer,
            p.steps,
            p.validators,
            FEWEST_PEERS,
            commit_s=float(longest_s["commit_s"]),
            reveal_s=float(longest_s["reveal_s"]),
            vote_s=float(longest_s["vote_s"]),
            is_paired=scenario.beacon.paired,
        )
        world.peers.extend(BtardPeer(seat, job) for seat in seats)
        let_relays_meddle(world)
        world.late_notices.append(lambda: _unreached_deviation(p.max_deviation, parts.farthest))


def _unreached_deviation(most: float, farthest: float) -> Iterator[Notice]:
    usual = Protocol().max_deviation
    if most != usual and farthest <= min(usual, most):
        yield Notice(
            f"protocol.max_deviation has no effect in this run: no distance was above {farthest:.3g}.",
            "unused_in_run",
            "protocol.max_deviation",
        )


def check_btard(scenario: Scenario) -> None:
    """Refuse what BTARD cannot do: it repeats public gradients bit for bit, and nobody joins."""
    if scenario.protocol.arithmetic.name == "tolerant":
        raise UserError(
            f"protocol.arithmetic.name: btard compares hashes, got {scenario.protocol.arithmetic.name!r}; "
            "use exact or portable, or the protocol verified"
        )
    if scenario.learning.privacy.data != "public":
        raise UserError(
            "learning.privacy.data: in btard every peer can repeat every gradient, got "
            f"{scenario.learning.privacy.data!r}; use public, or the protocol verified"
        )
    if scenario.membership:
        raise UserError("membership: nobody joins or leaves btard; remove it, or use the protocol verified")
