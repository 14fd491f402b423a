"""What the reproductions of published results rest on: their data, partition, model and averaging."""

from pathlib import Path

import numpy as np
import pytest
import yaml
from scipy.signal import correlate
from scipy.stats import ks_2samp

from simdfl.data.loaders.synthetic_users import make_fedprox_synthetic
from simdfl.errors import UserError
from simdfl.learning.architectures.lenet import lenet
from simdfl.learning.partitioning.partitioners import dirichlet
from simdfl.learning.portable.streams import PortableRng
from simdfl.rng import Rng
from simdfl.scenario import loads
from simdfl.simulation import build

SWEEPS = Path(__file__).parents[2] / "scenarios" / "sweeps"


def base_of(sweep, *overrides):
    base = yaml.safe_load((SWEEPS / f"{sweep}.yaml").read_text())["base"]
    return build(loads(yaml.safe_dump(base), sweep, overrides).scenario)


@pytest.mark.extended
@pytest.mark.parametrize("n", [8, 12, 16])
def test_averaging_follows_the_mixing_matrices(n):
    world = base_of("exact_averaging", f"peers.count={n}", "protocol.steps=4")
    x = np.array([peer.state.params for peer in world.peers], float)
    assert x.var(axis=0, ddof=1).mean() == pytest.approx(1, rel=0.1)
    result = world.run()
    for step, row in enumerate(result.steps):
        x = (x + np.roll(x, 2**step, axis=0)) / 2
        assert row["consensus_distance"] == pytest.approx(x.var(axis=0).sum(), rel=1e-5, abs=1e-10)
    assert (result.steps[-1]["consensus_distance"] < 1e-10) == (n != 12)
    assert result.params == pytest.approx(x.mean(axis=0), abs=1e-6)
    assert not world.notices


@pytest.mark.parametrize("source", [Rng, PortableRng])
@pytest.mark.parametrize("iid", [False, True])
def test_synthetic_users_have_the_stated_distribution(source, iid):
    data = make_fedprox_synthetic(source(1).stream("data"), beta=2, iid=iid, n_users=400, dim=4, n_classes=3)
    trained = np.bincount(data.users)
    sizes = trained + np.bincount(data.test_users)
    assert trained.tolist() == (0.9 * sizes).astype(int).tolist()
    assert np.log(np.quantile(sizes - 50, [0.16, 0.5, 0.84])) == pytest.approx([2, 4, 6], abs=0.5)
    means = np.array([part.mean(axis=0) for part in np.split(data.x_train, np.cumsum(trained)[:-1])])
    assert (data.x_train - means[data.users]).var(axis=0) == pytest.approx(np.arange(1, 5) ** -1.2, rel=0.03)
    assert means.var() == pytest.approx(0 if iid else 2**2 + 1, rel=0.2, abs=0.02)


@pytest.mark.parametrize("iid", [False, True])
def test_synthetic_labels_are_linear_within_a_user(iid):
    data = make_fedprox_synthetic(Rng(1).stream("data"), iid=iid, dim=1, n_classes=3)
    order = data.x_train[:, 0].argsort()
    labels, users = data.y_train[order], data.users[order]
    assert max(np.count_nonzero(np.diff(labels[users == user])) for user in range(30)) in (1, 2)
    assert (np.count_nonzero(np.diff(labels)) <= 2) == iid


@pytest.mark.parametrize("wrong", [{"beta": -1}, {"n_users": 0}, {"n_classes": 1}, {"dim": 10**9}])
def test_impossible_synthetic_users_are_refused(wrong):
    with pytest.raises(UserError, match=next(iter(wrong))):
        make_fedprox_synthetic(Rng(1).stream("data"), **wrong)


def test_a_capped_split_equals_zeroing_the_shares_of_full_peers():
    labels, rng = np.repeat(np.arange(10), 600), Rng(1).stream("split")
    ours, plain = [], []
    for _ in range(100):
        parts = dirichlet(labels, 10, rng, capped=True)
        assert np.array_equal(np.sort(np.concatenate(parts)), np.arange(6000))
        assert all(np.sum(labels[part] < labels[part].max()) < 600 for part in parts)
        sizes = np.zeros(10)
        for _ in range(10):
            shares = rng.gamma(0.5, size=10) * (sizes < 600)
            sizes += 600 * shares / shares.sum()
        ours += map(len, parts)
        plain += sizes.tolist()
    assert ks_2samp(ours, plain).pvalue > 0.01


def test_a_narrow_lenet_equals_plain_correlations():
    rng, model = Rng(1).stream("lenet"), lenet((20, 24, 2), 4, channels=[3, 5], hidden=[7, 6])
    params, image = 3 * model.init(rng), rng.random((20, 24, 2), np.float32)
    pieces, x = model.unflatten(params), image
    for weight, bias in (pieces[:2], pieces[2:4]):
        x = np.dstack([correlate(x, kernel, "valid") for kernel in np.moveaxis(weight, 3, 0)]) + bias
        x = np.maximum(x, 0).reshape(len(x) // 2, 2, -1, 2, len(bias)).max(axis=(1, 3))
    for weight, bias in zip(pieces[4::2], pieces[5::2]):
        x = np.maximum(x, 0).ravel() @ weight + bias
    assert np.asarray(model.apply(params, image[None])[0]) == pytest.approx(x, abs=1e-4)
