"""Protocols without a chain as scenes: everybody computes, sends, and changes the model."""

from typing import NamedTuple

from simdfl.plugins.protocols import Traits, known_traits
from simdfl.results.replay.plain import accuracy_sentence
from simdfl.results.replay.story import Step
from simdfl.results.replay.verdicts import court_sentence
from simdfl.results.replay.words import peers_named
from simdfl.support.formatting import capitalised

CLIPS = ("centered_clip", "centered_clip_momentum", "sequential_clip", "norm_clip")
"""Rules that shorten what is too long, and average."""


class Manner(NamedTuple):
    """How a protocol without a chain exchanges what its peers learn, plainly and in the paper's notation."""

    exchange: tuple[str, str]
    update: tuple[str, str]


BUTTERFLY = "Everybody cuts gᵢ into parts and sends part j to peer j, who combines the parts that it gets"
GOSSIP = Manner(
    (
        "Everybody sends its own model to its neighbours. Nobody checks it.",
        "Every peer i sends its own weights xᵢ to its neighbours. Nobody checks them.",
    ),
    (
        "Everybody mixes its model with those of its neighbours, and changes it by its own proposal.",
        "xᵢ becomes the weighted mean of the neighbours' weights, and a step along gᵢ.",
    ),
)
MANNERS = {
    ("all", "parts", False): Manner(
        (
            "Everybody sends its proposal to the others. Nobody checks it.",
            f"{BUTTERFLY}. Nobody checks anything.",
        ),
        ("", "All put the parts together to ĝ, and take the same step: xᵗ⁺¹ = optimiser(xᵗ, ĝ)."),
    ),
    ("server", "gradients", False): Manner(
        (
            "Everybody sends its proposal to one server, which all must trust. Nobody checks the proposals.",
            "Every peer i sends gᵢ to a server, which combines them to ĝ. Nobody checks them.",
        ),
        ("", "The server sends ĝ to all, and all take the same step: xᵗ⁺¹ = optimiser(xᵗ, ĝ)."),
    ),
    ("all", "parts", True): Manner(
        (
            "Everybody publishes fingerprints, and sends each other peer a part of its proposal to add up.",
            f"Everybody commits to its parts. {BUTTERFLY}. Random projections check the sums.",
        ),
        ("", "All put the parts together to ĝ, and take the same step: xᵗ⁺¹ = optimiser(xᵗ, ĝ)."),
    ),
    ("all", "gradients", True): Manner(
        (
            "Everybody sends its proposal to everybody.",
            "Everybody sends gᵢ to everybody, who compares it with the hash cᵢ on chain.",
        ),
        ("", "All clip and average what counts to ĝ, and take the same step: xᵗ⁺¹ = optimiser(xᵗ, ĝ)."),
    ),
    ("neighbours", "models", False): GOSSIP,
}
"""By a protocol's traits: its pattern, what it sends, and whether that is checked."""
UNKNOWN = Manner(
    ("The peers send each other messages, as this protocol says.", "Peers exchange the protocol's messages."),
    ("Everybody changes its model, as this protocol says.", "Every peer i updates its weights xᵢ."),
)


def phases_without_chain(step: Step) -> list[str]:
    """Return the phases of a step; the last one is empty but for the end."""
    if not step.roster:
        return ["end"]
    return ["compute", "exchange", *(["court"] if step.removals or step.fines else []), "update"]


def tell_without_chain(phase: str, step: Step, protocol: str | Traits, rule: str) -> tuple[str, str]:
    """Return what happens in a phase, plainly and in the paper's notation."""
    traits = protocol if isinstance(protocol, Traits) else known_traits(protocol)
    manner = MANNERS.get((traits.pattern, traits.sends, traits.is_checked), UNKNOWN)
    if traits.has_store:
        manner = manner._replace(exchange=("The peers upload to a store, and download from it.",) * 2)
    if phase == "compute":
        return _compute(step)
    if phase == "exchange":
        silent = "" if traits.is_checked or traits.has_own_models else _silent(step)
        return manner.exchange[0] + silent, manner.exchange[1] + silent
    if phase == "court":
        return court_sentence(step), court_sentence(step)
    if phase == "update":
        accuracy = accuracy_sentence(step)
        return (manner.update[0] or _combined(traits, rule)) + accuracy, manner.update[1] + accuracy
    return (f"The run ends early: {step.aborted}." if step.aborted else "Training is over.",) * 2


def _compute(step: Step) -> tuple[str, str]:
    work = "compute gradients gᵢ, each on a batch of its own"
    if step.local_epochs:
        work = f"train alone on all their samples (E = {step.local_epochs}); gᵢ is the sum of the steps"
    elif step.local_steps > 1:
        work = f"make {step.local_steps} steps alone, each on batches of its own; gᵢ is their sum"
    return (
        f"{step.workers} peers each look at some examples and work out a proposal: how to change the model "
        "so that it gets more of them right.",
        f"{step.workers} peers {work}.",
    )


def _silent(step: Step) -> str:
    """Return who sent nothing."""
    silent = [peer for peer in step.roster if peer not in step.sent]
    return f" {capitalised(peers_named(silent))} sent nothing." if silent else ""


def _combined(traits: Traits, rule: str) -> str:
    if traits.is_checked or rule in CLIPS:
        return "Proposals that are too long are shortened. The model follows the average of all."
    if rule == "mean":
        return "The model follows the plain average of all proposals."
    return f"A rule that distrusts outliers ({rule}) makes one proposal of all, and the model follows it."
