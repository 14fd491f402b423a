"""``simdfl --help`` and ``list``: the commands by what they are for, and what a scenario can name."""

import argparse
import shutil
from typing import Any

from simdfl.commands.common import DONE, Parser, add_command
from simdfl.results.text.plain_text import grouped, wrapped

EXAMPLES = {
    "simdfl run byzantine_30pct": "train with 6 attackers among 20 peers",
    "simdfl report runs/byzantine_30pct-1": "see the result as a page",
}
GROUPS = {
    "Simulate": {
        "run": "run a scenario and its baselines",
        "sweep": "run a scenario with many settings and seeds",
        "plan": "find a job's best design, with its time and cost",
        "list": "show scenarios, attacks, aggregators, models and keys",
    },
    "Use the results": {
        "report": "write a page with the charts of a run or a sweep",
        "replay": "write a page that animates a run",
        "export": "write a run's model, with a model card",
        "audit": "check a published run from its chain and data",
        "verify-certificate": "check the signature of an audit's certificate",
    },
    "Teach": {
        "lab": "play with the protocol in a browser",
        "contest": "rank students' attacks and aggregators; runs their code",
    },
    "Study and check": {
        "matrix": "run every attack against every protocol",
        "incentives": "compare the gain from cheating with the stake",
        "live": "run peers as processes, over TCP and on Ethereum",
        "doctor": "show and test this machine's accelerators",
    },
}


class MainParser(Parser):
    """The parser above all commands; argparse itself cannot group them."""

    def format_help(self) -> str:
        """Return the overview for the terminal that there is."""
        width = shutil.get_terminal_size().columns
        lines = [
            self.format_usage().rstrip(),
            *grouped({f"{self.description} For example": EXAMPLES}, width),
            "",
            *grouped(GROUPS, width),
            "",
            *wrapped("simdfl COMMAND --help shows the options of a command.", width),
        ]
        return "\n".join(lines) + "\n"


def add_list(commands: Any) -> None:
    """Add ``simdfl list`` with its arguments."""
    parser = add_command(
        commands, "list", show_names, "List what a scenario can name: attacks, aggregators, models, keys, …"
    )
    parser.add_argument("what", nargs="?", help="for instance attacks, krum or protocol; without it, an overview")


def show_names(arguments: argparse.Namespace) -> int:
    """Print names and what they mean."""
    from simdfl.names import listing

    print("\n".join(listing(arguments.what)))
    return DONE
