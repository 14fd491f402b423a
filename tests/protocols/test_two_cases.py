"""Two cases about one gradient: liars use the first to keep judges from the evidence of the second."""

from __future__ import annotations

from typing import Any

import pytest
from small_runs import ask, hold_up, liars_of, playing, usual_world

from contracts_model.court import Kind
from contracts_model.terms import Finding
from simdfl.peers.behaviour import Byzantine, Turn

FROM_STEP, HELD_BLOCKS = 17, 8


class Framer(Byzantine):
    """One liar calls a planted error right. Another one, which has left, accuses it, and then its suspect."""

    def attests(self, turn: Turn, target: int, is_right: bool) -> bool:
        notes = self.coalition.notes
        if is_right or turn.step < FROM_STEP or "victim" in notes:
            return is_right
        notes.update(victim=target, step=turn.step - 1, validator=turn.peer)
        return True

    def votes(self, case: dict[str, Any], guilty: Any) -> Any:
        return None if case["accuser"] in self.accomplices() else guilty

    def acts_freely(self, powers: Any) -> Any:
        peer, notes = powers._peer, self.coalition.notes
        notes.setdefault("liars", {})[powers.index] = powers
        if powers.index != min(self.accomplices()):
            return
        peer.membership.withdraw = lambda: (yield peer.over)
        yield from peer.happens("StepOpened", 1)
        powers.call("registry", "leave")
        while "victim" not in notes or notes["step"] + 2 not in peer.history.randomness:
            yield powers.next_block()
        first = yield from self._open_case(powers, Kind.CANARY, notes["step"] + 1, notes["validator"])
        judges, held_s = peer.history.judges[first], HELD_BLOCKS * peer.chain.block_time_s
        honest = sorted(set(judges) - self.accomplices() - {notes["victim"]})
        for judge in honest[: (len(judges) - 1) // 2]:  # what they are shown comes after the verdict
            hold_up(notes["world"], judge, held_s, ("SHOWN",))
        self._let_all_vote(first, Finding.GUILTY)
        yield powers.sleep(held_s)
        peer.also(self.crowd(powers))
        yield powers.sleep(peer.chain.block_time_s)
        notes["case"] = yield from self._open_case(powers, Kind.GRADIENT, notes["step"], notes["victim"])
        self._let_all_vote(notes["case"], Finding.NOT_SHOWN)

    def _open_case(self, powers: Any, kind: Kind, step: int, suspect: int) -> Any:
        """Open a case, and return its number."""
        powers.call("court", "accuse", int(kind), step, suspect, tips=4)
        while not (number := powers.contracts["court"].about[int(kind), step, suspect]):
            yield powers.next_block()
        return number

    def _let_all_vote(self, case: int, finding: Finding) -> None:
        for liar in self.coalition.notes["liars"].values():
            liar.call("court", "vote", case, int(finding))

    def crowd(self, powers: Any) -> Any:
        """Stand in all queues of the victim until its case is over."""
        history, notes = powers._peer.history, self.coalition.notes
        while notes.get("case") not in {*history.closed, *history.waiting}:
            for liar in notes["liars"].values():
                for step in range(history.open_step - 4, history.open_step):
                    ask(liar, notes["victim"], "STATE?", step, None)
                    for maker in history.counted[step]:
                        ask(liar, notes["victim"], "WANT", step, maker)
            yield powers.sleep(powers.deployment.terms.vote_s / 3)


@pytest.mark.slow
def test_judges_are_shown_in_time_what_they_have_dropped_after_an_earlier_verdict() -> None:
    """It counted as sent before, and waited behind weights for liars. So its maker lost its seat."""
    job = ("peers.count=20", "learning.privacy.data=private", "protocol.canary_permille=200", "protocol.steps=60")
    large = ("learning.nominal_parameters=100000000", "network.uplink_mbps=100", "network.downlink_mbps=100")
    world = usual_world(*job, *large, "output.audit=false", playing(Framer, 4), seed=2)
    notes = world.peers[min(liars_of(world))].behaviour.coalition.notes
    notes["world"] = world
    result = world.run()
    assert [row for row in result.removals if not row["byzantine"]] == []
    assert world.chain.history.closed[notes["case"]] == Finding.NOT_GUILTY
