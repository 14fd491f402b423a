"""What the lab computes: a closed list of settings, each within bounds, and nothing else."""

from __future__ import annotations

import itertools
import json
from typing import Any, get_args

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simdfl.errors import UserError
from simdfl.lab.settings import Settings, Turn, read_question
from simdfl.simulation import build

PAGE = "a1b2c3d4"


def ask(**settings: Any) -> Settings:
    return read_question(json.dumps({"page": PAGE, "settings": settings})).settings


@pytest.mark.parametrize(
    "settings, sentence",
    [
        ({"liers": 1}, r"liers: there is no such field \(did you mean 'liars'\?\)"),
        ({"scenario": "x.yaml"}, "no such field"),
        ({"peers": 17}, "peers: .* less than or equal to 16"),
        ({"peers": 10**30}, "peers"),
        ({"peers": "8"}, "peers: .* valid integer"),
        ({"peers": True}, "peers"),
        ({"steps": 41}, "steps"),
        ({"steps": 0}, "steps"),
        ({"send": "my_attacks:Opposite"}, "send: input should be 'loud'"),
        ({"defence": ["check"]}, "defence"),
        ({"liars": 4}, "liars: 4 of 8 peers could steer all others; use at most 3"),
        ({"peers": 7, "liars": 3}, "use at most 2"),  # one of seven checks, and three of six could steer
        ({"validators": 4}, "validators: 4 are too many for 8 peers"),
        ({"turns": [{"peer": 8, "step": 1, "becomes": "lies"}]}, "there are peers 0 to 7 and steps 0 to 15"),
        ({"turns": [{"peer": 1, "step": 16, "becomes": "lies"}]}, "there are peers 0 to 7 and steps 0 to 15"),
        ({"turns": [{"peer": 1, "step": 1, "becomes": "os:system"}]}, "turns.0.becomes"),
        ({"turns": [{"peer": 1, "step": k, "becomes": "lies"} for k in (1, 2)]}, "a peer changes once at most"),
        ({"turns": [{"peer": k, "step": 1, "becomes": "leaves"} for k in range(5)]}, "turns"),
    ],
)
def test_what_is_unknown_or_out_of_bounds_is_one_sentence(settings, sentence):
    with pytest.raises(UserError, match=sentence) as refusal:
        ask(**settings)
    assert "\n" not in str(refusal.value)


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"[" * 4000,
        b"\xff\xfe",
        b"NaN",
        b"[]",
        b'{"page": "a1b2c3d4"}',
        b'{"page": "../../etc", "settings": {}}',
        b'{"page": "a1b2c3d4", "settings": {}, "x": 1}',
        b'{"page": "a1b2c3d4", "settings": {"seed": 1e999}}',
    ],
)
def test_what_is_no_question_is_one_sentence(body):
    with pytest.raises(UserError):
        read_question(body)


NAMES = {name: get_args(field.annotation) for name, field in Settings.model_fields.items()}
CHOICES = {name: values for name, values in NAMES.items() if values and name != "turns"}


@settings(deadline=None)
@given(st.data())
def test_every_question_makes_a_scenario(data):
    """Whatever the settings let through is a scenario."""
    peers = data.draw(st.integers(4, 16))
    validators = data.draw(st.integers(1, min(4, (peers - 1) // 2)))
    steps = data.draw(st.integers(1, 40))
    chosen = {name: data.draw(st.sampled_from(values)) for name, values in CHOICES.items()}
    turning = data.draw(st.lists(st.integers(0, peers - 1), unique=True, max_size=4))
    turns = [
        {
            "peer": peer,
            "step": data.draw(st.integers(0, steps - 1)),
            "becomes": data.draw(st.sampled_from(get_args(Turn.model_fields["becomes"].annotation))),
        }
        for peer in turning
    ]
    settings = ask(
        peers=peers,
        validators=validators,
        steps=steps,
        liars=data.draw(st.integers(0, (peers - validators - 1) // 2)),
        seed=data.draw(st.integers(0, 999_999)),
        turns=turns,
        **chosen,
    )
    scenario = settings.scenario()
    assert scenario.byzantine_count == settings.liars
    assert [(turn.peer, turn.step) for turn in scenario.turns] == [(t["peer"], t["step"]) for t in turns]


ALL = list(itertools.product(CHOICES["defence"], CHOICES["send"]))


@pytest.mark.parametrize("defence, send", ALL)
def test_every_lie_runs_under_every_defence(defence, send):
    settings = ask(
        peers=6, steps=3, liars=1, defence=defence, send=send, turns=[{"peer": 2, "step": 1, "becomes": "keeps"}]
    )
    result = build(settings.scenario()).run()
    assert len(result.steps) == 3
    assert all(0 <= row["accuracy"] <= 1 for row in result.steps)
