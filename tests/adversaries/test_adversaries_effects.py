"""Every shipped attack and fault acts: in a setting that suits it, it has an effect that its control lacks.

The control has the same seed and the same Byzantine peers, whose schedule begins after the end of the run. A
fault's control has no fault. To register a new attack, add its row to `TRIALS`.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import NamedTuple

import numpy as np
import pytest

from adversaries import ADVERSARIES, FAULTS
from contracts_model.draw import read_draws
from contracts_model.terms import Finding
from simdfl.protocols.verified.beacon.foresight import Foresight
from simdfl.scenario import load
from simdfl.simulation import RunResult, World, build
from simdfl.studies.cells import SETTINGS, Setting
from tests.support.draws import search
from tests.support.small_runs import CHANNEL, build_small, events

START, NEVER = 2, 10_000
MEMBERS, ACCOMPLICE = [3, 6, 9], 1
SMALL = ("protocol.steps=6", "beacon.paired=true")
OFTEN_CHECKED = ("protocol.steps=12", "protocol.validators=4")
LONGER = ("protocol.steps=30",)
TWO_EPOCHS = ("protocol.steps=18", "beacon.epoch_outputs=8")
"""The transcripts of epoch 2 are gossiped at about step 8."""
THREE_CRASH = "faults=[{name: crash, peers: [0, 2, 4], start_step: 1}]"
"""So that a majority of the twelve peers needs the attackers."""
LARGE = ("learning.nominal_parameters=1_000_000",)
SLOW_GRADIENTS = ("learning.nominal_parameters=650", "learning.nominal_flops=1e9")


class Run(NamedTuple):
    world: World
    result: RunResult


Effect = Callable[[Run, Run], bool]
"""Whether the attacked run has it, beside its control."""


class Trial(NamedTuple):
    """What to add to the attack's setting in the matrix, and the effect to find."""

    effect: Effect
    protocol: str = "verified"
    changes: tuple[str, ...] = ()
    params: str = ""


def more(measure: Callable[[Run], float], factor: float = 1.0) -> Effect:
    return lambda attacked, control: measure(attacked) > factor * measure(control)


def figure(name: str) -> Callable[[Run], float]:
    return lambda run: run.result.summary[name]


def logged(name: str, **fields) -> Callable[[Run], int]:
    """Return the number of events with these fields; a list stands for any of its values."""
    wanted = {key: values if isinstance(values, list) else [values] for key, values in fields.items()}
    return lambda run: sum(all(event[key] in wanted[key] for key in wanted) for event in events(run.world, name))


def removed_for(reason: str) -> Effect:
    def count(run: Run) -> int:
        return sum(reason in row["reason"] for row in run.result.removals if row["peer"] in MEMBERS)

    return more(count)


def moves_the_model(attacked: Run, control: Run) -> bool:
    is_calm_before = attacked.result.steps[START - 1]["state"] == control.result.steps[START - 1]["state"]
    return is_calm_before and not np.allclose(attacked.result.params, control.result.params, rtol=0, atol=1e-6)


def harms_unnoticed(attacked: Run, control: Run) -> bool:
    return attacked.result.summary["invalid_gradients_kept"] >= 6 and not attacked.result.removals


def fewer(measure: Callable[[Run], float]) -> Effect:
    return lambda attacked, control: measure(attacked) < measure(control)


def of_members(column: str) -> Callable[[Run], float]:
    return lambda run: sum(run.result.peers[peer][column] for peer in MEMBERS)


def calls(function: str, column: str = "calls") -> Callable[[Run], int]:
    return lambda run: sum(row[column] for row in run.result.calls if row["function"] == function)


def reporter_rewards(run: Run) -> int:
    return sum(int(row["reporter_wei"]) for row in run.result.accounts if row["peer"] in MEMBERS)


def anchors(run: Run) -> int:
    return sum(event.name == "Anchored" for block in run.result.base_blocks for event in block.events)


def opens_a_backdoor(attacked: Run, control: Run) -> bool:
    return attacked.result.attack_success > control.result.attack_success + 0.05


slower = more(figure("step_s"), 1.02)
relays_less = fewer(of_members("sent_beacon_bytes"))

ON_GRADIENTS = (
    *("sign_flip", "random_direction", "delayed_gradient", "copy_gradient", "gaussian", "uniform", "zero"),
    *("same_value", "partial_drop", "nan", "inf", "duplicate", "inverse", "ipm", "ipm_optimised", "alie"),
    *("alie_optimised", "mimic", "min_max", "min_sum", "fang_krum", "fang_trimmed_mean", "rop"),
    *("sparse_hybrid", "anti_cge", "anti_signguard", "anti_clustering", "carlini_wagner", "random_labels"),
    *("noisy_data", "label_flip", "wrong_batch", "free_rider", "slow_drift", "trigger_phrase"),
)
BACKDOORS = ["backdoor", "distributed_backdoor", "neurotoxin", "edge_case", "model_replacement", "alter_min"]
DEALINGS = ["invalid_dealing", "high_degree_dealing", "replayed_dealing", "copied_dealing"]
NEED_A_LUCKY_DRAW = ("colluding_validator", "front_running_proposer")
"""They act only if they are drawn to check their accomplice, or to propose the block with its dispute."""
COVER_IN_VOTES = ("bribed_judge", "withhold_vote")
"""Their controls act too, as any Byzantine peer votes for its accomplice, whatever its schedule."""
END_THE_JOB = ("false_anchor",)
"""Of any other attack, an abort could pass for the effect, as it leaves fewer of everything."""
CHECKED_ALWAYS = ("alie", "early_decryption", "eclipse", "crash")
TRIALS = {
    **dict.fromkeys(ON_GRADIENTS, Trial(moves_the_model, "parameter_server")),
    **dict.fromkeys(BACKDOORS, Trial(opens_a_backdoor, "parameter_server", LONGER)),
    "layer_backdoor": Trial(opens_a_backdoor, "parameter_server", LONGER, "tail: 0.9"),
    "dissensus": Trial(more(lambda run: run.result.steps[-1]["consensus_distance"], 1.5), "gossip_sgd"),
    "fewer_steps": Trial(moves_the_model, "parameter_server"),
    "false_remainder": Trial(moves_the_model),
    # time and messages
    "delayer": Trial(slower),
    "staller": Trial(slower),
    "flooding": Trial(slower, "all_reduce", LARGE, "size_bytes: 50_000_000"),
    "combine": Trial(removed_for("withheld its secret")),
    "withhold_part": Trial(removed_for("eliminated as a pair"), "btard"),
    "wrong_part": Trial(removed_for("its part did not arrive"), "btard"),
    "withhold_aggregate": Trial(removed_for("its aggregate did not arrive"), "btard"),
    "withhold_report": Trial(removed_for("withheld the report"), "btard"),
    "equivocate": Trial(removed_for("equivocation"), "btard"),
    "selective_relay": Trial(relays_less, changes=TWO_EPOCHS),
    "eclipse": Trial(relays_less, changes=TWO_EPOCHS),
    "split_relay": Trial(relays_less, changes=TWO_EPOCHS),
    # aggregation
    "aggregation_shift": Trial(moves_the_model, "all_reduce"),
    "shift_under_v3": Trial(moves_the_model, "btard"),
    "lying_projections": Trial(removed_for("false report"), "btard"),
    "lying_norm": Trial(removed_for("false report"), "btard"),
    "equivocate_aggregate": Trial(removed_for("eliminated as a pair"), "btard"),
    # validation and disputes
    "false_accusation": Trial(removed_for("false accusation")),
    "false_elimination": Trial(removed_for("eliminated as a pair"), "btard"),
    "false_attestation": Trial(removed_for("false accusation"), changes=OFTEN_CHECKED),
    "bribed_judge": Trial(more(logged("Voted", judge=MEMBERS, finding=Finding.GUILTY))),
    "withhold_vote": Trial(fewer(logged("Voted", judge=MEMBERS)), changes=LONGER),
    "lazy_validator": Trial(removed_for("did not look"), changes=OFTEN_CHECKED),
    "silent_validator": Trial(more(of_members("rests")), changes=OFTEN_CHECKED),
    "colluding_validator": Trial(more(figure("invalid_gradients_kept")), changes=LONGER),
    "refuse_to_show": Trial(more(logged("Attested", finding=Finding.NOT_SHOWN)), changes=OFTEN_CHECKED),
    "stake_griefing": Trial(more(logged("Rests")), changes=OFTEN_CHECKED),
    # beacon
    **dict.fromkeys(DEALINGS, Trial(removed_for("invalid dealing"))),
    "withhold_reveal": Trial(removed_for("withheld its secret")),
    "bad_share": Trial(more(logged("Recovered"))),
    "bias_beacon": Trial(harms_unnoticed, changes=("protocol.steps=12",)),
    "early_decryption": Trial(harms_unnoticed, changes=OFTEN_CHECKED),
    # chain and membership
    "censoring_proposer": Trial(slower, changes=("protocol.steps=12",)),
    "front_running_proposer": Trial(more(reporter_rewards)),
    "block_spam": Trial(slower),
    "false_anchor": Trial(fewer(anchors), changes=(THREE_CRASH,)),
    "sybil_join": Trial(more(figure("invalid_gradients_kept")), changes=("protocol.steps=40",)),
    "ban_evasion": Trial(more(calls("rejoin", "failed")), changes=OFTEN_CHECKED),
    "reentry": Trial(more(logged("ProbationBegun", peer=MEMBERS))),
    # faults
    "straggler": Trial(slower, "all_reduce", SLOW_GRADIENTS),
    "late": Trial(slower, "all_reduce"),
    "slow_link": Trial(slower, "all_reduce", LARGE),
    "crash": Trial(fewer(figure("updates_used")), "parameter_server"),
    "churn": Trial(more(of_members("offline_s")), "parameter_server"),
    "dropout": Trial(fewer(figure("updates_used")), "parameter_server"),
}


@cache
def run(*overrides: str) -> Run:
    world = build(load("matrix", [*SMALL, *overrides]).scenario)
    return Run(world, world.run())


def play(name: str, seed: int, *, is_control: bool = False) -> Run:
    trial, setting = TRIALS[name], SETTINGS.get(name, Setting((), ""))
    start_step = NEVER if is_control else 0 if setting.beside else START
    params = trial.params or setting.params
    groups = [f"{{name: {name}, peers: {MEMBERS}, start_step: {start_step}, params: {{{params}}}}}"]
    if setting.beside:
        groups.append(f"{{name: {setting.beside}, peers: [{ACCOMPLICE}], start_step: {START}}}")
    if name in FAULTS and is_control:  # a link is slow whatever its schedule
        groups = []
    section = "faults" if name in FAULTS else "adversaries"
    members = f"{section}=[{', '.join(groups)}]"
    return run(f"seed={seed}", f"protocol.name={trial.protocol}", *setting.overrides, *trial.changes, members)


def has_acted(run: Run) -> bool:
    return run.result.summary["acts"][0]["steps"] > 0


def test_every_attack_and_fault_has_a_trial() -> None:
    assert set(TRIALS) == {*ADVERSARIES, *FAULTS}


def cases():
    for name in TRIALS:
        yield pytest.param(name, marks=pytest.mark.extended if name in CHECKED_ALWAYS else pytest.mark.slow)


@pytest.mark.parametrize("name", list(cases()))
def test_it_has_an_effect_that_its_control_lacks(name: str) -> None:
    seeds = range(1, 41) if name in NEED_A_LUCKY_DRAW else [1]
    seed = search(lambda seed: seed, lambda seed: has_acted(play(name, seed)), among=seeds)
    attacked, control = play(name, seed), play(name, seed, is_control=True)
    assert name in (*FAULTS, *COVER_IN_VOTES) or not has_acted(control)
    assert name in END_THE_JOB or attacked.result.completed == control.result.completed
    assert TRIALS[name].effect(attacked, control)


@pytest.mark.extended
def test_early_decryption_forecasts_the_very_draws_that_the_contracts_make(monkeypatch) -> None:
    forecast, pairs = {}, Foresight.pairs
    monkeypatch.setattr(Foresight, "pairs", lambda self: forecast.setdefault(self._output, pairs(self)))
    attack = f"adversaries=[{{name: early_decryption, peers: {MEMBERS}}}]"
    world, _ = run.__wrapped__(*SETTINGS["early_decryption"].overrides, attack)
    drawn = {event["step"]: read_draws(event["draws"]) for event in events(world, "StepOpened")}
    assert len(forecast) == 6
    assert forecast == {step: [draw[:2] for draw in drawn[step]] for step in forecast}


@pytest.mark.extended
@pytest.mark.parametrize(("schedule", "acts"), [("start_step: 5", True), ("start_step: 2, stop_step: 5", False)])
def test_a_relay_s_schedule_counts_steps_and_not_the_epochs_of_the_transcripts(schedule, acts) -> None:
    attack = f"adversaries=[{{name: selective_relay, peers: {MEMBERS}, {schedule}}}]"
    assert has_acted(run(*TWO_EPOCHS, attack)) == acts


@pytest.mark.parametrize(
    ("schedule", "epochs"), [("start_step: 15", [1, 2]), ("stop_step: 15", [0, 1]), ("period: 28", [0, 2])]
)
def test_false_anchor_spoils_the_epochs_that_have_a_step_of_its_schedule(schedule, epochs) -> None:
    world = build_small(
        *CHANNEL, f"adversaries=[{{name: false_anchor, peers: [0], {schedule}}}]"
    )  # 14 steps each
    attacker, content = world.peers[0].behaviour, (bytes(32),)
    assert [epoch for epoch in range(3) if attacker.anchors(epoch, content) != content] == epochs
