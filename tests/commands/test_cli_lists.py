"""``simdfl list`` is complete, fits the terminal, and shows no markup."""

from __future__ import annotations

import re

import pytest
import yaml

from adversaries import ADVERSARIES
from adversaries.families import FAMILIES
from simdfl import cli, names
from simdfl.results.text.plain_text import section_lines, without_markup
from simdfl.scenario import load
from simdfl.simulation import build

MARKUP = re.compile(r"`|:(class|func|mod|data|meth):|^\s*-{3,}$|\N{NO-BREAK SPACE}", flags=re.M)


def listed(what: str | None, width: int = 80) -> list[str]:
    return list(names.listing(what, width))


def too_long(lines: list[str], width: int) -> list[str]:
    """A single word may be longer: it is never broken. Nor is code."""
    return [line for line in lines if len(line) > width and len(line.split()) > 1 and ">>>" not in line]


def test_every_attack_is_in_exactly_one_family() -> None:
    assert sorted(name for family in FAMILIES.values() for name in family) == sorted(ADVERSARIES)


def test_attacks_stand_under_their_families() -> None:
    groups = [block.splitlines() for block in "\n".join(listed("attacks", 1000)).split("\n\n")]
    assert {lines[0].removesuffix(":"): [line.split()[0] for line in lines[1:]] for lines in groups} == FAMILIES


def test_an_attack_without_a_family_is_still_listed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(ADVERSARIES, "mine", ADVERSARIES["zero"])
    assert listed("attacks", 1000)[-1].split()[0] == "mine"


@pytest.mark.parametrize("what", [None, "keys", *names.KINDS])
def test_a_list_fits_and_loses_no_word(what: str | None) -> None:
    whole = "\n".join(listed(what, 10_000))
    assert not MARKUP.search(whole)
    assert set(names.KINDS.get(str(what), ())) <= set(whole.split())
    for width in (50, 80):
        lines = listed(what, width)
        assert too_long(lines, width) == []
        assert " ".join(lines).split() == whole.split()


@pytest.mark.parametrize("kind", names.KINDS)
def test_every_single_name_fits_and_has_no_markup(kind: str) -> None:
    for name, thing in names.KINDS[kind].items():
        lines = list(names._one(kind, name, thing, 80))
        assert too_long(lines, 80) == []
        assert not MARKUP.search("\n".join(lines)), name


def test_the_command_follows_the_terminal(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    for width in (60, 120):
        monkeypatch.setenv("COLUMNS", str(width))
        assert cli.main(["list", "attacks"]) == 0
        assert width - 10 < max(map(len, capsys.readouterr().out.splitlines())) <= width


def test_the_first_paragraph_of_a_name_can_be_pasted_into_a_scenario() -> None:
    pasted = "\n".join(listed("alter_min", 40)).partition("\n\n")[0]
    assert "\n" in pasted
    entry = yaml.safe_load(pasted)
    assert (entry["name"], entry["params"]["boost"], entry["params"]["rounds"]) == ("alter_min", 5.0, 10)


def test_inherited_parameters_are_explained_in_place() -> None:
    text = " ".join(listed("alie_optimised", 1000))
    assert "omniscient:" in text
    assert "CrowdAttack" not in text
    assert "OptimisedAttack" not in text


def test_the_overview_counts_every_kind_and_names_only_what_exists() -> None:
    lines = listed(None)
    assert len(lines) <= 30
    for kind, known in names.KINDS.items():
        assert any(line.startswith(f"  {kind} ({len(known)})") for line in lines)
        assert set(names.FIRST_TO_TRY.get(kind, ())) <= set(known)


def test_the_help_has_every_command_once_and_examples_that_parse(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    parser = cli.make_parser()
    entries = re.findall(r"(?m)^  (\S.*?)  ", parser.format_help())
    assert all(parser.parse_args(example.split()[1:]).command for example in entries[:2])
    assert sorted(entries[2:]) == sorted(parser.commands)
    assert len(parser.format_help().splitlines()) <= 30


def test_aggregators_are_the_rules() -> None:
    assert listed("aggregators") == listed("pre_aggregators") == listed("rules")


@pytest.mark.parametrize(
    ("typed", "name"), [("TrMean", "trimmed_mean"), ("ALIE", "alie"), ("assurance_bytes", "runs.assurance_bytes")]
)
def test_a_name_is_found_as_scenarios_and_tables_spell_it(typed: str, name: str) -> None:
    assert listed(typed) == listed(name)


def test_an_exact_name_hides_synonyms() -> None:
    assert "weighted_mean" in " ".join(listed("FedAvg"))
    assert "weighted_mean" not in " ".join(listed("fedavg"))


def test_a_column_is_found_in_every_table_that_has_it() -> None:
    assert [line for line in listed("accuracy") if re.fullmatch(r"\w+\.\w+", line)] == [
        "steps.accuracy",
        "peers.accuracy",
        "runs.accuracy",
    ]


@pytest.mark.parametrize("kind", names.KINDS)
def test_every_name_has_a_description(kind: str) -> None:
    assert [name for name, thing in names.KINDS[kind].items() if not names.documentation(thing)] == []


def test_formulas_keep_their_stars_and_lists_their_items() -> None:
    assert without_markup("``-a * b * c`` or ``k ** -c``, 2 * 3 * 4") == "-a * b * c or k ** -c, 2 * 3 * 4"
    body = "- one two\n  three\n- four\n\n>>> 1 + 1 + 1 + 1 + 1\n5"
    expected = ["- one two", "  three", "- four", "", ">>> 1 + 1 + 1 + 1 + 1", "5"]
    assert list(section_lines("", body, 10)) == expected


def test_a_parameter_that_is_explained_anew_is_not_inherited_too(monkeypatch: pytest.MonkeyPatch) -> None:
    text = "Mine.\n\nParameters\n----------\nside : int\n    Anew.\ntarget\n    See :class:`Backdoor`."
    monkeypatch.setitem(ADVERSARIES, "mine", type("Mine", (ADVERSARIES["backdoor"],), {"__doc__": text}))
    assert re.findall(r"^  (\w+) : ", "\n".join(listed("mine")), flags=re.M) == ["side", "target"]


@pytest.mark.parametrize(("name", "argument"), [("quick", "scenario"), ("lines", "sweep")])
def test_a_scenario_or_sweep_is_shown_with_the_command_that_runs_it(name: str, argument: str) -> None:
    program, *words = listed(name)[0].split()
    assert (program, getattr(cli.make_parser().parse_args(words), argument)) == ("simdfl", name)


@pytest.mark.parametrize(("name", "key"), [("cosine", "learning.optimiser.schedule"), ("slots", "chain.source")])
def test_a_listed_form_is_taken_as_it_stands_although_a_parameter_has_a_key_of_its_own(name, key):
    form = listed(name, width=200)[0]
    build(load("quick", [f"{key}={form}"]).scenario)
