"""The protocols and aggregators under which differential privacy would be void."""

from simdfl.plugins.protocols import SHIPPED, Traits, known_traits, shipped_with
from simdfl.scenario.fields import mistake
from simdfl.scenario.sections import Privacy, Protocol

DP = ("learning", "privacy", "dp")
NOT_WITH_CHECKS = (
    "validators recompute updates, so they would convict a peer for secret noise or else see its samples and "
    "noise, and no ε would hold; use a protocol without them, such as parameter_server"
)


def check_privacy(privacy: Privacy, protocol: Protocol) -> None:
    """Refuse differential privacy under verification or on public data, and central noise without its server."""
    traits = known_traits(protocol.name)
    if privacy.dp is None:
        return
    if traits.is_checked:
        raise mistake(f"in {protocol.name!r}, {NOT_WITH_CHECKS}", DP)
    if privacy.data == "public":
        raise mistake("protects nothing where all peers hold all samples; set learning.privacy.data: private", DP)
    if privacy.dp.noise == "local":
        return
    if protocol.name in SHIPPED and not traits.adds_central_noise:  # an own one is checked once it is imported
        raise mistake(why_no_central_noise(protocol.name, traits), (*DP, "noise"))
    if protocol.rule.name != "mean":
        raise mistake(
            f"central noise is scaled to the mean, and {protocol.rule.name!r} has another sensitivity; use "
            "protocol.rule: mean, or noise: local",
            (*DP, "noise"),
        )


def why_no_central_noise(name: str, traits: Traits) -> str:
    """Return why a protocol cannot account for central noise, and the cure."""
    if not traits.has_server:
        reason = "has no trusted server that clips and noises"
    elif traits.hides_updates:
        reason = "hides the updates that its server would have to clip"
    elif not traits.is_synchronous:
        reason = "uses the fastest clients, and ε needs a Poisson sample"
    else:
        reason = "releases more than the noised mean of the updates"
    return f"{name!r} {reason}; use noise: local, or the protocol " + " or ".join(
        shipped_with("adds_central_noise")
    )
