"""Pages can be reached, and the reference tells of everything that has a name."""

from __future__ import annotations

import re
from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest
import yaml
from markdown_it import MarkdownIt

from adversaries import ADVERSARIES
from simdfl.cli import main
from simdfl.scenario import load, show
from simdfl.scenario.schema import json_schema
from simdfl.simulation import build

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
PAGES = sorted([ROOT / "README.md", ROOT / "CONTRIBUTING.md", *DOCS.rglob("*.md")])
FENCED = re.compile(r"^(`{3,}).*?^\1`*$", flags=re.S | re.M)


@pytest.fixture(scope="module")
def generated() -> ModuleType:
    return import_module("docs.generated")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_to_files(page: Path) -> None:
    text = FENCED.sub("", page.read_text(encoding="utf-8"))
    links = re.findall(r"\]\(([^)\s#]+)[^)]*\)", text)
    assert [link for link in links if ":" not in link and not (page.parent / link).exists()] == []


def test_every_generated_part_is_on_a_page(generated: ModuleType) -> None:
    asked = generated.PART.findall("".join(page.read_text("utf-8") for page in PAGES))
    assert sorted(asked) == sorted(generated.PARTS)


def test_the_committed_reference_is_current(generated: ModuleType) -> None:
    stale = [page.name for page in generated.outdated()]
    assert not stale, "docs/reference differs from the code; run: python -m docs.generated"


def test_an_outdated_part_is_renewed_and_the_text_around_it_stays(generated: ModuleType, tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text("Before\n\n<!-- generated: faults -->\nobsolete\n<!-- end -->\n\nAfter\n", encoding="utf-8")
    renewed = generated.outdated(tmp_path)[page]
    assert re.fullmatch(r"Before\n.*### `dropout`.*\nAfter\n", renewed, flags=re.S)
    assert "obsolete" not in renewed
    page.write_text(renewed, encoding="utf-8")
    assert generated.outdated(tmp_path) == {}


def test_the_reference_has_no_markup_that_only_sphinx_reads() -> None:
    text = "".join(page.read_text("utf-8") for page in (DOCS / "reference").glob("*.md"))
    assert re.findall(r"^% .*|^\.\. .*|```\{.*|:\w+:`.*", text, flags=re.M) == []


def test_the_parameters_of_a_base_class_are_told_once_under_the_name_of_an_attack(generated: ModuleType) -> None:
    names = ("min_max", "min_sum")
    first, second = "".join(generated.entries({name: generated.ADVERSARIES[name] for name in names})).split(
        "###"
    )[1:]
    assert ("`unit`" in first, "`unit`" in second, "`min_max`" in second) == (True, False, True)
    assert not re.search(r"See `[A-Z]\w+`", (DOCS / "reference" / "attacks.md").read_text("utf-8"))


def test_a_docstring_keeps_its_formulas_and_code_in_markdown(generated: ModuleType) -> None:
    docstring = "As :func:`~a.f`, 2*x*y <b> and\n``a * b``::\n\n    one\n\n    two\n\n"
    docstring += "Returns\n-------\nn : int\n    Size."
    html = MarkdownIt().render("\n".join(generated.markdown(docstring)))
    assert "<p>As <code>f</code>, 2*x*y &lt;b&gt; and <code>a * b</code>:</p>" in html
    assert ">one\n\ntwo\n</code></pre>" in html
    assert "<li><code>n</code> (int): Size.</li>" in html


def test_every_constant_that_the_manual_cites_has_a_row_with_its_value_and_meaning(generated: ModuleType) -> None:
    found = re.findall(r"^\| `(\w+)` \| (.+) \| (.+) \|$", "\n".join(generated.parameters()), flags=re.M)
    rows = {name: (value, meaning) for name, value, meaning in found}
    explaining = ("protocol/protocol.md", "protocol/transport.md", "simulator/chain.md")
    explaining += ("reference/absence.md", "reference/flow-control.md")
    pages = "".join((DOCS / page).read_text("utf-8") for page in explaining)
    cited = set(re.findall(r"`([A-Z][A-Z_]+)`", pages))
    assert "SPARE_BLOCKS" in cited
    assert cited <= set(rows)
    assert [rows[name][0] for name in ("WINDOW_STEPS", "LATE_FACTOR")] == ["8", "3"]
    assert [rows[name][0] for name in ("STEP_GAS", "QUEUE_SHARE")] == ["150,000", "0.125"]
    assert rows["BUSY"][0] == "step: 1.5, epoch: 2.25"
    assert "synchrony bound" in rows["SPARE_BLOCKS"][1]


def test_a_name_is_told_with_its_parameters_as_a_scenario_has_them(generated: ModuleType) -> None:
    def lie(rng: object, *, scale: float = 1e-3, kind: str | None = None, size: int) -> None: ...

    [heading, parameters] = generated.entries({"lie": lie})
    assert heading.strip() == "### `lie`"
    written = parameters.strip().strip("`").replace("…", "7")
    assert yaml.safe_load(written) == {"params": {"scale": 0.001, "kind": None, "size": 7}}


def test_an_entry_has_a_type_only_where_the_default_does_not_show_it(generated: ModuleType) -> None:
    def lie(*, scale: float = 2.0, victim: int | None = None) -> None:
        """Return a lie.

        Parameters
        ----------
        scale : float
            Its size.
        victim : int, optional
            Its target.

        References
        ----------
        Doe, "On lies", ICML 2020.
        """

    text = "".join(generated.entries({"lie": lie}, cites_titles=False))
    assert text.splitlines()[2:] == [
        "A lie.",
        "* `scale`: Its size.",
        "* `victim` (int): Its target.",
        "*Source:* Doe, ICML 2020.",
    ]


def test_the_reference_has_the_calls_and_events_of_a_real_job(generated: ModuleType) -> None:
    text = "\n".join(generated.contracts())
    world = build(load(ROOT / "scenarios" / "quick.yaml").scenario)
    world.run()
    assert all(f"`{function.name}(" in text for function in world.chain.job.functions())
    logged = [event for block in world.chain.blocks for event in block.events]
    assert {f"| `{event.name}` | {', '.join(event.fields)} |" for event in logged} <= set(text.splitlines())


def test_every_key_of_a_scenario_is_explained(generated: ModuleType) -> None:
    text = "\n".join(generated.scenario_keys())
    keys = re.findall(r"^\* `([\w.]+)`: ", text, flags=re.M)
    assert {key.partition(".")[0] for key in keys} == set(json_schema()["properties"])
    assert {"peers.count", "adversaries.0.start_step", "network.schedule.0.loss", "turns.0.becomes"} <= set(keys)
    assert len(keys) == len(set(keys))


def test_what_the_reference_calls_a_default_is_one(generated: ModuleType) -> None:
    text = "\n".join(generated.scenario_keys())
    quick = yaml.safe_load(show(load(ROOT / "scenarios" / "quick.yaml").scenario))
    defaults = re.findall(r"^\* `(chain\.\w+|contracts\.\w+)`: .*default (\S+)\)\*$", text, flags=re.M)
    assert defaults
    for key, default in defaults:
        section, name = key.split(".")
        assert quick[section][name] == yaml.safe_load(default), key


def test_the_command_line_lists_names_and_keys(capsys: pytest.CaptureFixture[str]) -> None:
    said = {}
    for what in ("attacks", "krum", "protocol", "scenarios"):
        assert main(["list", what]) == 0
        said[what] = capsys.readouterr().out
    assert set(ADVERSARIES) <= set(said["attacks"].split())
    assert "neighbours: n-f-2" in said["krum"]
    assert "protocol.steps: Training steps." in said["protocol"]
    assert "quick" in said["scenarios"]
    assert main(["list", "protocol.steps"]) == 0
    one_key = capsys.readouterr().out
    assert one_key in said["protocol"]
    assert re.findall(r"^\S+:", one_key, flags=re.M) == ["protocol.steps:"]
    assert main(["list", "krumm"]) == 2
    assert "did you mean 'krum'?" in capsys.readouterr().err


@pytest.mark.parametrize("page", [page for page in PAGES if "generated:" in page.read_text(encoding="utf-8")])
def test_pages_that_are_filled_in_name_commands_that_work(page: Path) -> None:
    [hint] = [line for line in page.read_text(encoding="utf-8").splitlines() if line.startswith("<!-- `")]
    for what in re.findall(r"`simdfl list (\w+)`", hint):
        assert main(["list", what]) == 0
