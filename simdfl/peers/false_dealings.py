"""Invalid PVSS transcripts that a Byzantine dealer can publish, and that verification must reject."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from simdfl.crypto.beacon import BeaconScheme, RandomBeacon
from simdfl.crypto.sharing import Dealing, Setting


class _Job(Protocol):
    @property
    def scheme(self) -> RandomBeacon: ...
    @property
    def transcripts(self) -> Mapping[tuple[int, int], bytes]: ...


@dataclass(frozen=True)
class DealingView:
    """A dealer's options when it deals: the valid transcript, and several invalid ones.

    Parameters
    ----------
    job : Job
        Holds the scheme and all published dealings.
    output : int
        The first output that this dealing serves.
    context : bytes
        Domain separator of its proofs.
    receivers : list of bytes
        Encoded keys of the receivers.
    threshold : int
        How many shares recover the secret.
    seed : bytes
        32 secret bytes of the dealer.
    honest : Dealing
        The valid dealing, whose secrets the dealer knows.
    """

    job: _Job
    output: int
    context: bytes
    receivers: list[bytes]
    threshold: int
    seed: bytes
    honest: Dealing

    @property
    def transcript(self) -> bytes:
        """The valid transcript."""
        return self.honest.transcript

    def of_degree(self, degree: int) -> bytes:
        """Return a transcript whose polynomial has this degree; the threshold allows t - 1.

        The proof is a best-effort forgery: responses are computed from all coefficients, and truncated to the
        size of a valid transcript.
        """
        scheme = self.job.scheme
        if not isinstance(scheme, BeaconScheme):
            return self.transcript
        points = tuple(scheme.group.decode(key) for key in self.receivers)
        setting = Setting(scheme.group, self.context, points, self.threshold)
        coefficients = [
            scheme.group.hash_to_scalar("simdfl/cheat/coefficient", self.seed, k.to_bytes(4, "little"))
            for k in range(degree + 1)
        ]
        [made] = scheme.sharing.deal_polynomials([setting], [coefficients], [self.seed])
        return made.transcript[: len(self.transcript)]

    def in_other_context(self) -> bytes:
        """Return a valid sharing made for another output: a replay."""
        return self.job.scheme.deal(
            self.context + b"earlier", self.receivers, self.threshold, self.seed
        ).transcript

    def copied(self, dealer: int) -> bytes | None:
        """Return the transcript that `dealer` published for this output, or None if there is none yet."""
        return self.job.transcripts.get((self.output, dealer))
