"""The scenario open_training shows what the manual says of it."""

import pytest

import simdfl


@pytest.mark.slow
def test_verification_removes_a_backdoor_that_servers_keep_or_pay_for(tmp_path):
    run = simdfl.simulate("open_training")
    assert run.figures["attack_success"] < 0.02
    assert run.baselines["krum_server"].figures["attack_success"] > 0.9
    assert run.figures["accuracy"] > run.baselines["best_server"].figures["accuracy"] + 0.03
    calm_s, twin_s = (run.baselines[name].steps["finished_s"].max() for name in ("attack_free", "unverified"))
    upload_s = 2 * (19 / 20) * 8 * 100 / 100
    assert twin_s == pytest.approx(160 * (0.5 + upload_s), rel=0.03)
    assert calm_s <= 1.15 * twin_s
    assert simdfl.audit(run.save(tmp_path / "run"), level=2, head=run.head).verdict == "clean"
