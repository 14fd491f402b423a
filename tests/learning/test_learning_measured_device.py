"""``simdfl doctor --profile`` prints a module that a scenario can name as its device."""

from __future__ import annotations

import pytest

from simdfl.cli import main
from simdfl.learning.devices import DEVICES, DeviceProfile


@pytest.mark.extended
def test_the_printed_profile_is_that_of_a_computer(capsys, monkeypatch) -> None:
    monkeypatch.setenv("JAX_ENABLE_COMPILATION_CACHE", "true")
    assert main(["doctor", "--profile"]) == 0
    exec(capsys.readouterr().out, names := {})
    device, usual = names["device"], DEVICES["laptop_cpu"]
    assert isinstance(device, DeviceProfile)
    for figure in ("flops_per_s", "group_exp_s", "sign_s", "verify_s", "hash_bytes_per_s"):
        assert 1e-4 < getattr(device, figure) / getattr(usual, figure) < 1e4, figure  # no unit is mistaken
