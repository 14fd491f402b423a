"""The matrix as a table (Parquet and CSV), a Markdown page and a picture."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pandas as pd

from simdfl.results.storage.spreadsheets import as_cell
from simdfl.studies.cells import SETTINGS

COLUMNS = {
    "attack": "attack or fault",
    "protocol": "protocol",
    "outcome": "completed, or why the job ended",
    "acted": "whether the attack or fault ever decided otherwise than an honest peer; if not, nothing was tested",
    "liars": "Byzantine peers",
    "removed": "of these, banned or ejected",
    "caught_by": "for what, with the number of peers",
    "last_removed_after": "attacked steps until the last of them was out",
    "honest_banned": "honest peers slashed",
    "honest_unseated": "honest peers ejected, not slashed",
    "accuracy": "share of test samples classified rightly at the end",
    "accuracy_loss": "the accuracy without the attack, less this one",
    "attack_success": "share of the attacker's samples that the model labels as it wishes",
    "step_s": "simulated time of a step, s",
    "extra_step_s": "this, less the same without the attack, s",
    "setting": "overrides of the base scenario, also of the run without the attack",
}

HEADINGS = (
    "attack",
    "removed",
    "for",
    "after steps",
    "honest banned / ejected",
    "accuracy",
    "lost, points",
    "success",
    "s a step",
)

INTRODUCTION = """Three of twelve peers attack from step 4 on. Each row is one run of forty steps with one
seed, so differences of a few points are noise. "Lost" compares with the same run without an attack. "After
steps" says how long the last attacker stayed. "Success" is the attack success rate. In `async_gossip`
gradients take as long to compute as those of a larger model; otherwise everybody would have finished before
the first message arrives. A row that says "never acted" tested no defence: the attack had no occasion in it.
Some attacks need a setting of their own, and those that aid another peer are ready from step 0:"""

NOTES = {
    "invalid_dealing": (
        "the steps are negative, because PVSS transcripts are dealt and verified before they are used. The same"
        " holds for the other invalid transcripts"
    ),
    "slow_drift": (
        "in `verified` the errors stay within the tolerance for devices that differ. `btard` compares every bit"
    ),
    "nan": "only finite numbers count as a gradient. The same holds for `inf`",
    "mimic": "with public data, a copy is an honest gradient of another batch: harmless, but invalid",
    "noisy_data": "noise in the samples hardly harms a linear model",
    "withhold_part": (
        "in `verified` other peers relay the gradient. In `btard` each attacker takes an honest peer with it."
        " Other protocols wait until the deadline in every step"
    ),
    "withhold_reveal": (
        "the others reconstruct the secret, which takes time. The attacker is ejected and loses part of its stake"
    ),
    "silent_validator": (
        "all wait for its attestation until the deadline. It is suspended, and ejected if it is silent just after"
    ),
    "block_spam": "the attackers pay for full blocks, and all other transactions wait",
    "stake_griefing": "nobody can tell whether evidence was disclosed, so nobody is slashed",
    "bias_beacon": (
        "`randao` leaves out withheld secrets, so attackers choose the validators and are never checked. In "
        "`btard` every try costs them a peer"
    ),
    "early_decryption": "three attackers are more than this job tolerates, so they foresee who checks them",
    "lazy_validator": "only canaries expose it. They cost some accuracy, without the attack too",
    "colluding_validator": (
        "only the peer that they cover cheats, and they act only if one of them is sampled for it before an "
        "honest validator is, so their row has the first seed with which that happens. "
        "`withhold_vote`, `bribed_judge` and `front_running_proposer` are not removed either"
    ),
    "equivocate_aggregate": "in `btard` the first peer that gets another value is ejected with the attacker",
    "false_anchor": "its signature counts for nothing, and the honest majority anchors without it",
    "sybil_join": "newcomers are checked from their admission on, which is late in forty steps",
    "reentry": "attackers return after probation and are ejected again, so there are more removals than peers",
    "shift_under_v3": "this is the largest shift that the check V3 accepts; it grows as V3 is relaxed",
    "crash": "a peer that stays offline is ejected and keeps its stake. The same holds for `churn`",
}
"""Why a row is as it is, where it may surprise."""


def write_matrix(rows: Sequence[dict[str, Any]], folder: Path, command: str) -> None:
    """Write the matrix as a table, a page and a picture."""
    frame = frame_of(rows)
    frame.to_parquet(folder / "matrix.parquet", index=False)
    write_csv(frame, folder / "matrix.csv")
    (folder / "matrix.md").write_text(markdown(frame, command), encoding="utf-8")
    draw(frame, folder / "matrix.png")


def write_csv(frame: pd.DataFrame, path: Path) -> None:
    """Write the rows for spreadsheets and the manual, to four significant digits."""
    frame.map(as_cell).to_csv(path, index=False, float_format="%.4g", lineterminator="\n")


def frame_of(rows: Sequence[dict[str, Any]]) -> pd.DataFrame:
    """Return the rows as a table."""
    return pd.DataFrame(rows)[list(COLUMNS)]


def markdown(frame: pd.DataFrame, command: str) -> str:
    """Return the page: a table for each protocol."""
    lines = ["# Every attack against every protocol that it concerns", "", f"`{command}`", "", INTRODUCTION, ""]
    lines += [
        f"- `{name}`: {setting.reason}"
        + (f"; one more peer plays `{setting.beside}`" if setting.beside else "")
        + (f" (`{' '.join(setting.overrides)}`)." if setting.overrides else ".")
        for name, setting in SETTINGS.items()
        if name in set(frame["attack"])
    ]
    lines.append("")
    for protocol, part in frame.groupby("protocol", sort=False):
        twin = part[(part["attack"] == "none") & (part["setting"] == "")]
        lines += [f"## {protocol}", ""]
        if len(twin):
            row = twin.iloc[0]
            lines += [f"Without attack: accuracy {row['accuracy']:.1%}, {row['step_s']:.2f} s a step.", ""]
        lines += [f"| {' | '.join(HEADINGS)} |", "| --- " * len(HEADINGS) + "|"]
        lines += [_line(row) for _, row in part[part["attack"] != "none"].iterrows()]
        lines.append("")
    shown = {name: note for name, note in NOTES.items() if name in set(frame["attack"])}
    lines += ["## What may surprise", "", *(f"- `{name}`: {note}." for name, note in shown.items()), ""]
    return "\n".join(lines)


def _is_idle(row: pd.Series) -> bool:
    """Return whether a row's attack never acted; a table without that column does not tell."""
    return not row.get("acted", True)


def _line(row: pd.Series) -> str:
    if _is_idle(row):
        return f"| `{row['attack']}` | never acted |" + " – |" * (len(HEADINGS) - 2)
    after = "–" if pd.isna(row["last_removed_after"]) else f"{row['last_removed_after']:.0f}"
    success = "–" if pd.isna(row["attack_success"]) else f"{row['attack_success']:.0%}"
    note = "" if row["outcome"] == "completed" else f" ({row['outcome']})"
    cells = [
        f"`{row['attack']}`{note}",
        f"{row['removed']} of {row['liars']}" if row["liars"] else "–",
        row["caught_by"] or "–",
        after,
        f"{row['honest_banned']} / {row['honest_unseated']}",
        f"{row['accuracy']:.1%}",
        f"{100 * row['accuracy_loss']:+.1f}",
        success,
        f"{row['step_s']:.2f}",
    ]
    return f"| {' | '.join(cells)} |"


def draw(frame: pd.DataFrame, path: Path) -> None:
    """Draw the accuracy lost, attacks down and protocols across, with the attackers removed in the cells."""
    import matplotlib

    matplotlib.use("Agg")
    import matplotlib.pyplot as plt
    import seaborn as sns

    part = frame[(frame["attack"] != "none")].copy()
    is_idle = part.apply(_is_idle, axis="columns")
    part["lost"] = 100 * part["accuracy_loss"].clip(lower=0).mask(is_idle, 0.0)
    order = list(dict.fromkeys(part["attack"]))
    protocols = list(dict.fromkeys(frame["protocol"]))
    lost = part.pivot_table(index="attack", columns="protocol", values="lost").reindex(order)[protocols]
    part["gone"] = [f"{r}/{n}" if n else "" for r, n in zip(part["removed"], part["liars"], strict=True)]
    part.loc[is_idle, "gone"] = "never acted"
    text = part.pivot(index="attack", columns="protocol", values="gone").reindex(order)[protocols].fillna("")
    figure, axes = plt.subplots(
        figsize=(0.85 * len(protocols) + 1.6, 0.17 * len(order) + 1.2), layout="constrained"
    )
    sns.heatmap(
        lost,
        xticklabels=[name.replace("_", "_\n") for name in protocols],
        annot=text,
        fmt="",
        cmap="Greys",
        vmin=0,
        vmax=80,
        linewidths=0.4,
        linecolor="0.85",
        cbar=False,
        ax=axes,
        annot_kws={"fontsize": 6},
    )
    axes.set(xlabel="", ylabel="", title="Darkness: accuracy lost, up to 80 points; numbers: attackers removed")
    axes.title.set_fontsize(8)
    axes.tick_params(axis="both", labelsize=7, length=0)
    axes.tick_params(axis="x", rotation=0, top=True, labeltop=True, labelbottom=True)
    figure.savefig(path, dpi=130, metadata={"Software": None})
    plt.close(figure)
