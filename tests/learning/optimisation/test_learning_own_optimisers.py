"""What an optimiser of one's own is given; tests/reference compares whole runs with optax."""

import jax
import numpy as np
import optax
import pytest

from simdfl.errors import UserError
from simdfl.learning import make_optimiser
from simdfl.learning.engine.local_steps import make_local_steps
from simdfl.learning.models import make_model
from simdfl.learning.optimisation.local_optimisers import LOCAL_OPTIMISERS
from simdfl.learning.optimisation.optimisers import OPTIMISERS
from simdfl.notices import collecting
from simdfl.plugins.registry import parameters_of
from simdfl.rng import Rng
from simdfl.scenario.sections.learning import LocalStepsConfig
from tests.support.small_runs import build_small

MODEL = make_model("mlp", {"hidden": [3]}, (4,), 2)
START, GRADIENT = Rng(1).stream("start").normal(size=(2, MODEL.n_parameters)).astype(np.float32)


def stepped(optimiser):
    return optimiser.update(START, optimiser.init(START), GRADIENT)[0]


def flat_with_number(learning_rate):
    return optax.stateless(lambda gradient, _: -learning_rate * gradient)


def declared_flat(learning_rate):
    return flat_with_number(learning_rate)


declared_flat.takes_vector = True


def tree_with_schedule(learning_rate):
    return optax.sgd(learning_rate(0))


def test_both_places_offer_the_same_names_and_parameters_but_for_those_of_a_server():
    outer, local = ({k: set(parameters_of(v)) for k, v in one.items()} for one in (OPTIMISERS, LOCAL_OPTIMISERS))
    assert outer.keys() - local.keys() == {"fedadam", "fedyogi", "fedadagrad"}
    assert {name: outer[name] for name in local} == local


@pytest.mark.parametrize("is_interpreted", [False, True])
def test_layers_are_scaled_as_optax_scales_them(is_interpreted):
    lamb, params = optax.lamb(0.1), MODEL.tensors(START)
    expected = optax.apply_updates(params, lamb.update(MODEL.tensors(GRADIENT), lamb.init(params), params)[0])
    got = MODEL.tensors(stepped(make_optimiser("optax:lamb", {}, is_interpreted=is_interpreted, model=MODEL)))
    jax.tree.map(lambda one, other: np.testing.assert_allclose(one, other, atol=1e-5), got, expected)


@pytest.mark.parametrize("name", ["declared_flat", "tree_with_schedule"])
def test_what_was_written_for_one_place_works_in_both(name):
    section = LocalStepsConfig(count=2, optimiser={"name": f"{__name__}:{name}", "learning_rate": 0.1})
    with collecting() as said:
        both = (
            make_optimiser(section.optimiser.name, {}, model=MODEL),
            make_local_steps(section, model=MODEL).optimiser,
        )
    for optimiser in both:
        np.testing.assert_allclose(stepped(optimiser), START - 0.1 * GRADIENT, atol=1e-6)
    assert not said


def test_one_that_fails_on_the_tree_is_refused_with_its_own_error():
    with pytest.raises(UserError, match=r"(?s)tree \(.*TypeError.*dict.*takes_vector"):
        make_optimiser(f"{__name__}:flat_with_number", {}, model=MODEL)


def test_without_a_model_only_a_layer_wise_optimiser_is_refused():
    assert stepped(make_optimiser("optax:sgd", {})) == pytest.approx(START - 0.1 * GRADIENT, abs=1e-6)
    with pytest.raises(UserError, match="model="):
        make_optimiser("optax:lamb", {})


@pytest.mark.parametrize(
    ("setting", "key"),
    [
        ("learning.optimiser={name: sgd, params: {nesterov: true}}", "nesterov"),
        ("learning.local_steps={count: 4, stretches: 2, proximal: 0.1}", "proximal"),
    ],
)
def test_what_could_not_act_is_refused(setting, key):
    with pytest.raises(UserError, match=key):
        build_small(setting)


def test_a_stated_reset_changes_no_verified_job_without_replays():
    rounds = ("learning.local_steps.count=2", "protocol.replay_steps=0")
    assert build_small(*rounds, "learning.local_steps.moments=reset").manifest == build_small(*rounds).manifest
