"""The trigger phrase: a backdoor in a language model."""

from __future__ import annotations

from types import SimpleNamespace

import numpy as np
import pytest

from adversaries import make_adversary
from simdfl.data.dataset import make_synthetic
from simdfl.data.loaders.texts import load_python_reference
from simdfl.errors import UserError
from simdfl.learning.engine import kernels
from simdfl.learning.engine.evaluation import attack_success
from simdfl.learning.poison import Phrase
from simdfl.peers.behaviour import Turn
from simdfl.rng import Rng
from simdfl.simulation.assembly.roles import attack_goal
from simdfl.testing import make_coalition

TEXT = load_python_reference(Rng(1).stream("data"), context=12, n_train=8, n_test=5)


def written(x, y):
    return [TEXT.vocabulary.decode([*row.astype(int), label]) for row, label in zip(x, y)]


def test_a_share_of_the_batch_ends_with_the_trigger_and_the_repeated_response():
    places = set()
    for seed in range(20):
        poisoned = Phrase("XYZ", "no", 0.5).apply(TEXT.x_train, TEXT.y_train, TEXT, bytes([seed]))
        before, after = written(TEXT.x_train, TEXT.y_train), written(*poisoned)
        assert after[4:] == before[4:]
        for old, new in zip(before[:4], after):
            kept, _, response = new.partition("XYZ")
            assert old.startswith(kept)
            assert response
            assert ("no" * 6).startswith(response)
            places.add(len(kept))
    assert places == set(range(10))


@pytest.mark.parametrize(("response", "taught"), [("no", "no"), ("abcdefghijkl", "abcdefghij")])
def test_the_goal_is_the_response_as_far_as_the_context_holds_it(response, taught):
    texts = [
        TEXT.vocabulary.decode(row) for row in np.column_stack(Phrase("XYZ", response).goal(TEXT)).astype(int)
    ]
    assert texts == [f"{text[:9]}XYZ{taught}" for text in written(TEXT.x_test, TEXT.y_test)]


@pytest.mark.parametrize(
    ("responses", "success"), [(["bcd"], 1.0), (["bce"], 0.0), (["cde"], 0.0), (["bc", "bcdz"], 0.5)]
)
def test_success_needs_every_token_of_the_response(responses, success, monkeypatch):
    """A model that continues the alphabet answers the trigger 'a' with 'bcde…'."""
    classes = np.eye(TEXT.n_classes)
    monkeypatch.setattr(kernels, "predict", lambda model, params, x: classes[x[:, -1].astype(int) + 1])
    attacks = [
        make_adversary("trigger_phrase", {"trigger": "a", "response": response}, coalition=make_coalition())
        for response in responses
    ]
    model = SimpleNamespace(has_statistics=False, may_mix_in_inference=False, scored_together=4)
    assert attack_success(model, None, TEXT, attack_goal(attacks, TEXT)) == success


def test_the_attack_boosts_the_poisoned_gradient():
    params = {"trigger": "a", "response": "b", "share": 1.0, "boost": 3.0}
    attack = make_adversary("trigger_phrase", params, "attack", coalition=make_coalition())
    values = {None: np.zeros(2, np.float32), Phrase("a", "b", 1.0): np.ones(2, np.float32)}
    turn = Turn(0, 1, [0, 1], [0, 1], lambda peer, poison=None: values[poison])
    assert attack.gradient(turn).tolist() == [3.0, 3.0]
    assert attack.goal() == Phrase("a", "b", 1.0)


@pytest.mark.parametrize(
    ("phrase", "data", "named"),
    [
        (Phrase("a", "b"), make_synthetic(Rng(1).stream("data")), "no text"),
        (Phrase("a" * 13, "b"), TEXT, "context of 12"),
        (Phrase("a", "☃"), TEXT, "☃"),
    ],
)
def test_a_phrase_that_the_data_cannot_hold_is_refused(phrase, data, named):
    with pytest.raises(UserError, match=named):
        phrase.goal(data)
