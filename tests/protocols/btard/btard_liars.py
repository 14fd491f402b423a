"""Liars of one kind each, against the checks of BTARD."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import suppress
from typing import Any

import numpy as np
from simpy.events import Event

from adversaries.aggregation import LyingNorm
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.parts import make_aggregate


class LoneShift(Byzantine):
    """Shift the own aggregate, without anybody who covers it."""

    def aggregate(self, turn: Turn, value: np.ndarray) -> np.ndarray:
        return value + np.float32(5.0) if self.is_attacking(turn.step) else value


class HidingShift(LoneShift):
    """Shift the own aggregate, and do not open its inputs when asked."""

    def opens_parts(self, case: dict[str, Any]) -> bool:
        return False


class Scribbler(Byzantine):
    """Report false numbers, and write them over the right ones that all compare them with."""

    def report(
        self, turn: Turn, projections: np.ndarray, norms: np.ndarray, shift: Any
    ) -> tuple[np.ndarray, np.ndarray]:
        false = projections + (1 << 41)
        with suppress(ValueError):
            projections[:] = false
        return false, norms


class TwoFacedOwner(Byzantine):
    """Send half of the peers other values than one has told all, with a note that they have the right hash."""

    def acts_freely(self, powers: Powers) -> None:
        """Keep the means."""
        self.powers = powers

    def aggregate(self, turn: Turn, value: np.ndarray) -> np.ndarray:
        false = make_aggregate(value + np.float32(1.0))
        object.__setattr__(false, "hash", make_aggregate(value).hash)
        half = [peer for peer in turn.roster if not self.sends_aggregate(turn, peer)]
        self.powers.send(half, f"VALUE {len(turn.roster)}", turn.step, false)
        return value

    def sends_aggregate(self, turn: Turn, receiver: int) -> bool:
        return receiver % 2 == 0


class VoteForAll(LyingNorm):
    """Lie, so that there is a vote, and find all honest peers guilty."""

    def votes(self, case: dict[str, Any], verdict: tuple[bytes, bytes, bytes]) -> tuple[bytes, bytes, bytes]:
        honest = set(range(self.coalition.n_peers)) - self.coalition.members
        return sum(1 << peer for peer in honest).to_bytes(4, "little"), b"", b""


class Forger(Byzantine):
    """Speak in everybody's name before they do, unsigned or with a signature for something else."""

    TOPICS = ("COMMIT", "PART", "AGGREGATE", "VALUE", "RECEIVED", "TOSS", "REVEAL", "REPORT", "ACCUSE")

    def acts_freely(self, powers: Powers) -> Generator[Event, Any]:
        everybody = range(self.coalition.n_peers)
        stolen: dict[int, Any] = {}
        for step in range(4):
            for victim in everybody:
                for topic in self.TOPICS:
                    slot = topic if topic == "PART" else f"{topic} {len(everybody)}"
                    signed = stolen.get(victim)
                    named = {"digest": signed.digest, "signature": signed.signature} if signed else {}
                    powers.send(everybody, slot, step, b"forged", sender=victim, **named)
            while not stolen or len(powers.heard(f"COMMIT {len(everybody)}", step)) < len(everybody):
                stolen |= powers.heard(f"COMMIT {len(everybody)}", step)
                yield powers.sleep(0.2)
