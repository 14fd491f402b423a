"""The command ``simdfl run`` as the user has typed it, and again with corrected settings."""

from __future__ import annotations

import argparse
import os
import shlex
import subprocess
from functools import partial
from pathlib import Path
from typing import Any

from simdfl.scenario.load import changed_tree, read_text
from simdfl.scenario.parsing.overrides import Change, parse_override
from simdfl.scenario.parsing.requests import Request, Settings
from simdfl.scenario.parsing.yaml_text import inline

REWRITTEN = ("--set", "--protocol")
"""The options that the corrected settings replace."""


def request_of(arguments: argparse.Namespace, path: Path, implied: list[str]) -> Request:
    """Return what a command asks for; `implied` are the settings for which its other options stand."""
    tree_with = partial(changed_tree, read_text(path), path, seed=arguments.seed, out=arguments.out)
    asked = tree_with([*arguments.overrides, *implied], protocol=arguments.protocol)
    unchanged = tree_with(implied, protocol=None)
    return Request(
        unchanged,
        asked,
        _read,
        partial(_command, getattr(arguments, "words", ["run", str(path)])),
        is_command=True,
    )


def _read(key: str, value: Any) -> list[Change]:
    return parse_override(f"{key}={inline(value)}")


def _command(typed: list[str], settings: Settings) -> str:
    """Return a command line with these settings in place of its own."""
    kept, after_options = _without_settings(typed)
    options = [word for key, value in settings for word in ("--set", f"{key}={inline(value)}")]
    words = ["simdfl", *kept, *options, *after_options]
    return subprocess.list2cmdline(words) if os.name == "nt" else shlex.join(words)


def _without_settings(typed: list[str]) -> tuple[list[str], list[str]]:
    """Return the other words of a command: those before ``--``, and the rest."""
    kept: list[str] = []
    words = iter(typed)
    for word in words:
        if word == "--":
            return kept, [word, *words]
        name, equals, _ = word.partition("=")
        is_rewritten = len(name) > 2 and any(option.startswith(name) for option in REWRITTEN)  # or abbreviated
        if not is_rewritten:
            kept.append(word)
        elif not equals:
            next(words, None)
    return kept, []
