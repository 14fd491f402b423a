"""Reports: one page with everything in it, of a run folder or a sweep's tables; mistakes in one sentence."""

from __future__ import annotations

import base64
import json
import re
import shutil
import xml.etree.ElementTree as ET
from pathlib import Path

import html5lib
import numpy as np
import pandas as pd
import pytest
from matplotlib.text import Text

from simdfl.cli import main
from simdfl.results.report.drawing import Picture, report_style
from simdfl.results.report.run_pictures import (
    bytes_picture,
    cost_data,
    learning_picture,
    links_picture,
    topology_picture,
    work_picture,
)
from simdfl.results.report.sweep_pictures import bands_picture
from simdfl.results.storage.folder_reader import read_folder
from simdfl.results.storage.tables import RunTables, SweepTables
from simdfl.results.text.run_sheets import all_sheets
from simdfl.results.text.sweep_sheets import points_sheet
from simdfl.results.text.twin_words import with_labels
from tests.results.recorded_run import small_run, small_tables, write_small

ANSWERS = {"clean": "clean", "quality": "quality", "cost": "costs", "losses": "earnings"}
"""The picture of each answer."""
PICTURES = (
    *ANSWERS.values(),
    "learning",
    "breakdown",
    "weights",
    "overhead",
    "removals",
    "topology",
    "links",
    "bytes",
    "gas",
    "work",
    "latency",
)
SHEETS = (
    "costs",
    "breakdown",
    "outcome",
    "cost",
    "removals",
    "traffic",
    "calls",
    "assurance",
    "accounts",
    "updates",
    "settings",
    "provenance",
)
HTML = "{http://www.w3.org/1999/xhtml}"


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a run folder with its report."""
    folder = write_small(tmp_path_factory.mktemp("report") / "run")
    assert main(["report", str(folder)]) == 0
    return folder


@pytest.fixture(scope="module")
def page(folder: Path) -> ET.Element:
    """Return the page, parsed as a browser does; any error of its syntax raises."""
    text = (folder / "report.html").read_text(encoding="utf-8")
    return html5lib.HTMLParser(strict=True).parse(text)


def test_a_large_population_is_drawn_in_part_and_listed_whole(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("simdfl.results.report.run_pictures.MOST_PEERS", 2)
    monkeypatch.setattr("simdfl.results.report.graph_pictures.MOST_HOSTS", 2)
    tables = read_folder(folder)
    assert links_picture(tables) is None
    for picture in (bytes_picture(tables), work_picture(tables)):
        assert len(picture.figure.axes[0].containers[0]) == 2
        assert len(picture.data) == len(tables.of(tables.main, "peers"))


def test_every_figure_is_embedded_and_described(page: ET.Element) -> None:
    images = page.findall(f".//{HTML}figure//{HTML}img")
    assert len(images) == len(PICTURES)
    for image in images:
        kind, encoded = re.fullmatch(r"data:image/(svg\+xml|png);base64,(.*)", image.attrib["src"]).groups()
        raw = base64.b64decode(encoded, validate=True)
        assert ET.fromstring(raw).tag.endswith("svg") if kind == "svg+xml" else raw.startswith(b"\x89PNG")
        assert re.search(r"\d", image.attrib["alt"])


def texts_of(picture: Picture) -> list[str]:
    """Return every text of a figure that has been drawn."""
    assert picture.png
    return [text.get_text() for text in picture.figure.findobj(Text)]


def test_a_loss_of_many_powers_of_ten_has_numbers_along_its_axis() -> None:
    tables = small_tables()
    tables.frames["steps"]["loss"] = 10.0 ** (2 * tables.frames["steps"]["step"])
    with report_style():
        texts = texts_of(learning_picture(tables))
    assert "10⁶" in texts
    assert not any("$" in text for text in texts)


def test_the_main_run_is_in_sight_beside_a_diverged_baseline() -> None:
    tables = small_tables()
    steps = tables.frames["steps"]
    steps["loss"] = np.where(steps["run"] == "main", 2.0, 1e24)
    losses = learning_picture(tables).figure.axes[1]
    assert 2.0 < losses.get_ylim()[1] < 4.0
    assert losses.lines[0].zorder > losses.lines[1].zorder


def test_costs_are_drawn_for_honest_peers() -> None:
    run = small_run()[1]["main"]
    honest = [row for row in run.peers if not row["byzantine"]]
    drawn = cost_data(small_tables()).iloc[0]
    for shown, column in (("gradient_bytes", "sent_gradient_bytes"), ("gradient_work_s", "gradient_s")):
        assert drawn[shown] == pytest.approx(sum(row[column] for row in honest) / len(honest) / len(run.steps))


def test_every_peer_of_the_overlay_is_drawn_and_named() -> None:
    tables = small_tables()
    peers = tables.of(tables.main, "peers")
    with report_style():
        texts = texts_of(topology_picture(tables))
    assert {str(peer) for peer in peers["peer"]} <= set(texts)
    assert "honest" in texts


def test_all_but_the_answers_and_notices_is_folded_away(page: ET.Element) -> None:
    folds = page.findall(f".//{HTML}details")
    assert not any("open" in fold.attrib for fold in folds)
    sections = {fold.find(f"{HTML}section").attrib["id"] for fold in folds}
    topics = {name for name in sections if name.startswith("topic-")}
    assert {"topic-set-up", "topic-guarantees"} <= topics
    figures = {f"figure-{name}" for name in PICTURES if name not in ANSWERS.values()}
    assert sections - topics == figures | {f"table-{name}" for name in (*SHEETS, "data", "recipe")}


def test_the_page_opens_with_four_answers_and_their_pictures(page: ET.Element) -> None:
    in_sight = page.findall(f".//{HTML}main/{HTML}section")
    assert [section.attrib["id"] for section in in_sight[:4]] == [f"answer-{name}" for name in ANSWERS]
    assert [section.attrib["id"] for section in in_sight[4:]] == ["topic-notices"] * bool(small_tables().notices)
    for section, picture in zip(in_sight, ANSWERS.values()):
        assert section.find(f".//*[@id='figure-{picture}']//{HTML}img") is not None


def test_the_page_says_how_to_audit_its_folder(page: ET.Element, folder: Path) -> None:
    command = page.find(f".//*[@id='answer-clean']//{HTML}code").text.split()
    assert command[:3] == ["simdfl", "audit", "FOLDER"]
    assert command[-1] == read_folder(folder).about("main")["head"]


def test_tables_name_their_columns_and_rows(page: ET.Element) -> None:
    tables = page.findall(f".//{HTML}table")
    assert len(tables) == len(SHEETS) + 2  # and those of the data and the recipe
    for table in tables:
        headings = table.findall(f"{HTML}thead/{HTML}tr/{HTML}th")
        assert {heading.attrib["scope"] for heading in headings} == {"col"}
        for row in table.findall(f"{HTML}tbody/{HTML}tr"):
            assert len(row) == len(headings)
            assert row[0].attrib["scope"] == "row"


def test_the_page_asks_for_nothing_and_runs_nothing(folder: Path) -> None:
    text = (folder / "report.html").read_text(encoding="utf-8")
    assert not re.search(r"https?://|<script|@import|url\(|<link(?! rel=\"icon\" href=\"data:,\")", text)
    assert len(text) < 5_000_000


def test_the_page_prints_the_tables_of_the_summary_and_more(page: ET.Element) -> None:
    for sheet in all_sheets(with_labels(small_tables())):
        [section] = [s for s in page.findall(f".//{HTML}section") if s.attrib["id"] == f"table-{sheet.name}"]
        rows = [[cell.text or "" for cell in row] for row in section.findall(f".//{HTML}tbody/{HTML}tr")]
        if sheet.name != "provenance":
            assert rows == [list(row) for row in sheet.rows]


def test_who_won_is_in_sight() -> None:
    [accounts] = [sheet for sheet in all_sheets(small_tables()) if sheet.name == "accounts"]
    assert accounts.headings[:4] == ("peer", "role", "standing", "net, ETH")
    nets = {row[0]: row[3] for row in accounts.rows}
    for row in small_run()[1]["main"].accounts:
        assert float(nets[str(row["peer"])]) == pytest.approx(int(row["net_wei"]) / 1e18, abs=5e-7)


def test_figures_and_their_numbers_lie_beside(folder: Path) -> None:
    files = {path.name for path in (folder / "report" / "figures").iterdir()}
    assert files == {f"{name}.{kind}" for name in PICTURES for kind in ("svg", "png", "csv")}
    overhead = pd.read_csv(folder / "report" / "figures" / "overhead.csv").set_index("run")
    _, results = small_run()
    for name, result in results.items():
        honest = [row for row in result.peers if not row["byzantine"]]
        for column in ("control_bytes", "beacon_bytes"):
            sent = sum(row[f"sent_{column}"] for row in honest)
            assert overhead.loc[name, column] == pytest.approx(sent / result.summary["steps"] / len(honest))
    assert overhead.loc["main", "beacon_bytes"] > 0


def test_equal_folders_give_equal_bytes(folder: Path) -> None:
    source = read_folder(folder)
    assert isinstance(source, RunTables)
    with report_style():
        again = learning_picture(source).svg
    assert again == (folder / "report" / "figures" / "learning.svg").read_bytes()


def test_the_run_folder_tells_the_overlay_s_links(folder: Path) -> None:
    links = pd.read_parquet(folder / "topology.parquet").query("run == 'main'")
    assert len(links) == 20  # ten peers of degree four
    assert (links["peer"] < links["neighbour"]).all()
    assert links["latency_s"].between(1e-4, 1.0).all()


def sweep_folder(folder: Path) -> Path:
    """Write a sweep's tables: three sizes, three seeds, control bytes quadratic in n."""
    rows = [
        {"point": point, "peers.count": n, "seed": seed, "run": "main", "protocol": "verified"}
        | {"accuracy": 0.9 + 0.01 * seed, "step_s": 6.0, "control_bytes": 10.0 * n**2}
        | {f"overhead_{part}_s": 0.5 for part in ("compute", "traffic", "chain", "waiting")}
        for point, n in enumerate((4, 8, 16))
        for seed in (1, 2, 3)
    ]
    rows = [row | {"outcome": "completed", "reason": ""} for row in rows]
    steps = [row | {"step": step, "loss": 1.0 / (step + 1)} for row in rows for step in range(4)]
    folder.mkdir()
    pd.DataFrame(rows).to_parquet(folder / "runs.parquet")
    pd.DataFrame(steps).to_parquet(folder / "steps.parquet")
    return folder


def test_a_sweep_gets_bands_and_growth(tmp_path: Path) -> None:
    folder = sweep_folder(tmp_path / "sweep")
    assert main(["report", str(folder)]) == 0
    figures = folder / "report" / "figures"
    bands = pd.read_csv(figures / "bands.csv").query("figure == 'accuracy' and step == 0")
    assert len(bands) == 3
    assert bands["mean"].tolist() == pytest.approx([0.92] * 3)
    assert (bands["low"] < 0.92).all()
    assert (bands["high"] > 0.92).all()
    overhead = pd.read_csv(figures / "overhead.csv")
    assert overhead["point"].tolist() == [f"peers {n}" for n in (4, 8, 16)]
    assert (overhead["overhead_chain_s"] == 0.5).all()
    assert "2.00 ± 0.00" in (folder / "report.html").read_text(encoding="utf-8")


def test_a_sweep_s_accuracy_is_shown_as_what_it_is(tmp_path: Path) -> None:
    tables = read_folder(sweep_folder(tmp_path / "sweep"))
    assert isinstance(tables, SweepTables)
    axes = bands_picture(tables).figure.axes[0]
    assert axes.get_ylim() == (0.0, 100.0)
    assert [line.get_label() for line in axes.get_lines()] == [f"peers {n}" for n in (4, 8, 16)]
    sheet = points_sheet(tables)
    assert sheet.headings[:2] == ("peers.count", "accuracy, %")
    assert sheet.rows[0][:2] == ("4", "92 ± 2.5")


@pytest.mark.parametrize(
    ("damage", "sentence"),
    [
        (lambda folder: shutil.rmtree(folder), "no such folder"),
        (lambda folder: (folder / "provenance.json").unlink(), "holds neither a run nor a sweep"),
        (lambda folder: (folder / "steps.parquet").write_bytes(b"PAR1"), "steps.parquet: is missing or damaged"),
        (lambda folder: (folder / "provenance.json").write_text("{"), "provenance.json: cannot be read"),
        (
            lambda folder: (folder / "provenance.json").write_text(json.dumps({"format": "x", "runs": {}})),
            "was written by another version",
        ),
    ],
)
def test_mistakes_are_one_sentence(
    folder: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str], damage: object, sentence: str
) -> None:
    copy = tmp_path / "copy"
    shutil.copytree(folder, copy)
    damage(copy)
    assert main(["report", str(copy)]) == 2
    said = capsys.readouterr()
    assert said.out == ""
    assert said.err.count("\n") == 1
    assert sentence in said.err


def test_a_page_needs_a_place(folder: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "file").write_text("in the way")
    assert main(["report", str(folder), "--out", str(tmp_path / "file" / "x.html")]) == 2
    assert main(["report", str(folder), "--out", str(tmp_path / "bare")]) == 2
    assert main(["report"]) == 2
    errors = capsys.readouterr().err.splitlines()
    assert "cannot be written" in errors[0]
    assert "needs an ending" in errors[1]
    assert "required: folder" in errors[2]
