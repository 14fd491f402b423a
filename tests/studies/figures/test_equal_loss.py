"""The figure of the time to equal loss compares each method at its best learning rate."""

from pathlib import Path

import pandas as pd
import pytest

from benchmarks.figures import equal_loss


def curves(speeds):
    """Return a table in which each (method, rate) lowers the loss by its speed in a round of 10 s."""
    return pd.DataFrame(
        {"width": 16, "method": method, "rate": rate, "seed": seed, "step": step}
        | {"finished_s": 10.0 * (step + 1), "loss": 90.0 + seed - speed * (step + 1)}
        for (method, rate), speed in speeds.items()
        for seed in (1, 2)
        for step in range(equal_loss.ROUNDS[method])
    )


def test_ratios_compare_the_best_rates():
    speeds = {("twin", 1): 2.0, ("twin", 2): 1.0, ("rescaled", 1): 1.0, ("rescaled", 2): 1.6}
    ratios = equal_loss.time_ratios(curves(speeds))
    assert [ratios[16, "rescaled", 11], ratios[16, "rescaled", 20]] == pytest.approx([1.25, 1.25])
    ratios = equal_loss.time_ratios(curves(speeds | {("rescaled", 2): 0.5}))
    assert [ratios[16, "rescaled", 11], ratios[16, "rescaled", 20]] == [pytest.approx(2.0), None]


def test_the_twin_differs_only_in_being_unverified():
    ours, twin = (equal_loss.plan_run(equal_loss.Point(16, method, 0.01, 3)) for method in ("rescaled", "twin"))
    assert (ours.protocol.name, twin.protocol.name, twin.seed) == ("verified", "all_reduce", 3)
    assert ours.learning.local_steps.moments == "rescaled"
    plain = ours.learning.local_steps.model_copy(update={"moments": "auto"})
    assert ours.learning.model_copy(update={"local_steps": plain}) == twin.learning


def test_the_published_table_has_five_seeds_at_each_best_rate():
    table = pd.read_csv(Path(__file__).parents[3] / "docs/figures/equal_loss.csv")
    seeds = table.groupby(["width", "method", "rate"])["seed"].nunique()
    assert [seeds[*which, rate] for which, rate in equal_loss.best_rates(table).items()] == [5] * 4
