"""Pytest in a process of its own, on a suite that a test has written."""

import os
import subprocess
import sys

from tests.support.tiers import TESTS


def run_pytest(folder, *options):
    command = [sys.executable, "-m", "pytest", "-v", "-p", "tests.support.selection", *options]
    variables = os.environ | {"PYTHONPATH": str(TESTS.parent), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True)
