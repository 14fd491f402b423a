"""Compare the results of this working tree with those of a commit, both computed on this machine.

    python -m tests.digests.compare HEAD               # all quick scenarios
    python -m tests.digests.compare main quick eclipse # these

Weights, step times and the whole trace must be equal. Status 1: a result has moved; 2: nothing was compared.
"""

import argparse
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.digests import outcome


class NotCompared(Exception):
    """Says why, in one sentence."""


def unpack(commit, folder):
    packed = subprocess.run(["git", "archive", "--", commit], cwd=outcome.CHECKOUT, capture_output=True)
    if packed.returncode:
        raise NotCompared(f"{commit!r} is no commit of this repository; name one that git log shows")
    subprocess.run(["tar", "-x", "-C", folder], input=packed.stdout, check=True)


def outcomes_in(checkout, names):
    command, variables = [sys.executable, outcome.__file__, *names], os.environ | {"PYTHONPATH": str(checkout)}
    done = subprocess.run(command, cwd=checkout, env=variables, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        raise NotCompared(f"the scenarios do not run in {checkout}; the error is above")
    told = json.loads(done.stdout)
    if not checkout.samefile(told["checkout"]):
        raise NotCompared("that commit has no package simdfl; name a later one")
    return told["outcomes"]


def compare(other, names):
    """Print a line for each scenario, and return whether all are the same here and in the other checkout."""
    with ThreadPoolExecutor() as pool:
        before, now = pool.map(outcomes_in, (other, outcome.CHECKOUT), (names, names))
    moved = {name: outcome.differences(before[name], now[name]) for name in before.keys() & now.keys()}
    if not moved:
        raise NotCompared("none of these scenarios is in both trees; name one that is")
    for name in names:
        verdict = f"MOVED: {', '.join(moved[name])}" if moved.get(name) else "same"
        print(f"{name:<28} {verdict if name in moved else 'not in both trees'}")
    return not any(moved.values())


def main(words=None):
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit")
    parser.add_argument("names", nargs="*", metavar="SCENARIO", default=outcome.QUICK)
    asked = parser.parse_args(words)
    try:
        for name in asked.names:
            if not outcome.file_of(name).is_file():
                raise NotCompared(f"{name!r} is no shipped scenario; see simdfl list scenarios")
        with TemporaryDirectory() as folder:
            unpack(asked.commit, folder)
            return 0 if compare(Path(folder), asked.names) else 1
    except NotCompared as reason:
        print(f"nothing was compared: {reason}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
