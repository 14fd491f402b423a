"""The replay in a real browser, played by its keys and buttons: every moment shows, nobody else is asked."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import matplotlib.image
import numpy as np
import pytest

from simdfl.cli import main
from simdfl.results.replay.lines import About, Lines
from simdfl.results.replay.live import stream_run
from simdfl.results.replay.source import Recorded
from simdfl.results.replay.write import render
from simdfl.results.storage.collecting import collect
from simdfl.scenario import loads
from tests.results.browsing import LIVELY, browse, complaints, needs_chromium, visit
from tests.results.recorded_run import last_step, run_all, small_run, small_tables, write_small

pytestmark = [pytest.mark.slow, needs_chromium]

CLOCK = """
let clock = 0;
const frames = [];
performance.now = () => clock;
window.requestAnimationFrame = (frame) => frames.push(frame);
delete Map.groupBy; delete Object.groupBy; delete Array.fromAsync; delete Promise.withResolvers;
const pass = (ms) => { clock += ms; frames.splice(0).forEach((frame) => frame(clock)); };
"""
"""Time passes when a script says so; and what browsers of 2023 did not have is taken away."""
TOOLS = """
const said = [];
const does = (name) => document.querySelector(`[data-does="${name}"]`);
const shown = (selector) => document.querySelector(selector)?.textContent ?? null;
const say = () => said.push(`${does("place").textContent}: ${shown(".words .phase")}`);
const press = (key, target = document.body) =>
  target.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true, cancelable: true }));
const click = (selector) =>
  document.querySelector(selector).dispatchEvent(new MouseEvent("click", { bubbles: true }));
"""
CHECKED = """
name: checked
seed: 2
protocol: {name: verified, steps: 4}
peers: {count: 20}
beacon: {group: ideal}
learning: {model: {name: logistic}}
adversaries: [{name: sign_flip, count: 6, start_step: 1, params: {scale: 1000}}]
"""


@pytest.fixture(scope="module")
def page(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = write_small(tmp_path_factory.mktemp("browser") / "run")
    assert main(["replay", str(folder)]) == 0
    return folder / "replay.html"


def play(page: Path, tmp_path: Path, script: str, place: str = "") -> Any:
    """Return what a script has collected in ``said``, run as if the page had it; the console must stay silent."""
    played, text = tmp_path / "played.html", page.read_text(encoding="utf-8")
    ending = f'<script>{TOOLS}{script}; document.title = "said" + JSON.stringify(said);</script></body>'
    text = text.replace("<style>", f"<script>{CLOCK}</script><style>", 1).replace("</body>", ending)
    played.write_text(text, encoding="utf-8")
    ended, asked = visit(played, tmp_path, place, LIVELY)
    assert asked == ["/"]
    assert "CONSOLE" not in ended.stderr, ended.stderr
    [said] = re.findall("<title>said(.*?)</title>", ended.stdout)
    return json.loads(said)


def test_keys_and_buttons_move_through_the_run(page: Path, tmp_path: Path) -> None:
    said = play(
        page,
        tmp_path,
        """
        say();
        const keys = "ArrowRight ArrowDown ArrowRight ArrowUp e e End ArrowRight Home";
        keys.split(" ").forEach((key) => { press(key); say(); });
        does("step-forward").click(); say();
        click(".phases button:last-child"); say();
        does("slider").value = 3; does("slider").dispatchEvent(new Event("input")); say();
        """,
    )
    banned_in = small_run()[1]["main"].removals[0]["step"]
    lines = map(json.loads, Recorded(small_tables(), "main", small_run()[1]["main"]).lines())
    steps = [step for line in lines for step in line.get("steps", ())]
    events = [(step["number"], scene["phase"]) for step in steps for scene in step["scenes"] if scene["event"]]
    next_step, next_phase = events[1]  # a further verdict, or the rollback
    names = {"commit": "Promise", "court": "Court", "update": "Learn"}
    assert said == [
        "Before the first step: Join",
        "Before the first step: Close secrets",
        f"Step 0 (0 to {last_step()}): Work",
        f"Step 0 (0 to {last_step()}): Promise",
        f"Step 0 (0 to {last_step()}): Work",
        f"Step {banned_in} (0 to {last_step()}): Court",
        f"Step {next_step} (0 to {last_step()}): {names[next_phase]}",
        "After the last step: End",
        "After the last step: End",
        "Before the first step: Join",
        f"Step 0 (0 to {last_step()}): Work",
        f"Step 0 (0 to {last_step()}): Learn",
        f"Step 3 (0 to {last_step()}): Work",
    ]


def test_it_plays_by_itself_until_the_end(page: Path, tmp_path: Path) -> None:
    said = play(
        page,
        tmp_path,
        """
        press("End"); press("ArrowLeft"); say();
        press(" "); said.push(does("play").textContent);
        pass(4999); say();
        pass(2); say();
        said.push(does("play").textContent);
        """,
    )
    before, end = "After the last step: Promise", "After the last step: End"
    assert said == [before, "❚❚ pause", before, end, "▶ play"]


def test_the_address_names_a_moment_and_peers_tell_their_story(page: Path, tmp_path: Path) -> None:
    removals = small_run()[1]["main"].removals
    first = removals[0]
    liar, reporter, step = first["peer"], first["reporter"], first["step"]
    said = play(
        page,
        tmp_path,
        f"""
        say();
        const flags = () => document.querySelectorAll(".scene .flag").length;
        said.push(flags()); does("lies").click(); said.push(flags()); does("exact").click();
        click('[data-peer="{liar}"]'); said.push(shown(".details"));
        press("Enter", document.querySelector('[data-peer="{reporter}"]')); said.push(shown(".details"));
        click(".block.current button"); said.push(shown(".details h3"));
        """,
        f"#step={step}&phase=court",
    )
    place, removed, all_liars, about_liar, about_reporter, call = said
    assert place == f"Step {step} (0 to {last_step()}): Court"
    assert (removed, all_liars) == (sum(row["step"] == step for row in removals), 3)
    assert f"Peer {liar} lies (sign_flip)" in about_liar
    assert "Its deposit of 32 ETH is lost." in about_liar
    assert f"Step {step}: accused of a wrong gradient by peer {reporter}" in about_liar
    assert "It earned 8 ETH by finding liars." in about_reporter
    assert re.fullmatch(r"\w+ by peer \d", call)


def test_the_stage_is_one_stop_of_the_tab_key(page: Path, tmp_path: Path) -> None:
    """There, arrows go from peer to peer, Enter opens one, and Escape leaves; elsewhere arrows move the time."""
    said = play(
        page,
        tmp_path,
        """
        said.push(document.querySelectorAll('[data-peer][tabindex="0"]').length);
        const here = () => said.push(document.activeElement.dataset.peer ?? document.activeElement.className);
        document.querySelector('[data-peer="0"]').focus();
        press("ArrowLeft", document.activeElement); here();
        press("ArrowRight", document.activeElement); press("ArrowDown", document.activeElement); here(); say();
        press("Enter", document.activeElement); here(); said.push(shown(".details h3"));
        press("ArrowRight", document.activeElement); here(); say();
        press("Escape", document.activeElement); here();
        press("Escape", document.activeElement); here(); press("ArrowRight", document.activeElement); say();
        """,
        "#step=0&phase=compute",
    )
    places = [
        f"Step 0 (0 to {last_step()}): Work",
        f"Step 0 (0 to {last_step()}): Promise",
        f"Step 0 (0 to {last_step()}): Exchange",
    ]
    assert said == [1, "9", "1", places[0], "details", "Peer 1", "details", places[1], "1", "", places[2]]


SPOILER = pytest.mark.xfail(
    strict=True, raises=AssertionError, reason="The heading counts the repeated steps before they are due."
)


@pytest.mark.parametrize(
    "changes", [("protocol.spare_steps=0",), pytest.param((), marks=SPOILER)], ids=["no repeats", "bare"]
)
def test_nothing_tells_how_it_ends(changes: tuple[str, ...], tmp_path: Path) -> None:
    """At any moment the page is the same whether it carries the rest of the run or not."""
    loaded, results = run_all(*changes)
    lines = list(Recorded(collect(loaded, results, 1.0), "main", results["main"]).lines())
    look = """
        press("ArrowLeft"); press("ArrowRight");
        document.querySelectorAll("script").forEach((script) => script.remove());
        pass(9000); said.push(document.body.innerHTML);
    """
    for known, place in ((5, "#step=2&phase=update"), (4, "#step=1&phase=update")):  # the head, the setup, steps
        seen = []
        for carried in (lines, lines[:known]):
            page = tmp_path / "page.html"
            page.write_text(render("small", [carried]), encoding="utf-8")
            seen += play(page, tmp_path, look, place)
        assert seen[0] == seen[1]


def test_the_stage_shows_who_lies_who_is_out_and_who_is_back(tmp_path: Path) -> None:
    """Peer 1 lies from step 2 on and shouts the opposite; peer 3 is out in step 1, and back after step 2."""
    cast = [{"role": "honest", "byzantine": peer == 1, "became": None, "turned_step": None} for peer in range(4)]
    cast[1] |= {"became": "sign_flip", "turned_step": 2}
    lines = Lines(About("hand-made", "all_reduce", "mean", 4, cast, []))
    for step in range(4):
        is_lie = step >= 2
        figures = [(1.0, 0.9), (40.0, -0.8) if is_lie else (1.0, 0.7), (1.0, 0.6)]
        lines.take_gradients(
            {"step": step, "peer": peer, "relative_length": length, "cosine": cosine}
            for peer, (length, cosine) in enumerate(figures)
        )
        gone = {"peer": 3, "kind": "unseated", "reason": "silence", "reporter": -1, "slashed_wei": "0"}
        lines.take_step({"step": step, "accuracy": 0.5, "state": ""}, [gone] if step == 1 else [])
    carried = [lines.head(), *lines.end("completed")]
    carried[3] = carried[3].replace('"number":2', '"number":2,"joined":[3]')
    page = tmp_path / "page.html"
    page.write_text(render("hand-made", [carried]), encoding="utf-8")
    said = play(
        page,
        tmp_path,
        """
        does("lies").click();
        const peers = (selector) => [...document.querySelectorAll(selector)]
          .map((one) => Number(one.closest("[data-peer]").dataset.peer));
        const lean = (arrow) => Math.abs(Number(/rotate\\((.*?)\\)/.exec(arrow.getAttribute("transform"))[1]));
        for (const moment of ["0 update", "1 exchange", "1 court", "2 exchange", "2 update"]) {
          location.hash = `#step=${moment.replace(" ", "&phase=")}`;
          dispatchEvent(new Event("hashchange")); pass(9000);
          const down = [...document.querySelectorAll(".sent .head")].filter((head) => lean(head) > 90).length;
          said.push([peers(".flag"), peers(".peer.out"), down, shown(".sent.loud text")]);
        }
        """,
    )
    assert said == [
        [[], [], 0, None],
        [[], [], 0, None],
        [[], [3], 0, None],
        [[1], [3], 1, "40 ×"],
        [[1], [], 1, "40 ×"],
    ]


def test_two_runs_move_together(tmp_path: Path) -> None:
    """Each shows its own phase of the same step; a run that grows is waited for."""
    page = tmp_path / "page.html"
    both = [
        list(Recorded(small_tables(), run, small_run()[1][run]).lines(name=run, with_others=False))
        for run in ("main", "unverified_attacked")
    ]
    page.write_text(render("small", [both[0], both[1][:3]]), encoding="utf-8")
    said = play(
        page,
        tmp_path,
        """
        const names = () => [...document.querySelectorAll(".words .phase")].map((one) => one.textContent);
        const phases = () => said.push(names());
        phases(); press("ArrowRight"); phases(); press("ArrowRight"); phases();
        said.push(does("news").textContent);
        press("End"); say(); press(" "); pass(6000); pass(6000); say();
        """,
        "#step=0&phase=compute",
    )
    *phases, news, end, still = said
    assert phases == [["Work", "Work"], ["Promise", "Work"], ["Exchange", "Exchange"]]
    assert re.fullmatch(rf"Step 0 \(0 to {last_step()}\)\. main: Now .* unverified_attacked: Everybody .*", news)
    assert end == still == f"Step 1 (0 to {last_step()}): Learn"


def test_every_moment_can_be_drawn(page: Path, tmp_path: Path) -> None:
    said = play(
        page,
        tmp_path,
        """
        for (const wanted of ["exact", "table", "lies"]) {
          does(wanted).click();
          press("Home");
          for (let last = ""; last !== shown(".words"); press("ArrowRight")) {
            last = shown(".words");
            pass(1000); pass(5000);
            said.push(shown(".text").length > 20);
          }
        }
        """,
    )
    assert len(said) > 3 * 30
    assert all(said)


@pytest.mark.parametrize("theme", [0, 1])
@pytest.mark.parametrize("window", ["1366,768", "390,844"])
def test_nobody_is_shut_out(page: Path, tmp_path: Path, window: str, theme: int) -> None:
    script = """
        for (const wanted of ["lies", "exact", "table"]) {
          does(wanted).click();
          click('[data-peer="0"]');
          await look();
        }
    """
    assert complaints(page, tmp_path, window, theme, TOOLS + script, "#step=2&phase=court") == []


def test_light_and_dark_fill_the_window(page: Path, tmp_path: Path) -> None:
    means = []
    for scheme in ("0", "1"):  # dark, light
        shot = tmp_path / f"{scheme}.png"
        flags = ("--window-size=1280,800", f"--blink-settings=preferredColorScheme={scheme}")
        browse(tmp_path, *flags, f"--screenshot={shot}", f"{page.as_uri()}#step=2&phase=court")
        pixels = matplotlib.image.imread(shot)[..., :3]
        assert pixels.shape[:2] == (800, 1280)
        assert 0.005 < (np.ptp(pixels, axis=2) > 0.3).mean() < 0.5
        means.append(pixels.mean())
    assert means[0] < 0.3 < 0.7 < means[1]


@pytest.fixture(scope="module")
def checked_page(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the replay of a job with checkers, which convict several liars within two steps."""
    lines: list[str] = []
    stream_run(loads(CHECKED, "checked").scenario, lines.append)
    file = tmp_path_factory.mktemp("checked") / "replay.html"
    file.write_text(render("checked", [lines]), encoding="utf-8")
    return file


def test_no_banned_peer_must_rest(checked_page: Path, tmp_path: Path) -> None:
    script = """
        for (let k = 0; k < 60; k += 1) { said.push(shown(".words .text")); press("ArrowRight"); }
        said.push(document.querySelectorAll(".peer.out").length);
    """
    *texts, out = play(checked_page, tmp_path, script)
    assert out == 6
    assert [text for text in texts if "must rest" in text] == []


@pytest.mark.parametrize("pace", ["steps", "hurry"])
def test_playing_by_steps_stops_wherever_a_peer_is_slashed(checked_page: Path, tmp_path: Path, pace: str) -> None:
    script = f"""
        does("pace").value = "{pace}"; press(" ");
        for (let k = 0; k < 30; k += 1) {{
          said.push(...[...document.querySelectorAll(".peer.falling")].map((one) => one.dataset.peer));
          pass(1501);
        }}
    """
    assert len(set(play(checked_page, tmp_path, script))) == 6


def test_on_a_phone_the_stage_is_large_and_stays_in_its_place(checked_page: Path, tmp_path: Path) -> None:
    script = """
        document.body.style.width = "360px";
        for (let k = 0; k < 60; k += 1) {
          const { top, height } = document.querySelector(".scene").getBoundingClientRect();
          found.push([top + scrollY, height]);
          press("ArrowRight");
        }
    """
    [place] = {*complaints(checked_page, tmp_path, "390,844", 1, TOOLS + script)}
    assert json.loads(place)[1] >= 250
