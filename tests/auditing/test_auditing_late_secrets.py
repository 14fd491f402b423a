"""A liar that deals so late that it can choose the secret which asks for a planted error."""

from __future__ import annotations

from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

from audited_run import audit, build_run, publish

from contracts_model.draw import is_canary, lot_output
from simdfl.rng import Rng


def deal_after_the_draw(liar: Any) -> None:
    """Let a liar send a planted error in the last step but one of each epoch, before it has dealt its lot.

    If it is drawn to be checked, it deals the secret that asks for just this error; else another one. It uses
    nothing but its own secrets and the chain, and all its dealings are valid and in time.
    """
    job, history, preparation = liar.job, liar.history, liar.preparation
    terms, deal, excuses = job.terms, preparation._deal, {}

    def make(epoch: int, variant: int) -> Any:
        receivers = history.receivers[epoch]
        liar.job = replace(job, rng=Rng(10**6 + variant))
        dealt = preparation._make_dealings(epoch, receivers, terms.threshold(len(receivers)))
        liar.job = job
        return dealt

    def drawn_lot(turn: Any, record: Any) -> int | None:
        output = lot_output(record.step)
        epoch, position = divmod(output, terms.epoch_outputs)
        for variant in count(1) if not position and output <= terms.steps else ():
            make(epoch, variant)
            lot = liar.beacon.secrets[output]
            if is_canary(terms.run, history.randomness[record.step], record.step, lot, terms.canary_permille):
                excuses[epoch] = variant
                return lot
        return None

    def deal_late(epoch: int, receivers: list[int]) -> Any:
        if not epoch:
            return (yield from deal(epoch, receivers))
        step = epoch * terms.epoch_outputs - 2
        liar.beacon.dealt[epoch] = make(epoch, 0)
        yield from liar.happens("StepOpened", step + 1)
        is_drawn = liar.index in [draw.suspect for draw in history.draws[step + 1]]
        dealt = liar.beacon.dealt[epoch] = make(epoch, excuses[epoch] if is_drawn else 0)
        liar.chain.submit("beacon", "deal", epoch, dealt.root)

    liar.choice.drawn_lot, preparation._deal = drawn_lot, deal_late


def test_a_secret_that_is_dealt_after_the_draw_excuses_no_error(tmp_path: Path) -> None:
    """Just those of its gradients were wrong that nobody checked, so the audit called the draws unfair."""
    job = ("protocol.steps=30", "protocol.validators=3", "protocol.canary_permille=200")
    world = build_run(*job, "beacon.epoch_outputs=3", "contracts.deal_s=null")
    deal_after_the_draw(world.peers[0])
    world.observer.note_liar(0)
    result = world.run()
    assert [(row["peer"], row["kind"]) for row in result.removals] == [(0, "banned")]
    outcome = audit(publish(tmp_path / "run", result), 2, head=result.blocks[-1].hash.hex())
    assert (outcome.verdict, {one.maker for one in outcome.wrong}) == ("derived with lies", {0})
