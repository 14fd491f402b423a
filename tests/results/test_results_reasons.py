"""The contracts' hashed reasons are translated for people, and other text is not."""

from pathlib import Path

import pandas as pd
import pytest

import contracts_model
from simdfl.results.reasons import TRANSLATIONS, readable
from simdfl.results.text.sweep_sheets import reasons


def test_every_translated_reason_is_one_that_the_contracts_give():
    source = "".join(path.read_text("utf-8") for path in Path(contracts_model.__file__).parent.rglob("*.py"))
    assert [reason for reason in TRANSLATIONS if f'"{reason}"' not in source] == []


@pytest.mark.parametrize("frame", ["{}", "{} (step 2)", "aborted: {} (step 2); lengthen the deadlines"])
def test_a_reason_is_translated_alone_and_within_an_outcome(frame):
    for hashed, shown in TRANSLATIONS.items():
        assert readable(frame.format(hashed)) == frame.format(shown)


@pytest.mark.parametrize("text", ["", "completed", "wrong gradient", "aborted: my node did not look (step 1)"])
def test_other_text_is_unchanged_even_if_it_contains_a_reason(text):
    assert readable(text) == text


def test_a_sweep_shows_the_translation_and_keeps_the_hashed_reason_in_its_table():
    hashed = "only liars may be left to open secrets"
    runs = pd.DataFrame({"outcome": ["aborted"], "reason": [hashed]})
    assert TRANSLATIONS[hashed] in reasons(runs)
    assert list(runs["reason"]) == [hashed]
