"""A job that states no key of verification is safe, whatever else it states within the threat model."""

import pytest

import simdfl
from simdfl.rng import Rng

STEPS = 40
QUICK_SEEDS, ALL_SEEDS = 3, 100
ATTACKS = [
    {"name": "sign_flip"},
    {"name": "sign_flip", "params": {"scale": 1.0}},
    {"name": "alie"},
    {"name": "label_flip"},
    {"name": "model_replacement", "params": {"target": 7}},
    {"name": "backdoor", "params": {"target": 7}},
    {"name": "free_rider"},
    {"name": "wrong_batch"},
    {"name": "nan"},
    {"name": "staller"},
    {"name": "false_accusation"},
    {"name": "withhold_reveal"},
]
TRAININGS = [
    {},
    {"optimiser": {"name": "adam", "learning_rate": 0.02}},
    {"optimiser": {"name": "sgd", "learning_rate": 0.5}},
    {
        "optimiser": {"name": "sgd", "learning_rate": 1.0},
        "local_steps": {"count": 3, "optimiser": {"name": "adamw", "learning_rate": 0.01}},
    },
]
COMPRESSIONS = ["none", "int8", "stochastic", {"name": "top_k", "params": {"chunk": 128, "keep": 32}}]


def draw_job(seed):
    rng = Rng(seed).stream("bare job")

    def pick(choices):
        return choices[rng.integers(len(choices))]

    n = pick([4, 5, 7, 10, 13])
    attackers = int(rng.integers(1, (n - 1) // 3 + 1))
    start_step = pick([0, 3, STEPS // 2, STEPS - 1])
    table = {
        "compute_factor": [pick([1, 1, 2, 5]) for _ in range(n)],
        "uplink_mbps": [pick([10, 50, 100]) for _ in range(n)],
    }
    if rng.random() < 0.5:  # the last peer is honest
        begins_s = int(rng.integers(70, 200))
        table["offline"] = [""] * (n - 1) + [f"{begins_s}-{begins_s + pick([5, 60, 1800])}"]
    return {
        "seed": seed,
        "protocol": {"name": "verified", "steps": STEPS, "exchange": pick(["whole", "whole", "partitioned"])},
        "peers": {"count": n, "table": table},
        "topology": "complete",
        "adversaries": [
            pick(ATTACKS) | {"peers": list(range(attackers)), "start_step": start_step, "period": pick([1, 7])}
        ],
        "learning": pick(TRAININGS)
        | {"model": "logistic", "compression": pick(COMPRESSIONS), "partition": pick([None, "dirichlet"])},
        "beacon": {"group": "ideal"},  # the same messages, computed faster
    }


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(seed, marks=pytest.mark.extended if seed < QUICK_SEEDS else pytest.mark.slow)
        for seed in range(ALL_SEEDS)
    ],
)
def test_no_invalid_gradient_stays_no_honest_stake_is_lost_and_the_job_learns(seed, tmp_path):
    run = simdfl.simulate(draw_job(seed), baselines=False, twin=False)
    assert run.outcome == "completed"
    assert run.figures["invalid_gradients_kept"] == 0
    assert run.figures["applied_updates"] == STEPS
    assert run.figures["honest_banned"] == run.figures["honest_unseated"] == 0
    assert set(run.accounts.loc[~run.accounts["byzantine"], "slashed_wei"].map(int)) == {0}
    assert run.figures["accuracy"] > 0.7
    assert simdfl.audit(run.save(tmp_path / "run")).verdict == "clean"
