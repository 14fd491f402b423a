"""Sets up the receiver of ``learning.privacy.leakage``, and attacks what it has seen once the run is over."""

from collections.abc import Collection

import numpy as np

from simdfl.errors import UserError
from simdfl.learning.leakage.receiver import Receiver, check_size
from simdfl.notices import Notice
from simdfl.rng import Rng
from simdfl.scenario.sections.learning import Leakage
from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World

KEY = "learning.privacy.leakage"
SHOWN_IMAGES = 8


def add_receiver(world: World, rng: Rng) -> None:
    """Let a receiver watch the run, if the scenario asks for one.

    It sees every update that is sent. Where only means are disclosed, the protocol calls its ``sees`` itself.

    Raises
    ------
    UserError
        If the updates are no single gradients of labelled images, are too large, or are not an honest peer's.
    """
    privacy, training, engine = world.scenario.learning.privacy, world.training, world.training.engine
    if privacy.leakage is None:
        return
    from simdfl.learning.leakage.division import Division  # SciPy takes long to import

    _check(world, privacy.leakage)
    division, shards = Division(engine.model, engine.dataset.x_train, rng.stream("division")), training.partition

    def recover(peers: Collection[int], vector: np.ndarray) -> list[int]:
        honest = world.honest.intersection(peers)
        found = set(division.recovered(vector)) if honest else ()
        return [at for at in found if shards is None or any(at in shards[peer] for peer in honest)]

    peer = min(world.honest, default=0) if privacy.leakage.peer is None else privacy.leakage.peer
    _check_target(world, peer, privacy.leakage.step)
    momentum = 0.0 if _sees_means(world) else training.worker_momentum
    receiver = Receiver(peer, privacy.leakage.step, recover if division.layers else None, momentum)
    training.receiver = receiver
    if not _sees_means(world):
        world.observer.gradients.overhear = lambda step, peer, update: receiver.sees(step, [peer], update)


def _sees_means(world: World) -> bool:
    return world.traits.hides_updates or world.scenario.learning.privacy.has_central_noise


def _check_target(world: World, peer: int, step: int) -> None:
    """Refuse an update whose inversion would not show what a gradient leaks."""
    training = world.training
    if peer not in world.honest:
        raise UserError(f"{KEY}.peer: peer {peer} is Byzantine, and need not send its gradient; leave peer out")
    check_size(training.engine.batching.records(training.engine.samples_of(peer)))
    if step and (training.packing.feedback or (training.worker_momentum and _sees_means(world))):
        cause = "error feedback" if training.packing.feedback else "worker momentum within a mean"
        raise UserError(
            f"{KEY}.step: {cause} adds earlier batches to an update, which its receiver cannot subtract; use 0"
        )


def _check(world: World, section: Leakage) -> None:
    scenario, data = world.scenario, world.training.engine.dataset
    if world.traits.sends == "models":
        raise UserError(
            f"{KEY}: inverts gradients, and {scenario.protocol.name!r} sends models; remove it, or use "
            "parameter_server"
        )
    if scenario.learning.local_steps is not None:
        raise UserError(f"{KEY}: inverts single gradients only; remove it, or learning.local_steps")
    if not data.has_classes or len(data.input_shape) < 2 or data.input_shape[2:] not in ((), (1,), (3,)):
        raise UserError(
            f"{KEY}: needs images (height, width, 1 or 3 channels) with class labels, got samples of shape "
            f"{data.input_shape}; remove it, or use data such as digits"
        )
    for name, value, count in (
        ("peer", section.peer, scenario.peers.count),
        ("step", section.step, scenario.protocol.steps),
    ):
        if value is not None and value >= count:
            raise UserError(f"{KEY}.{name}: must be from 0 to {count - 1}, got {value}")


def measure_leakage(world: World) -> tuple[Row, np.ndarray | None]:
    """Return the figures of both attacks, and the first images (3, k, height, width, channels) as bytes."""
    receiver, section, engine = (
        world.training.receiver,
        world.scenario.learning.privacy.leakage,
        world.training.engine,
    )
    if receiver is None or section is None:
        return {}, None
    from simdfl.learning.leakage.inversion import invert

    seen, about = receiver.sighting, {"peer": receiver.peer, "vectors_seen": receiver.vectors_seen}
    figures: Row = {"leakage": about, "samples_recovered": receiver.recovered_count}
    if seen is None:
        world.notices.append(
            Notice(
                f"{KEY}: no gradient of peer {receiver.peer} was seen from step {receiver.step} on, so none is "
                "inverted; choose another peer or step.",
                "nothing_to_invert",
                KEY,
            )
        )
        return figures, None
    about |= {"step": seen.step, "senders": seen.n_senders, "samples": seen.n_samples}
    rng = Rng(world.scenario.seed).stream("inversion")
    found = invert(engine.model, engine.dataset, seen, receiver.peer, section.iterations, rng)
    images = (255 * found.images[:, :SHOWN_IMAGES]).round().astype(np.uint8)
    figures |= {"leakage_psnr_db": found.psnr_db, "control_psnr_db": found.control_psnr_db}
    return figures, images.reshape(*images.shape[:4], -1)
