"""Options of pytest that run a long tier in parts, and say where its time goes. ``pytest --help`` lists them."""

import hashlib
import math
import re
import sys
import time
from collections import Counter, defaultdict
from functools import cache
from importlib.metadata import distributions
from pathlib import Path

import pytest

SHARES = 4
"""A share has one in so many files, which is more than continuous integration has time for."""
MOST_SLOW = 2
"""Slow tests of one file in a share. Some files have hundreds, which would use up the share's time."""
TIME_IS_UP = "the time for these tests is used up"
IMPORT = re.compile(rb"^ *(?:from|import) [^(\n]*(?:\([^)]*)?", re.MULTILINE)
SOURCES = (
    *("simdfl", "adversaries", "topologies", "contracts_model", "scenarios"),
    *("benchmarks", "spec", "tests", "docs"),
)


def pytest_addoption(parser):
    parser.addoption("--share", metavar="COMMIT", help=f"run one file in {SHARES}, chosen by this text")
    parser.addoption("--files", metavar="LIST", type=Path, help="collect only the files that LIST names")
    parser.addoption("--rotate", metavar="COMMIT", help="try each scenario key in a few protocols, not in all")
    parser.addoption("--no-skips", action="store_true", help="fail the tests that would skip")
    parser.addoption("--slowest-files", metavar="N", type=int, help="print the N files that have taken longest")
    parser.addoption("--until", metavar="UNIX_TIME", type=float, help="skip the tests that do not end by then")
    parser.addoption(
        "--passed", metavar="FILE", type=Path, help="note passed tests here, and leave out noted ones"
    )


def pytest_configure(config):
    if config.getoption("passed"):
        config.pluginmanager.register(Progress(config))
    if commit := config.getoption("share"):
        config.pluginmanager.register(OnlyFiles(lambda file: is_in_share(file, commit)))
    if listing := config.getoption("files"):
        config.pluginmanager.register(OnlyFiles(set(listing.read_text("utf-8").splitlines()).__contains__))
    if (until_s := config.getoption("until")) is not None:
        config.pluginmanager.register(Deadline(until_s))
    if config.getoption("no_skips"):
        config.pluginmanager.register(NoSkips())
    if count := config.getoption("slowest_files"):
        config.pluginmanager.register(SlowestFiles(count))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if commit := config.getoption("share"):
        by_name = {item.nodeid: item for item in items}
        slow = {item.nodeid for item in items if is_slow(item)}
        keep(config, items, [by_name[name] for name in share_of(list(by_name), slow, commit)])


def is_slow(item):
    """Return whether a test is in the slow tier; one that the table moves out of it keeps its mark."""
    return bool(item.get_closest_marker("slow")) and not item.get_closest_marker("extended")


def number_of(text):
    return int(digest([text.encode()]), 16)


def shuffled(names, commit):
    """Return names in an order that the commit chooses."""
    return sorted(names, key=lambda name: number_of(f"{commit} {name}"))


def is_in_share(file, commit):
    return number_of(f"share {commit} {file}") % SHARES == 0


def share_of(tests, slow, commit):
    """Return the names of the tests that a commit runs of its files, and in their order.

    The files are shuffled, so that no folder always comes too late. The tests of one file stay together, as they
    share runs and compiled programs.
    """
    by_file = defaultdict(list)
    for name in tests:
        by_file[name.partition("::")[0]].append(name)
    share = []
    for file in shuffled(by_file, commit):
        share += [name for name in by_file[file] if name not in slow]
        share += shuffled(slow.intersection(by_file[file]), commit)[:MOST_SLOW]
    return share


def keep(config, items, kept):
    config.hook.pytest_deselected(items=list(set(items) - set(kept)))
    items[:] = kept


def digest(parts):
    return hashlib.sha256(b"\0".join(parts)).hexdigest()[:16]


def shared_state(root):
    """Return a digest of what any test may depend on: Python, libraries, and sources but for leaf test files."""
    files = [
        *root.glob("*.md"),
        *root.glob("*.toml"),
        *(file for top in SOURCES for file in (root / top).rglob("*")),
    ]
    texts = {
        file: file.read_bytes() for file in sorted(files) if file.is_file() and "__pycache__" not in file.parts
    }
    imports = b" ".join(line for file in texts if file.suffix == ".py" for line in IMPORT.findall(texts[file]))
    imported = set(re.findall(rb"test_\w+", imports))
    shared = [
        text for file, text in texts.items() if not file.match("test_*.py") or file.stem.encode() in imported
    ]
    libraries = sorted({f"{found.name} {found.version}" for found in distributions()})
    return digest([*map(str.encode, [sys.version, *libraries]), *shared])


class OnlyFiles:
    """Leaves files out before they are imported, which takes a minute for all of them."""

    def __init__(self, is_wanted):
        self.is_wanted = is_wanted

    def pytest_ignore_collect(self, collection_path, config):
        if collection_path.is_dir() or self.is_wanted(collection_path.relative_to(config.rootpath).as_posix()):
            return None  # another rule may still leave it out
        return True


class Deadline:
    """Ends a session in time: later tests skip, and one that is running is interrupted, and skips too."""

    def __init__(self, until_s):
        self.until_s = until_s

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_protocol(self, item):
        left_s = self.until_s - time.time()
        if 0 < left_s < float(item.config.getini("timeout") or math.inf):
            item.add_marker(pytest.mark.timeout(left_s), append=False)
        return (yield)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self):
        if time.time() > self.until_s:
            pytest.skip(TIME_IS_UP)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, item, call):
        report = yield
        # The interruption may arrive as any error, as the test's own handlers see it first.
        if report.failed and call.stop >= self.until_s:
            report.outcome, report.longrepr = "skipped", (str(item.path), 0, f"interrupted, as {TIME_IS_UP}")
        return report


class NoSkips:
    """Turns the skip of a test, or of a whole file, into a failure with the same reason."""

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self):
        return self.refuse_skip((yield))

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(self):
        return self.refuse_skip((yield))

    @staticmethod
    def refuse_skip(report):
        if report.skipped and not hasattr(report, "wasxfail"):
            *_, reason = report.longrepr
            report.outcome, report.longrepr = "failed", f"{reason} (--no-skips)"
        return report


class SlowestFiles:
    """The time of each file's tests with their fixtures, added up over all workers."""

    def __init__(self, count):
        self.count = count
        self.took_s = Counter()

    def pytest_runtest_logreport(self, report):
        self.took_s[report.nodeid.partition("::")[0]] += report.duration

    def pytest_terminal_summary(self, terminalreporter):
        terminalreporter.section(f"slowest files, of {self.took_s.total():.0f} s in all")
        for file, took_s in self.took_s.most_common(self.count):
            terminalreporter.line(f"{took_s:6.0f} s  {file}")


class Progress:
    """The tests that have passed, each noted at once, with the state of the code on which it did."""

    def __init__(self, config):
        self.file, self.is_worker = config.getoption("passed").absolute(), hasattr(config, "workerinput")
        self.file.parent.mkdir(parents=True, exist_ok=True)
        self.file.touch()
        self.noted = set(self.file.read_text("utf-8").splitlines())
        self.called = set()
        self.state = shared_state(config.rootpath)
        self.digest_of = cache(lambda file: digest([(config.rootpath / file).read_bytes()]))

    def line(self, test):
        return f"{self.state} {self.digest_of(test.partition('::')[0])} {test}"

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config, items):
        keep(config, items, [item for item in items if self.line(item.nodeid) not in self.noted])

    def pytest_runtest_logreport(self, report):
        if report.when == "call" and report.passed:
            self.called.add(report.nodeid)
        if report.when == "teardown" and report.passed and report.nodeid in self.called and not self.is_worker:
            with self.file.open("a", encoding="utf-8") as file:
                print(self.line(report.nodeid), file=file)

    def pytest_sessionfinish(self, session, exitstatus):
        has_begun = any(line.startswith(self.state) for line in self.noted)
        if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and has_begun:
            session.exitstatus = pytest.ExitCode.OK
