"""The cells of pages that are notebooks run one after another."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

DOCS = Path(__file__).parents[2] / "docs"
CELL = re.compile(r"^```\{code-cell\}[^\n]*\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def test_the_notebook_of_deposits(capsys: pytest.CaptureFixture[str]) -> None:
    text = (DOCS / "teach" / "lessons" / "6-deposit.md").read_text(encoding="utf-8")
    known: dict[str, object] = {}
    for cell in CELL.findall(text):
        exec(cell, known)
    said = capsys.readouterr().out
    assert "banned" in said
    assert "9.56 ETH" in said
    assert "9.56 ETH" in text
    assert f"{known['caught']}" in text


def test_pages_with_cells_say_that_they_are_notebooks() -> None:
    """Without that line the site leaves all cells out, and complains of nothing."""
    pages = {page.name: page.read_text(encoding="utf-8") for page in DOCS.rglob("*.md")}
    notebooks = {name: text for name, text in pages.items() if CELL.search(text)}
    assert "6-deposit.md" in notebooks
    assert [name for name, text in notebooks.items() if not text.startswith("---\nfile_format: mystnb\n")] == []
