"""An optimiser's mask over layers fits a torch module, whichever kind of dict it is."""

from collections import OrderedDict

import numpy as np
import optax
import pytest
from torch import nn

from simdfl.errors import UserError
from tests.support.nodes import world_of

FIRST_LAYER = 20 * 8 + 8


def trained(optimiser, changes=None):
    """Return the weights before and after one step."""
    module = nn.Sequential(nn.Linear(20, 8), nn.ReLU(), nn.Linear(8, 4))
    changes = changes or {"learning.optimiser": {"name": optimiser, "learning_rate": 0.1}}
    world = world_of("parameter_server", {"learning.model": module, "protocol.steps": 1}, changes)
    world.run()
    return world.training.genesis.params, world.observer.final_state.params


@pytest.mark.extended
@pytest.mark.parametrize("kind", [dict, OrderedDict])
@pytest.mark.parametrize("is_local", [False, True])
def test_a_mask_freezes_its_layers(kind, is_local):
    def head_only(learning_rate):
        frozen = optax.masked(optax.set_to_zero(), lambda tree: kind((name, name[0] == "0") for name in tree))
        return optax.chain(optax.sgd(learning_rate), frozen)

    local = {"learning.local_steps": {"count": 2, "optimiser": {"name": head_only, "learning_rate": 0.1}}}
    before, after = trained(head_only, local if is_local else None)
    np.testing.assert_array_equal(after[:FIRST_LAYER], before[:FIRST_LAYER])
    assert (after[-4:] != before[-4:]).all()


@pytest.mark.extended
def test_muon_orthogonalises_the_hidden_matrix_alone():
    def muon(learning_rate):
        rules = {True: optax.contrib.muon(learning_rate, ns_steps=10), False: optax.set_to_zero()}
        return optax.multi_transform(rules, lambda tree: {name: name == "0.weight" for name in tree})

    before, after = trained(muon)
    singular = np.linalg.svd((after - before)[:160].reshape(8, 20), compute_uv=False)
    assert singular.max() < 2 * np.median(singular) < 4 * singular.max()
    assert np.median(singular) > 0.05
    np.testing.assert_array_equal(after[160:], before[160:])


@pytest.mark.extended
def test_a_wrong_mask_is_refused_for_its_own_fault():
    def misnamed(learning_rate):
        return optax.masked(optax.sgd(learning_rate), {"head": True})

    with pytest.raises(UserError, match="cannot step") as raised:
        trained(misnamed)
    assert "different types" not in str(raised.value)
