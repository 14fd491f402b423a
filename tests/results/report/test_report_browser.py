"""The report in a real browser: it shows, complains about nothing and asks nobody for anything."""

from __future__ import annotations

from pathlib import Path

import matplotlib.image
import numpy as np
import pytest

import simdfl
from simdfl.cli import main
from simdfl.results.report.write import render_sweep
from tests.results.browsing import browse, complaints, needs_chromium, visit
from tests.results.made_up_sweeps import picture_of, sweep_of
from tests.results.recorded_run import write_small

pytestmark = [pytest.mark.slow, needs_chromium]


@pytest.fixture(scope="module")
def page(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = write_small(tmp_path_factory.mktemp("browser") / "run")
    assert main(["report", str(folder)]) == 0
    return folder / "report.html"


def test_no_console_error_and_no_request_beside_the_page(page: Path, tmp_path: Path) -> None:
    ended, asked = visit(page, tmp_path)
    assert asked == ["/"]
    assert "CONSOLE" not in ended.stderr
    assert ended.stdout.count("<section") == page.read_text(encoding="utf-8").count("<section") > 20


def test_the_page_accounts_for_the_slashing(tmp_path: Path) -> None:
    """Two attackers lose 32 ETH each, of which a quarter is their reporters'."""
    job = {
        "protocol": {"steps": 24},
        "peers": {"count": 7},
        "beacon": {"group": "ideal"},
        "learning": {"model": {"name": "logistic"}},
        "adversaries": [{"name": "sign_flip", "peers": [2, 5]}],
        "baselines": {"calm": {"adversaries": []}},
    }
    folder = simdfl.simulate(job).save(tmp_path / "run")
    assert main(["report", str(folder)]) == 0
    shown = " ".join(visit(folder / "report.html", tmp_path)[0].stdout.replace("&nbsp;", " ").split())
    assert "Peers 2 and 5 were each slashed by 32 ETH." in shown
    assert "Slashing took 64 ETH from the stakes of 2 peers: 48 ETH went into the reward pool" in shown
    assert "(calm), because it goes on without the 2 removed peers" in shown


def test_a_request_would_be_noticed(page: Path, tmp_path: Path) -> None:
    leaky = tmp_path / "leaky.html"
    text = page.read_text(encoding="utf-8")
    leaky.write_text(
        text.replace("</body>", '<img src="http://127.0.0.2/x.png" alt="">\n</body>'), encoding="utf-8"
    )
    ended, _ = visit(leaky, tmp_path)
    assert "CONSOLE" in ended.stderr
    assert "127.0.0.2" in ended.stderr


def test_all_figures_are_drawn(page: Path, tmp_path: Path) -> None:
    shot = tmp_path / "shot.png"
    browse(tmp_path, f"--screenshot={shot}", page.as_uri())
    pixels = matplotlib.image.imread(shot)[..., :3]
    assert pixels.shape[:2] == (4000, 1200)
    coloured = np.ptp(pixels, axis=2) > 0.3
    assert 0.005 < coloured.mean() < 0.5  # bars and lines, not a blank or broken page


@pytest.mark.parametrize("theme", [0, 1])
@pytest.mark.parametrize("window", ["1366,768", "390,844"])
def test_nobody_is_shut_out(page: Path, tmp_path: Path, window: str, theme: int) -> None:
    script = "document.querySelectorAll('details').forEach((fold) => { fold.open = true; }); await look()"
    assert complaints(page, tmp_path, window, theme, script) == []


def test_two_screens_have_the_four_answers_and_a_link_opens_a_fold(page: Path, tmp_path: Path) -> None:
    script = """
    await new Promise((loaded) => addEventListener("load", loaded));
    const last = document.querySelector("#answer-losses"), box = document.querySelector("#table-accounts div");
    if (last.getBoundingClientRect().bottom + scrollY > 2 * 768) found.push("the answers need a third screen");
    if (!box.closest("details").open) found.push("the link has not opened the accounts");
    if (box.scrollWidth > box.clientWidth) found.push("the accounts are cut")
    """
    assert complaints(page, tmp_path, "1366,768", 1, script, "#table-accounts") == []


@pytest.mark.parametrize("window", ["1366,768", "390,844"])
def test_a_sweep_is_short_and_its_plots_are_not_shrunk(tmp_path: Path, window: str) -> None:
    stored, page = Path(__file__).parents[2] / "releases/2718c212/sweep", tmp_path / "sweep.html"
    assert main(["report", str(stored), "--out", str(page)]) == 0
    script = """
    await new Promise((loaded) => addEventListener("load", loaded));
    if (innerWidth > 1000 && document.body.scrollHeight > 3000) found.push("too long");
    const plots = [...document.querySelectorAll(".answer img")];
    if (!plots.length || plots.some((plot) => plot.width < 0.85 * plot.naturalWidth)) found.push("too small");
    document.querySelectorAll('details').forEach((fold) => { fold.open = true; });
    await look()
    """
    assert complaints(page, tmp_path, window, 1, script) == []


def test_a_table_that_is_too_wide_to_stand_beside_its_plot_is_not_cut(tmp_path: Path) -> None:
    names = [f"a_long_name_of_method_{k}" for k in range(3)]
    points = {(name, a): {"accuracy": [0.1 + a / 2, 0.9]} for name in names for a in (0, 1)}
    tables, page = sweep_of(["protocol.name", "a"], points), tmp_path / "sweep.html"
    page.write_text(render_sweep(tables, [picture_of(tables, "accuracy")]), encoding="utf-8")
    script = """
    await new Promise((loaded) => addEventListener("load", loaded));
    const box = document.querySelector(".beside:has(img) .scroll");
    if (box.scrollWidth > box.clientWidth) found.push("the table is cut")
    """
    assert complaints(page, tmp_path, "1200,768", 1, script) == []


def test_a_phone_does_not_shrink_the_plots_of_a_run(page: Path, tmp_path: Path) -> None:
    script = """
    await new Promise((loaded) => addEventListener("load", loaded));
    document.querySelectorAll('details').forEach((fold) => { fold.open = true; });
    const answers = [...document.querySelectorAll(".answer img")];
    if (answers.length < 4) found.push("plots are missing");
    if (answers.some((plot) => plot.width < 0.85 * plot.naturalWidth)) found.push("shrunk");
    if (answers.some((plot) => plot.width > innerWidth)) found.push("cut");
    if ([...document.querySelectorAll("figure > img")].some((plot) => plot.width < 700)) found.push("too small")
    """
    assert complaints(page, tmp_path, "390,844", 1, script) == []


def test_it_prints(page: Path, tmp_path: Path) -> None:
    paper = tmp_path / "paper.pdf"
    browse(tmp_path, f"--print-to-pdf={paper}", page.as_uri())
    assert paper.read_bytes().startswith(b"%PDF")
    assert paper.stat().st_size > 50_000
