"""What assurance costs for models of 10^9 to 10^12 parameters: all that ``docs/results/cost.md`` says in numbers.

Every point is a verified run and its twin: the same training, network and seed. A round of the first
takes longer, and that is the price of assurance in time. The sweep ``overhead`` measures it until a target.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from rich.console import Console

from benchmarks.figures.style import MARKERS, SHADES
from benchmarks.published_rounds import read_rounds
from simdfl.chain.profiles import PROFILES
from simdfl.errors import UserError
from simdfl.execution.jobs import run_jobs
from simdfl.execution.result_cache import ResultCache
from simdfl.execution.sweep import Done, run_one
from simdfl.learning.devices import DEVICES
from simdfl.results.metrics.overhead import TO_TARGET
from simdfl.results.sweeps.conditions import condition_cells
from simdfl.results.sweeps.sweep_tables import collect_sweep
from simdfl.scenario import Scenario
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.sweeps.points import MAIN, Plan, make_plan
from simdfl.scenario.sweeps.sweep_file import BASE, CONDITION, load_sweep
from simdfl.simulation.setups.verified.chains import chain_profile
from simdfl.support.formatting import format_duration
from simdfl.units import ETHER, GWEI

PAGE = "results/cost"
TRIALS = 1
SWEEPS = ("rounds", "blocks", "lines", "messages", "validators")
OVERHEAD = "overhead"
"""The sweep whose ratios lead the page; those above measure rounds."""
FLOPS_PER_TOKEN = 6.0
"""Operations of a token's gradient for each parameter of a large language model."""
HALF_HOUR_S = 1800.0
SMALL = 0.1
"""What the page calls relatively small: a round that takes less than this share longer."""
LEAST = 0.01
"""The figure's lowest share: single rounds differ by a block."""
CHAINS = {0: "blocks every 2 s, final at once", 64: "Ethereum, waiting until blocks are final"}
"""The two chains of the sweep ``rounds``, by the blocks that they wait for."""
LIMITS: dict[str, dict[str, Any]] = {
    "none": {"sweep": "messages", "local_steps": 90, "compression": "top_k"},
    "blocks every 12 s": {"sweep": "blocks", "block_time_s": 12.0, "finality_blocks": 0},
    "blocks every 12 s, final after 64 more": {"sweep": "blocks", "block_time_s": 12.0, "finality_blocks": 64},
    "an update after each step of 20 s": {"sweep": "messages", "local_steps": 1, "compression": "top_k"},
    "links of 100 Mbit/s": {"sweep": "lines", "parameters": 10**10, "mbps": 100.0},
    "links of 100 Mbit/s, 7·10¹⁰ parameters": {"sweep": "lines", "parameters": 7 * 10**10, "mbps": 100.0},
    "updates in 8 bits a parameter": {"sweep": "messages", "local_steps": 90, "compression": "int8"},
    "updates in 32 bits a parameter": {"sweep": "messages", "local_steps": 90, "compression": "none"},
    "a whole gradient after each step": {"sweep": "messages", "local_steps": 1, "compression": "none"},
}
"""Points at which one thing differs from half an hour of computing on 10^10 parameters, by what it is."""
SUPERSCRIPTS = str.maketrans("0123456789", "⁰¹²³⁴⁵⁶⁷⁸⁹")


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return one row for each point of each sweep; these are repeated `trials` times, with other seeds."""
    plans = {name: plan(name, trials, seed) for name in (*SWEEPS, OVERHEAD)}
    jobs = {key: job for found in plans.values() for key, job in found.jobs.items()}
    with ResultCache(cache / "finished.sqlite") as kept:
        done = run_jobs(run_one, jobs, title="runs", kept=kept, console=Console())
    rows = [row for name in SWEEPS for row in _rows(name, plans[name], done)]
    return pd.DataFrame([*rows, *overhead_rows(plans[OVERHEAD], done)])


def overhead_rows(found: Plan, done: dict[str, Done]) -> Iterator[dict[str, Any]]:
    """Yield each condition with its ratios to the twin, means over seeds; empty if a seed misses the target."""
    scenarios = {run.point: run.scenario for run in found.runs}
    for point, cell in enumerate(condition_cells(collect_sweep(found, done)).to_dict("records")):
        measured = {name: cell[name] for name in ("seeds", CONDITION, *TO_TARGET, "step_ratio", "fees_eth")}
        yield {"sweep": OVERHEAD, **setting(scenarios[point]), **measured}


def plan(name: str, trials: int, seed: int) -> Plan:
    """Return the runs of a shipped sweep, on so many times its number of seeds."""
    path = SHIPPED / "sweeps" / f"{name}.yaml"
    sweep, tree = load_sweep(path)
    seeds = tuple(range(seed, seed + trials * max(1, len(sweep.seeds))))
    return make_plan(sweep.model_copy(update={"seeds": seeds}), tree, path)


def _rows(name: str, found: Plan, done: dict[str, Done]) -> Iterator[dict[str, Any]]:
    """Yield what each point is and what was measured, means over seeds."""
    for point in range(found.n_points):
        runs = [run for run in found.runs if run.point == point]
        for run in runs:
            if done[run.key]["outcome"] != "completed":
                raise UserError(f"sweep {name}, point {point}, {run.run}: {done[run.key]['reason']}")
        verified = [done[run.key] for run in runs if run.run == MAIN]
        twins = [done[run.key] for run in runs if run.run != MAIN]
        yield {
            "sweep": name,
            **setting(runs[0].scenario),
            "seeds": len(verified),
            "unverified_s": float(np.mean([twin["figures"]["step_s"] for twin in twins])),
            "verified_s": float(np.mean([run["figures"]["step_s"] for run in verified])),
            "gas": float(np.mean([run["figures"]["gas"] for run in verified])),
            "detection_probability": verified[0]["figures"]["detection_probability"],
        }


def setting(scenario: Scenario) -> dict[str, Any]:
    """Return what a point of a sweep is about."""
    learning, chain = scenario.learning, chain_profile(scenario)
    assert learning.local_steps is not None
    assert learning.local_steps.count is not None
    assert learning.batch_size != "full"
    assert learning.nominal_flops is not None
    flops = learning.nominal_flops * learning.batch_size * learning.local_steps.count
    return {
        "parameters": learning.nominal_parameters,
        "local_steps": learning.local_steps.count,
        "tokens": flops / (FLOPS_PER_TOKEN * (learning.nominal_parameters or 1)),
        "computing_s": DEVICES[scenario.peers.device].gradient_s(
            flops, learning.precision, scenario.protocol.arithmetic.name == "portable"
        ),
        "compression": learning.compression.name,
        "mbps": scenario.network.uplink_mbps,
        "chain": chain.name,
        "block_time_s": chain.block_time_s,
        "finality_blocks": chain.finality_blocks,
        "peers": scenario.peers.count,
        "validators": scenario.protocol.validators,
    }


def longer(rows: pd.DataFrame) -> pd.Series:
    """Return by what share of the unverified round a verified one takes longer."""
    return rows["verified_s"] / rows["unverified_s"] - 1.0


def small_from_s(rows: pd.DataFrame) -> float:
    """Return how long rounds must compute to take less than :data:`SMALL` longer: 0 for all, infinity for none.

    Between two points of the sweep both kinds of rounds grow evenly.
    """
    rows = rows.sort_values("computing_s")
    points_s = rows["computing_s"].to_numpy()
    computing_s = np.geomspace(points_s[0], points_s[-1], 5000)
    verified_s, unverified_s = (
        np.interp(computing_s, points_s, rows[f"{name}_s"]) for name in ("verified", "unverified")
    )
    large = np.flatnonzero(verified_s / unverified_s - 1.0 >= SMALL)
    if not len(large):
        return 0.0
    return float(computing_s[large[-1] + 1]) if large[-1] + 1 < len(computing_s) else float("inf")


# ---- the figure


def draw(table: pd.DataFrame) -> Figure:
    """Return the figure: how much longer a round takes over how long it computes, a line for each size."""
    rounds = table[table["sweep"] == "rounds"]
    figure = Figure(figsize=(7.4, 3.6), layout="constrained")
    panels = figure.subplots(1, len(CHAINS), sharey=True)
    for axes, (finality, title) in zip(panels, CHAINS.items()):
        _draw_chain(axes, rounds[rounds["finality_blocks"] == finality])
        axes.set_title(title[0].upper() + title[1:], fontsize=9)
    panels[0].set_ylabel("a round takes longer by")
    handles, labels = panels[0].get_legend_handles_labels()
    figure.legend(handles, labels, loc="outside lower center", ncols=len(labels), frameon=False)
    return figure


def _draw_chain(axes: Axes, rounds: pd.DataFrame) -> None:
    axes.axhspan(LEAST, SMALL, color=SHADES[2], alpha=0.15, lw=0)
    axes.text(9.0, 0.04, "relatively small", color=SHADES[2], fontsize=8)
    for name, published in published_minutes().items():
        axes.axvline(published, color="0.6", lw=0.8, ls=":")
        axes.text(published, 17.0, name, rotation=90, ha="right", va="top", color="0.4", fontsize=7)
    for style, (parameters, rows) in enumerate(rounds.groupby("parameters")):
        minutes, share = rows["computing_s"] / 60.0, longer(rows).clip(lower=LEAST)
        label = f"{_power(parameters)} parameters"
        axes.plot(minutes, share, marker=MARKERS[style], ms=4, color=SHADES[style], label=label, clip_on=False)
    axes.set(xscale="log", yscale="log", ylim=(LEAST, 20.0), xlim=(1, 180), xlabel="computing in a round")
    axes.set_xticks([1, 3, 10, 30, 60, 180], ["1 min", "3", "10", "30", "1 h", "3 h"])
    axes.set_yticks([0.01, 0.1, 1.0, 10.0], ["≤ 1 %", "10 %", "100 %", "1,000 %"])
    axes.minorticks_off()


def published_minutes() -> dict[str, float]:
    """Return how long the rounds of published trainings compute, by their names."""
    return {found.round.partition(",")[0]: found.compute_s / 60.0 for found in read_rounds()}


# ---- the tables


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return what stands between the markers of ``docs/results/cost.md``, by name."""
    return {
        "ratios": ratios_table(table),
        "answer": answer(table),
        "sizes": sizes_table(table),
        "checks": checks_table(table),
        "limits": limits_table(table),
    }


def ratios_table(table: pd.DataFrame) -> str:
    """Return what reaching the target costs, in multiples of the twin's cost, by condition."""
    lines = [
        [
            "none" if row[CONDITION] == BASE else row[CONDITION],
            *(times(row[name]) for name in (*TO_TARGET, "step_ratio")),
            f"{row['fees_eth']:.2g} ETH",
        ]
        for row in table[table["sweep"] == OVERHEAD].to_dict("records")
    ]
    return markdown(["change", "time", "busy machine-hours", "bytes", "time per round", "fees"], lines)


def times(ratio: float) -> str:
    """Return a ratio to the twin.

    >>> times(1.234), times(float("nan"))
    ('1.2 ×', 'unreached')
    """
    return "unreached" if pd.isna(ratio) else f"{ratio:.1f} ×"


def answer(table: pd.DataFrame) -> str:
    """Return the answer in few sentences."""
    rounds = table[(table["sweep"] == "rounds") & (table["computing_s"].round() == HALF_HOUR_S)]
    fast, slow = (rounds[rounds["finality_blocks"] == finality] for finality in CHAINS)
    largest = fast[longer(fast) < LEAST]["parameters"].max()
    waiting = longer(slow[slow["parameters"] <= largest])
    row = fast.iloc[0]
    share = row["validators"] / row["peers"]
    yes = (
        "**The overhead is small if rounds are long and updates are short.** A verified round of half an hour "
        f"takes less than {100 * LEAST:.0f} % longer than the twin's, for models of up to {_power(largest)} "
        f"parameters. But {row['validators']} of the {row['peers']} peers validate instead of training, so "
        f"training on the same number of tokens takes {100 * share / (1 - share):.1f} % more time."
    )
    no = (
        "**The overhead is large if peers wait for Ethereum's finality.** The same rounds then take "
        f"{_percent(waiting.min())} to {_percent(waiting.max())} longer than the twin's."
    )
    return f"{yes}\n\n{no}"


def sizes_table(table: pd.DataFrame) -> str:
    """Return what half an hour of computing takes longer, and from which rounds on that is little, by size."""
    rounds = table[table["sweep"] == "rounds"]
    lines = []
    for parameters, rows in rounds.groupby("parameters"):
        half_hour = rows[rows["computing_s"].round() == HALF_HOUR_S]
        cells = [_power(parameters), _count(half_hour["tokens"].iloc[0])]
        for finality in CHAINS:
            [share] = longer(half_hour[half_hour["finality_blocks"] == finality])
            cells += [_percent(share), _from(small_from_s(rows[rows["finality_blocks"] == finality]))]
        lines.append(cells)
    heads = ["overhead on the fast chain", "under 10 % from", "overhead on Ethereum", "under 10 % from"]
    return markdown(["parameters", "tokens in half an hour", *heads], lines)


def checks_table(table: pd.DataFrame) -> str:
    """Return what checking costs and finds, by the number of peers and validators."""
    ethereum, lines = PROFILES["ethereum_l1"].base_fee_wei, []
    for row in table[table["sweep"] == "validators"].to_dict("records"):
        met = row["detection_probability"]
        lines.append(
            [
                f"{row['validators']} of {row['peers']}",
                f"{100 * row['validators'] / row['peers']:.1f} %",
                _percent(met),
                f"{1 / met:.0f} rounds",
                f"{row['gas'] / 1e6:.1f} million",
                f"{row['gas'] * ethereum / ETHER:.2f} ETH",
            ]
        )
    heads = ["validators", "work spent on validation", "chance to catch an invalid update"]
    heads += ["mean time to catch an attacker", "gas in a round"]
    heads += [f"its fee on Ethereum, at {ethereum // GWEI} gwei"]
    return markdown(heads, lines)


def limits_table(table: pd.DataFrame) -> str:
    """Return how long rounds take if one thing changes."""
    lines = []
    for words, wanted in LIMITS.items():
        [row] = [
            row for row in table.to_dict("records") if all(row[key] == value for key, value in wanted.items())
        ]
        share = row["verified_s"] / row["unverified_s"] - 1.0
        lines.append(
            [
                words,
                format_duration(row["unverified_s"], digits=2),
                format_duration(row["verified_s"], digits=2),
                _percent(share),
            ]
        )
    return markdown(["change", "unverified round", "verified round", "overhead"], lines)


def markdown(heads: list[str], lines: list[list[str]]) -> str:
    """Return a table in Markdown.

    >>> print(markdown(["a", "b"], [["1", "2"]]))
    | a | b |
    | --- | --- |
    | 1 | 2 |
    """
    return "\n".join(f"| {' | '.join(line)} |" for line in (heads, ["---"] * len(heads), *lines))


def _power(number: Any) -> str:
    """Return a count as a power of ten.

    >>> _power(1e9), _power(7e10)
    ('10⁹', '7·10¹⁰')
    """
    digits, exponent = f"{number:.0e}".split("e")
    return f"{digits}·10{str(int(exponent)).translate(SUPERSCRIPTS)}".removeprefix("1·")


def _percent(share: Any) -> str:
    """Return a share in per cent, two digits at most.

    >>> _percent(-0.004), _percent(0.0312), _percent(0.397), _percent(12.09)
    ('below 1 %', '3 %', '40 %', '1,200 %')
    """
    return "below 1 %" if share < 0.01 else f"{float(f'{100 * share:.2g}'):,.0f} %"


def _from(computing_s: float) -> str:
    """Return from which length on."""
    if computing_s == float("inf"):
        return "more than was tried"
    return format_duration(computing_s, digits=2) if computing_s else "a minute or less"


def _count(number: float) -> str:
    """Return a large count in millions.

    >>> _count(9.504e8), _count(950_400)
    ('950 million', '0.95 million')
    """
    return f"{float(f'{number / 1e6:.2g}'):g} million"
