"""``simdfl live`` and ``doctor``: checks of the simulator and of this machine."""

import argparse
import os
from typing import Any

from simdfl.commands.common import DONE, GIVEN_UP, add_changes, add_command, importing


def add_live(commands: Any) -> None:
    """Add ``simdfl live`` with its arguments."""
    parser = add_command(
        commands,
        "live",
        live,
        "Check the simulator: run a scenario's peers as processes, over TCP and on a local Ethereum node.",
        "nothing was written",
    )
    parser.add_argument("scenario", help="scenario file (YAML), or the name of a shipped one such as live_small")
    add_changes(parser)


def live(arguments: argparse.Namespace) -> int:
    """Run a scenario in real processes."""
    from simdfl.commands.live import run_and_write

    is_completed = run_and_write(arguments.scenario, arguments.overrides, arguments.seed, arguments.out)
    return DONE if is_completed else GIVEN_UP


def add_doctor(commands: Any) -> None:
    """Add ``simdfl doctor`` with its arguments."""
    parser = add_command(
        commands, "doctor", doctor, "Show this machine's accelerators, and test that a gradient repeats there."
    )
    parser.add_argument(
        "--profile",
        action="store_true",
        help="measure this machine instead, and print a module for peers.device: MODULE:device",
    )


def doctor(arguments: argparse.Namespace) -> int:
    """Examine this machine, or measure it."""
    if arguments.profile:
        with importing():
            from simdfl.learning.measured_device import as_module, measure_device
        print(as_module(measure_device()), end="")
        return DONE
    # The test compiles each program twice, which the cache on disk would skip.
    os.environ.setdefault("JAX_ENABLE_COMPILATION_CACHE", "false")
    with importing():
        from simdfl.commands.doctor import examine
    return DONE if examine() else GIVEN_UP
