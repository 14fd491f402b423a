"""What a receiver sees, and what inversion and division get out of it."""

from functools import cache
from types import SimpleNamespace

import jax
import numpy as np
import pytest
from matplotlib.figure import Figure

import simdfl
from simdfl.errors import UserError
from simdfl.learning.leakage.division import Division
from simdfl.learning.leakage.inversion import flat_gradient
from simdfl.learning.leakage.receiver import MOST_SAMPLES
from simdfl.learning.losses import cross_entropy
from simdfl.results.report.run_pictures import run_pictures
from simdfl.scenario.from_python import load_given
from simdfl.scenario.twin import unverified_twin
from simdfl.simulation import build

pytestmark = pytest.mark.extended

KEY = "learning.privacy.leakage"
BASE = {
    "protocol": {"name": "parameter_server", "steps": 3},
    "peers": {"count": 6},
    "topology": "complete",
    "learning": {"batch_size": 8, "privacy": {"data": "private", "leakage": {"iterations": 1}}},
    "beacon": {"group": "ideal"},
}
THOROUGH = {f"{KEY}.iterations": 1000}


def make(changes):
    return build(load_given(BASE, changes, None, ()).scenario)


def dp(**settings):
    pytest.importorskip("dp_accounting", reason="needs the extra privacy")
    return {"learning.privacy.dp": {"unit": "sample", "clip": 1.0, "noise_multiplier": 1.0} | settings}


def gain_db(changes):
    figures = make(THOROUGH | changes).run().summary
    return figures["leakage_psnr_db"] - figures["control_psnr_db"]


def seen_and_true(changes):
    """Return what the receiver has kept, and the gradient of the batches that it takes to be behind that."""
    world = make(changes)
    world.run()
    seen, engine = world.training.receiver.sighting, world.training.engine
    batch, data = np.concatenate(list(seen.batches.values())), engine.dataset
    return seen, np.asarray(flat_gradient(engine.model, seen.params, data.x_train[batch], data.y_train[batch]))


def test_inversion_beats_its_control():
    assert np.median([gain_db({"seed": seed}) for seed in (1, 2, 3)]) > 5


@pytest.mark.parametrize("unit", ["sample", "client"])
def test_noise_defeats_inversion_and_clipping_alone_does_not(unit):
    assert gain_db(dp(unit=unit)) < 0
    assert gain_db(dp(unit=unit, noise_multiplier=0)) > 3


def test_where_the_label_tells_the_image_the_control_finds_it_too():
    x, y = np.random.default_rng(0).random((30, 4, 4)), np.arange(30)
    changes = {"learning.dataset": (x, y, x[::-1], y[::-1]), "learning.batch_size": 2}
    assert make(THOROUGH | changes).run().summary["control_psnr_db"] > 20


def test_one_colour_image_in_any_range_is_reconstructed():
    x = np.random.default_rng(0).random((40, 4, 5, 3)) * [1, 2, 4] - [0, 1, 3]
    data = x[:30], np.arange(30) % 3, x[30:], np.arange(10) % 2
    result = make(
        THOROUGH | {"learning.dataset": {"name": data, "params": {"channels": "last"}}, "learning.batch_size": 1}
    ).run()
    original, found, control = result.leaked_images.astype(int)
    assert np.abs(found - original).mean() < 10 < np.abs(control - original).mean()
    psnr_db = 10 * np.log10(255**2 / np.mean((control - original) ** 2))
    assert result.summary["control_psnr_db"] == pytest.approx(psnr_db, abs=0.1)


@pytest.mark.parametrize("protocol", ["parameter_server", "all_reduce", "btard", "verified"])
def test_the_kept_vector_is_the_gradient_of_the_kept_batch_and_the_run_is_the_same(protocol):
    plain = {"protocol.name": protocol, "learning.privacy.data": "public" if protocol == "btard" else "private"}
    changes = plain | {f"{KEY}.peer": 2, f"{KEY}.step": 1}
    seen, true = seen_and_true(changes)
    assert list(seen.batches) == [2]
    assert seen.step >= 1
    np.testing.assert_allclose(seen.vector, true, atol=1e-5)
    assert make(changes).run().trace_digest == make(plain | {KEY: None}).run().trace_digest


def test_a_sampled_client_is_attacked_when_it_first_takes_part():
    changes = {"protocol.participation": 0.34, "protocol.steps": 12}
    job = make(changes).peers[0].job
    peer = min(set(job.contributors(2)) - set(job.contributors(0)))
    seen, true = seen_and_true(changes | {f"{KEY}.peer": peer})
    assert seen.step == (1 if peer in job.contributors(1) else 2)
    np.testing.assert_allclose(seen.vector, true, atol=1e-5)


def test_the_poisson_batch_is_the_one_that_is_kept():
    seen, true = seen_and_true(dp(clip=1e3, noise_multiplier=0) | {f"{KEY}.step": 1})
    np.testing.assert_allclose(seen.vector, true * seen.n_samples / 8, atol=1e-5)


def test_under_central_noise_the_noised_mean_of_all_is_seen():
    seen, true = seen_and_true(dp(unit="client", noise="central", clip=60, noise_multiplier=1e-3))
    assert seen.n_samples == 48
    assert np.std(seen.vector - true) == pytest.approx(0.01, rel=0.05)


def test_division_counts_what_a_plain_loop_finds_of_honest_peers():
    world, sent = make({"adversaries": [{"name": "sign_flip", "peers": [0], "params": {"scale": 1}}]}), []
    world.observer.gradients.watch = lambda step, peer, update: sent.extend([update] if peer else [])
    figures, found = world.run().summary, set()
    x = world.training.engine.dataset.x_train.reshape(-1, 64)
    for update in sent:
        for weights, bias in zip(update[:4096].reshape(64, 64).T, update[4096:4160]):
            if bias:
                found.update(np.flatnonzero(np.abs(x - weights / bias).max(axis=1) < 1e-3))
    assert figures["samples_recovered"] == len(found) > 10
    assert figures["leakage"]["peer"] == 1


def test_division_reads_other_layouts_and_wants_every_pixel():
    rng = np.random.default_rng(0)
    x, model = rng.random((9, 2, 3)), SimpleNamespace(shapes=((3,), (3, 6)), input_shape=(2, 3))
    gradient = np.r_[-2, 1, 0, -2 * x[4].ravel(), x[5].ravel() + 0.003 * np.eye(6)[0], x[6].ravel()]
    assert list(Division(model, x, rng).recovered(gradient)) == [4]


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"protocol.name": "gossip_sgd"}, "sends models"),
        ({"learning.local_steps.count": 2}, "single gradients"),
        ({"learning.dataset": "synthetic"}, "needs images"),
        ({f"{KEY}.peer": 6}, "peer: must be from 0 to 5"),
        ({f"{KEY}.step": 3}, "step: must be from 0 to 2"),
        ({"adversaries": [{"name": "zero", "peers": [0]}], f"{KEY}.peer": 0}, "is Byzantine"),
        ({"learning.batch_size": MOST_SAMPLES + 1}, "at most 1,024 samples"),
        ({"learning.compression": {"name": "top_k", "error_feedback": 0.9}, f"{KEY}.step": 1}, "error feedback"),
        ({"learning.worker_momentum": 0.9, "protocol.name": "secure_aggregation", f"{KEY}.step": 1}, "momentum"),
    ],
)
def test_what_cannot_be_inverted_is_refused(changes, words):
    with pytest.raises(UserError, match=words):
        make(changes)


def test_a_mean_of_too_many_samples_is_refused_when_it_is_seen():
    with pytest.raises(UserError, match="sees 1,200 in one vector"):
        make({"protocol.name": "secure_aggregation", "learning.batch_size": 200}).run()


def test_a_peer_that_sends_nothing_gets_a_notice():
    notices = make({"faults": [{"name": "crash", "peers": [0]}]}).run().summary["notices"]
    assert "nothing_to_invert" in [notice.code for notice in notices]


@pytest.mark.parametrize("protocol", ["parameter_server", "scaffold"])
@pytest.mark.parametrize("momentum", [0.0, 0.9])
def test_the_receiver_subtracts_earlier_batches_and_control_variates(protocol, momentum):
    world = make({"protocol.name": protocol, "learning.worker_momentum": momentum, f"{KEY}.step": 2})
    world.run()
    seen, engine = world.training.receiver.sighting, world.training.engine
    x, y = engine.dataset.x_train[seen.batches[0]], engine.dataset.y_train[seen.batches[0]]
    gradient = jax.grad(lambda w: cross_entropy(engine.model.apply(w, x), y))(seen.params)
    assert seen.step == 2
    np.testing.assert_allclose(seen.vector, (1 - momentum) * gradient, atol=1e-6)


def test_a_twin_inverts_nothing():
    assert unverified_twin(make({}).scenario).learning.privacy.leakage is None


@cache
def finished(keeps_images):
    return simdfl.simulate(
        BASE | {"baselines": {"next": {f"{KEY}.peer": 1}}}, {"output.leakage_images": keeps_images}
    )


def drawn(run):
    return [image.get_array().tolist() for image in run.plot("leakage", Figure().subplots()).images]


def test_a_folder_has_the_figures_and_no_images(tmp_path):
    stored = simdfl.load(finished(False).save(tmp_path / "run"))
    assert drawn(finished(False))
    assert f"{stored.figures['leakage_psnr_db']:.1f}" in repr(stored)
    assert not list((tmp_path / "run").glob("leakage*"))
    with pytest.raises(UserError, match=r"output\.leakage_images"):
        drawn(stored)
    with pytest.raises(UserError, match=KEY):
        drawn(simdfl.simulate(BASE, {KEY: None}))


def test_on_request_folder_and_report_have_the_images(tmp_path):
    run = finished(True)
    stored = simdfl.load(run.save(tmp_path / "run"))
    assert drawn(stored) == drawn(run) != drawn(run.baselines["next"]) == drawn(stored.baselines["next"])
    assert "leakage" in [picture.name for picture in run_pictures(stored._tables)]
    file = tmp_path / "run" / "leakage-0.npy"
    for content in (b"", file.read_bytes()[:-1], (tmp_path / "run" / "model.npy").read_bytes()):
        file.write_bytes(content)
        with pytest.raises(UserError, match="damaged"):
            simdfl.load(tmp_path / "run")


def test_a_sweep_has_the_figures():
    runs = simdfl.vary(BASE, {"learning.batch_size": [8]}, workers=1).runs
    for name in ("leakage_psnr_db", "control_psnr_db", "samples_recovered"):
        assert runs.loc[0, name] == pytest.approx(finished(False).figures[name], abs=0.1)
