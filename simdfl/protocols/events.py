"""What protocols tell whoever watches a run: trace events that any protocol can emit."""

from dataclasses import dataclass
from typing import ClassVar


@dataclass(frozen=True)
class StepFinished:
    """Trace: a peer has updated its model."""

    KIND: ClassVar[str] = "StepFinished"
    step: int
    peer: int
    state: bytes


@dataclass(frozen=True)
class PeerLeft:
    """Trace: a peer takes no further part."""

    KIND: ClassVar[str] = "PeerLeft"
    step: int
    peer: int
    reason: str


@dataclass(frozen=True)
class PeerRemoved:
    """Trace: `teller` has learned that the peers have removed one of them.

    Every peer that learns of it tells it; the tables of a run believe the first honest one.

    Parameters
    ----------
    step : int
        In which step.
    peer : int
        Who was removed.
    kind : str
        ``"banned"`` if it was found guilty, ``"unseated"`` if nobody can prove whose fault it was.
    reason : str
        For what.
    reporter : int
        Who convicted it; -1 if nobody did alone.
    teller : int
        Who tells it.
    """

    KIND: ClassVar[str] = "PeerRemoved"
    step: int
    peer: int
    kind: str
    reason: str
    reporter: int
    teller: int


@dataclass(frozen=True)
class PeerPenalised:
    """Trace: the node `teller` has learned that a peer was ``"banned"`` or ``"fined"``.

    Nodes may learn of it in different steps, so it is known by its `count` among that peer's of this kind.
    """

    KIND: ClassVar[str] = "PeerPenalised"
    step: int
    peer: int
    kind: str
    count: int
    reason: str
    slashed_wei: int
    teller: int
