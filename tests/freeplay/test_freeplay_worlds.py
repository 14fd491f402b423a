"""The free adversary in whole worlds and on published folders."""

from __future__ import annotations

import math
from collections.abc import Callable

import pytest

from contracts_model import Finding
from contracts_model.ledger import StepLedger
from simdfl.aggregation.same_bits import clip_to_same_bits, clip_with_shares
from simdfl.auditing import learning
from simdfl.auditing.inspection import Outcome
from simdfl.protocols.verified import job
from simdfl.protocols.verified.disputes.checks import Checks
from simdfl.protocols.verified.exchange import Exchange
from tests.freeplay import folders as folder_stage
from tests.freeplay import worlds
from tests.freeplay.campaign import Player, replay, search
from tests.freeplay.folders import folders
from tests.freeplay.free_peer import FreePeer
from tests.freeplay.tape import Rows
from tests.freeplay.worlds import partitioned_world, whole_world
from tests.support.draws import always_check, script_draws

WORLDS, MANY_WORLDS = 3, 2_000
FOLDERS, MANY_FOLDERS = 5, 500
CHUNK = 50
NINE = {"setting: peers": (4,), "setting: seconds between blocks": (1,)}
LIES = {**NINE, "setting: seed": (1,), "always: gradient": (1, 0, 2)}
"""Two of nine peers always send their gradient -1000 times."""
SMALL = {"setting: steps": (3,)}
"""One liar of five peers, and seven steps."""
TWIN = {**NINE, "peer 7 has a twin": (1,), "peer 8 has a twin": (1,)}
LATE_CASE = {
    "setting: peers": (1,),
    "setting: steps": (2,),
    "setting: updates": (1,),
    "always: leaves_out": (1,),
    "step 5, peer 5: goes_down": (1,),
}
"""A liar that is met in the last step, and has gone."""


@pytest.mark.parametrize("rows", [{}, {"folder": (2, 0)}, {"folder": (2, 1)}])
def test_honest_worlds_and_folders_pass(rows: Rows) -> None:
    for stage in (folders,) if rows else (whole_world, folders):
        violation, player = replay(stage, rows)
        assert violation is None
        assert player.lines == []


def test_two_copies_of_one_peer_harm_nobody() -> None:
    violation, player = replay(whole_world, TWIN)
    assert violation is None
    assert any("two copies" in line for line in player.lines)


@pytest.mark.parametrize(
    ("topic", "slots", "content"),
    [("WANT", range(3), [1, 2]), ("SHARE", range(100), b"share")],
    ids=["a gradient that cannot be looked up", "a share for a step after the last"],
)
def test_no_peer_breaks_at_nonsense(
    monkeypatch: pytest.MonkeyPatch, topic: str, slots: range, content: object
) -> None:
    """A malformed request, or a share for a step that does not exist, must crash no honest peer."""

    def send(self, powers):
        for slot in slots:
            yield powers.sleep(1.0)
            powers.send(0, topic, slot, content, sender=3)

    monkeypatch.setattr(FreePeer, "acts_freely", send)
    violation, _ = replay(whole_world, {})
    assert violation is None


def test_judges_stay_until_the_last_case_is_decided(monkeypatch: pytest.MonkeyPatch) -> None:
    """If the voters left, a Byzantine peer could close its dispute and withdraw its stake."""
    script_draws(monkeypatch, lambda draw: draw.validator != 5 and (draw.suspect == 5) == (draw.step == 4))
    violation, player = replay(whole_world, LATE_CASE)
    assert violation is None
    assert "goes_down" in player.lines[-1]


def test_who_were_offline_together_do_not_ask_only_each_other_for_blocks() -> None:
    """Otherwise, on the sidechain, one of them could miss the start of an epoch, and fail to deal."""
    lost = {"after block 1 with EpochOpened, Phase, Registered": (1, 0, 1, 2)}
    assert broken_rule(whole_world, {"setting: contracts run among the peers": (1,), **lost}) == ""


def test_a_copy_that_only_its_maker_has_heard_of_stops_no_channel() -> None:
    """A front-running copy of a transaction that only its block's proposer has seen must not crash the other
    peers.
    """
    own = {"setting: contracts run among the peers": (1,), "setting: blocks that a fork can undo": (2,)}
    assert broken_rule(whole_world, {**own, "peer 4: front_runs (step 0, function deal)": (1,)}) == ""


def test_who_lacks_gradients_asks_until_enough_are_there() -> None:
    """Two requests are not enough after an outage: one may go to a peer that has left, and the other to a peer
    that was offline too.
    """
    leaves = {"peer 4, after block 1 with Committed, Locked, Phase, Refunded, StateAgreed": (1, 0, 2)}
    offline = {"after block 2 with Locked, Phase, Refunded": (1, 19)}
    assert broken_rule(whole_world, {**leaves, **offline}) == ""


def test_who_sends_to_all_but_one_does_not_slow_the_others_down(monkeypatch: pytest.MonkeyPatch) -> None:
    """Among five peers, two of them validators, the one that is left out must not wait until the deadline."""
    monkeypatch.setattr(FreePeer, "sends_part", lambda self, turn, receiver: receiver != turn.step % 4)
    assert broken_rule(whole_world, {**SMALL, "setting: validators": (1,)}) == ""


@pytest.mark.parametrize(("stage", "plays"), [(whole_world, WORLDS), (folders, FOLDERS)])
def test_a_few_free_plays_find_nothing(stage: Callable[[Player], None], plays: int) -> None:
    assert search(stage, range(plays)) is None


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, MANY_WORLDS, CHUNK))
def test_two_thousand_worlds_find_nothing(first: int) -> None:
    assert search(whole_world, range(first, first + CHUNK)) is None


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, MANY_FOLDERS, CHUNK))
def test_five_hundred_folders_find_nothing(first: int) -> None:
    assert search(folders, range(first, first + CHUNK)) is None


# ---- the tester is tested


def take_any_bytes(monkeypatch: pytest.MonkeyPatch) -> None:
    """Take gradients that do not fit what their maker has posted."""

    def fits(self, step, maker, message):
        return type(message.content) is job.Gradient and self._peer.job.is_well_formed(message.content)

    monkeypatch.setattr(Exchange, "_fits", fits)


def wait_for_anybody(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the contracts take no note of who is late."""
    monkeypatch.setattr(StepLedger, "_keep_time", lambda *late: None)


def give_up_soon(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let peers ask for missing gradients for some seconds only."""
    fetch = Exchange.fetch

    def briefly(self, record, makers, until_s=math.inf):
        return fetch(
            self, record, makers, min(until_s, self._peer.env.now + 5) if until_s < math.inf else until_s
        )

    monkeypatch.setattr(Exchange, "fetch", briefly)


def clip_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let peers and audit take the plain mean of all gradients."""
    monkeypatch.setattr(job, "clip_with_shares", lambda rows, radius: clip_with_shares(rows, math.inf))
    monkeypatch.setattr(learning, "clip_to_same_bits", lambda rows, radius: clip_to_same_bits(rows, math.inf))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("switch_off", "rules", "plays"),
    [
        (take_any_bytes, {"S1", "S4", "A1", "U2"}, 400),
        (wait_for_anybody, {"L3"}, 800),
        (give_up_soon, {"S1", "L4"}, 400),
        (clip_nothing, {"S4"}, 400),
    ],
)
def test_without_a_rule_it_finds_an_attack(
    monkeypatch: pytest.MonkeyPatch, switch_off: Callable[[pytest.MonkeyPatch], None], rules: set[str], plays: int
) -> None:
    switch_off(monkeypatch)
    finding = search(whole_world, range(plays), most_tries=0)
    assert finding is not None
    assert finding.rule in rules


def test_it_finds_an_audit_that_forgives(monkeypatch: pytest.MonkeyPatch) -> None:
    """With an audit that is clean whatever it finds."""
    monkeypatch.setattr(Outcome, "is_derived", property(lambda self: True))
    finding = search(folders, range(60), most_tries=0)
    assert finding is not None
    assert finding.rule == "U1"


def broken_rule(stage: Callable[[Player], None], rows: Rows) -> str:
    """Play a tape; return the property that does not hold, if there is one."""
    violation, _ = replay(stage, rows)
    return "" if violation is None else violation.rule


def test_it_finds_judges_that_disagree(monkeypatch: pytest.MonkeyPatch) -> None:
    """With every other judge believing all suspects."""
    judge = Checks.judge_gradient

    def believes(self, case, wait_s):
        found = yield from judge(self, case, wait_s)
        return Finding.NOT_GUILTY if self._peer.index % 2 else found

    always_check(monkeypatch, {7, 8})
    assert broken_rule(whole_world, LIES) == ""
    monkeypatch.setattr(Checks, "judge_gradient", believes)
    assert broken_rule(whole_world, LIES) == "A2"


def test_it_finds_steps_that_are_not_clipped(monkeypatch: pytest.MonkeyPatch) -> None:
    clip_nothing(monkeypatch)
    assert broken_rule(whole_world, LIES) == "S4"


def test_it_finds_liars_that_are_always_late(monkeypatch: pytest.MonkeyPatch) -> None:
    """With contracts that take no note of it."""
    monkeypatch.setattr(FreePeer, "delay_s", lambda self, turn: 60.0)
    assert broken_rule(whole_world, SMALL) == ""
    wait_for_anybody(monkeypatch)
    assert broken_rule(whole_world, SMALL) == "L3"


def test_it_blames_nobody_when_a_step_waits_for_the_next_dealings() -> None:
    short_epochs: Rows = {
        "setting: steps": (44,),
        "setting: outputs of an epoch": (1,),
        "setting: chain": (2,),
        "setting: honest peers that may be offline for long": (1,),
    }
    assert broken_rule(whole_world, short_epochs) == ""


def test_it_lets_a_liar_be_late_again_when_all_are_called_back_from_their_rest() -> None:
    few: Rows = {"setting: beacon": (1,), "setting: data": (1,), "setting: members that come late or leave": (2,)}
    assert broken_rule(whole_world, {**few, "setting: seed": (295,), "step 3, peer 4: goes_down": (1,)}) == ""


def test_a_peer_stays_until_its_last_call_is_in_a_block() -> None:
    """Otherwise, the run could end before a delayed withdrawal, with the stake still in the contracts."""
    calls = (
        "step 0, sender 2, function reveal",
        "step 3, sender 0, function commit",
        "step 4, sender 0, function withdraw",
    )
    late: Rows = {
        "setting: peers": (2,),
        "setting: outputs of an epoch": (1,),
        "setting: blocks by which honest calls come later": (2,),
    }
    assert broken_rule(whole_world, late | {f"peer 6: includes ({call})": (1,) for call in calls}) == ""


def test_it_finds_a_job_that_does_not_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worlds, "LONGEST_S", 10)
    assert broken_rule(whole_world, {}) == "L1"


def test_it_finds_a_slip_that_run_and_audit_share(monkeypatch: pytest.MonkeyPatch) -> None:
    """With both of them clipping at half the radius, the audit is content with its own mistake."""
    monkeypatch.setattr(folder_stage, "published", folder_stage.published.__wrapped__)
    monkeypatch.setattr(job, "clip_with_shares", lambda rows, radius: clip_with_shares(rows, radius / 2))
    monkeypatch.setattr(learning, "clip_to_same_bits", lambda rows, radius: clip_to_same_bits(rows, radius / 2))
    assert broken_rule(folders, {"folder": (2, 0)}) == "U1"


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, 200, 50))
def test_the_fuzzer_breaks_no_property_of_the_partitioned_exchange(first):
    assert search(partitioned_world, range(first, first + 50)) is None
