"""The pages with small studies say what the kept tables say, and the matrix has every attack."""

from pathlib import Path

import pandas as pd

from adversaries import ADVERSARIES
from simdfl.studies.matrix import all_cells

DOCS = Path(__file__).parents[2] / "docs"
LEARNING = (DOCS / "simulator" / "learning.md").read_text(encoding="utf-8")
ATTACKS = (DOCS / "simulator" / "attacks-and-aggregators.md").read_text(encoding="utf-8")


def kept(name):
    # One attack is called "nan".
    return pd.read_csv(DOCS / "figures" / f"{name}.csv", keep_default_na=False, na_values=[""])


def test_the_matrix_has_every_attack_in_every_protocol_that_it_concerns():
    """Add the rows of ``simdfl matrix --attacks NAME`` if this fails."""
    matrix = kept("matrix")
    assert set(zip(matrix.attack, matrix.protocol)) == {(cell.attack, cell.protocol) for cell in all_cells()}


def test_no_attack_in_the_matrix_harms_honest_peers_of_the_verified_protocol():
    matrix = kept("matrix")
    attacked = matrix[(matrix.protocol == "verified") & matrix.attack.isin(ADVERSARIES)]
    assert attacked.honest_banned.max() == attacked.honest_unseated.max() == 0
    assert f"{100 * attacked.accuracy_loss.max():.0f} points" in ATTACKS


def test_the_losses_under_compression_are_the_kept_ones():
    for row in kept("sparse_rounds").groupby("method").last().itertuples():
        assert f"| {row.loss:.2f} | {row.published:.2f} |" in LEARNING


def test_the_final_accuracies_of_the_defences_are_the_kept_ones():
    final = 100 * kept("defences").groupby(["defence", "attack"]).accuracy.last().unstack()
    for attacked, calm in zip(final["sign flip"], final["none"]):
        assert f"| {attacked:.1f} % | {calm:.1f} % |" in ATTACKS
