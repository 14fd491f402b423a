"""What a live run needs beside simdfl. This module imports none of it, so that it can say what is missing.

Run as a program, it installs anvil unless there is one.
"""

import shlex
import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

from simdfl.errors import UserError

LIBRARIES = ("vyper", "eth_abi", "msgspec")
"""The extra ``live``."""
ANVIL = "@foundry-rs/anvil@1.7.1"


def find_anvil() -> str | None:
    """Return the path of anvil: from npm's package in this Python environment, else on the PATH, else None."""
    installed = sorted(Path(sys.prefix).glob("node_modules/@foundry-rs/anvil-*/bin/anvil"))
    return str(installed[0]) if installed else shutil.which("anvil")


def anvil_command() -> str:
    """Return the command that installs anvil into this Python environment."""
    return f"npm install --ignore-scripts --prefix {shlex.quote(sys.prefix)} {ANVIL}"


def require() -> str:
    """Return the path of anvil.

    Raises
    ------
    UserError
        If it or a library is missing.
    """
    anvil, cures = find_anvil(), {}
    if not all(map(find_spec, LIBRARIES)):
        cures["the extra live"] = "pip install 'simdfl[live]'"
    if anvil is None:
        cures["Foundry's anvil"] = anvil_command()
    if cures or anvil is None:
        raise UserError(
            f"a live run needs {' and '.join(cures)}; run make live, or: {' && '.join(cures.values())}"
        )
    return anvil


if __name__ == "__main__" and find_anvil() is None:
    if shutil.which("npm") is None:
        sys.exit("simdfl: anvil is installed by npm, which is missing; install Node.js, or put anvil on the PATH")
    sys.exit(subprocess.call(shlex.split(anvil_command())))
