"""A loader's sampling weights and batch size act in a run."""

import numpy as np
import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.learning.sampling import Batching, batch_seed
from tests.data.loaders.image_files import load, scenario_of
from tests.support.nodes import each_step, recorded

pytestmark = pytest.mark.extended
torch = pytest.importorskip("torch")
tools = torch.utils.data

Y = torch.tensor([0] * 950 + [1] * 50)
SAMPLES = tools.TensorDataset(torch.tensor(np.random.default_rng(0).normal(size=(1000, 2))).float(), Y)
WEIGHTS = [1.0] * 950 + [19.0] * 50
JOB = {"peers.count": 4, "protocol.name": "parameter_server", "protocol.steps": 2, "learning.model": "logistic"}


def balancing(batch_size=32):
    return tools.DataLoader(SAMPLES, batch_size, sampler=tools.WeightedRandomSampler(WEIGHTS, 1000))


def built(loader, changes=None):
    return simdfl.simulation.build(scenario_of(loader, JOB | (changes or {})))


@pytest.mark.parametrize("batching", [Batching(1000, 60), Batching(2, 20_000, by_epochs=True)])
def test_samples_are_drawn_in_the_proportions_of_their_weights(batching):
    drawn = batching.indices(b"seed", 3, np.array([1, 2, 7]))
    assert np.bincount(drawn) / 60_000 == pytest.approx([0.1, 0.2, 0.7], abs=0.005)


@pytest.mark.parametrize("changes", [{}, {"learning.privacy.data": "private"}])
def test_a_balancing_sampler_balances_the_batches_that_are_computed_and_opened(changes):
    training = built(balancing(400), changes).training
    seeds = [batch_seed(b"", step, step % 4) for step in range(8)]
    batches = [training.request(training.genesis.handle, seed).samples() for seed in seeds]
    assert training.engine.dataset.y_train[np.concatenate(batches)].mean() == pytest.approx(0.5, abs=0.05)
    if training.shards is not None:
        assert np.array_equal(training.shards.indices[0][training.batch_places(0, seeds[0])], batches[0])


def test_a_node_gets_such_batches_too():
    def rare_share(node):
        return float((yield from node.batch(size=2000))[1].mean())

    result = built(balancing(), {"protocol.name": each_step(rare_share)}).run()
    assert np.mean(recorded(result)) == pytest.approx(0.5, abs=0.05)


def test_each_sites_weights_have_the_same_mean():
    data, _ = load({"bern": balancing(), "chur": tools.DataLoader(SAMPLES, 32)}, test=SAMPLES[:9])
    assert data.weights[:1000].sum() == pytest.approx(data.weights[1000:].sum(), rel=1e-4)
    assert data.weights[999] / data.weights[0] == pytest.approx(19, rel=1e-4)


def test_samplers_that_draw_all_alike_give_no_weights():
    class Uniform(tools.Sampler):
        def __iter__(self):
            return iter(torch.randint(1000, (1000,)).tolist())

    without_replacement = tools.WeightedRandomSampler(WEIGHTS, 1000, replacement=False)
    for sampler in (Uniform(), without_replacement, tools.SubsetRandomSampler(range(900, 1000))):
        assert load(tools.DataLoader(SAMPLES, 32, sampler=sampler))[0].weights is None


def test_dp_sgd_refuses_weights():
    privacy = {"data": "private", "dp": {"unit": "sample", "noise_multiplier": 0}}
    with pytest.raises(UserError, match="its sampler weighs"):
        built(balancing(), {"learning.privacy": privacy})


@pytest.mark.parametrize(("stated", "size"), [({}, 8), ({"learning.batch_size": 32}, 32)])
def test_the_batch_size_is_the_loaders_unless_one_is_stated(stated, size, tmp_path):
    run = simdfl.simulate(JOB | stated | {"learning.dataset": (balancing(8), tools.DataLoader(SAMPLES, 500))})
    assert run.settings["learning.batch_size"] == size
    run.save(tmp_path / "run")
    assert f"batch_size: {size}\n" in (tmp_path / "run" / "scenario.yaml").read_text()


def test_loaders_of_several_batch_sizes_need_a_stated_one():
    with pytest.raises(UserError, match=r"sizes \[8, 16\]"):
        built({"bern": balancing(8), "chur": balancing(16)}, {"peers.count": 2})
