"""A change selects every test that can reach it, by whatever kind of use, and no other."""

import subprocess

import pytest

from tests.support.affected import affected_by, affected_since, git
from tests.support.tiers import TESTS

PROJECT = {
    "app/__init__.py": 'def __getattr__(name): return import_module("app.api")',
    "app/__init__.pyi": "from app.api import run as run",
    "app/api.py": "def run():\n    from app import core",
    "app/core.py": '"""Called by app.cli."""\nHINT = "try app.cli first"\nPLUGINS = ["app.plugin:Plugin"]',
    "app/plugin.py": "",
    "app/cli.py": "",
    "app/views/__init__.py": 'def show(view): import_module(f"{__name__}.{view}")',
    "app/views/table.py": "",
    "app/views/page/style.css": "",
    "docs/page.md": "",
    "LICENSE": "",
    "pyproject.toml": "",
    "tests/conftest.py": "import app.cli",
    "tests/support/helper.py": "from app.core import HINT",
    "tests/test_api.py": "import app\napp.run()",
    "tests/test_cells.py": "exec(cell)",
    "tests/test_command.py": 'COMMAND = ["python", "-m", "app"]',
    "tests/test_wheel.py": 'shutil.copy(ROOT / "pyproject.toml", tree)',
    "tests/test_core.py": "from tests.support.helper import HINT",
    "tests/test_docs.py": 'PAGES = ROOT / "docs"',
    "tests/test_patching.py": 'monkeypatch.setattr("app.plugin.Plugin", None)',
    "tests/views/conftest.py": "from app.views import show",
    "tests/views/stored.json": "",
    "tests/views/test_first.py": "",
    "tests/views/test_second.py": "from test_first import something",
}
ALL_OF_APP = {"cells", "command", "wheel"}
VIEWS = {"first", "second"}


@pytest.fixture
def root(tmp_path):
    for name, text in PROJECT.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


def names_of_tests(files):
    return {file.rpartition("/test_")[2].removesuffix(".py") for file in files if "/test_" in file}


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ("app/api.py", {"api", *ALL_OF_APP}),
        ("app/core.py", {"api", *ALL_OF_APP, "core"}),
        ("app/plugin.py", {"api", *ALL_OF_APP, "core", "patching"}),
        ("app/cli.py", ALL_OF_APP),
        ("app/views/table.py", {*ALL_OF_APP, *VIEWS}),
        ("app/views/page/style.css", {*ALL_OF_APP, *VIEWS}),
        ("docs/page.md", {"docs"}),
        ("LICENSE", set()),
        ("tests/support/helper.py", {"core"}),
        ("tests/views/stored.json", VIEWS),
        ("tests/views/test_first.py", VIEWS),
        ("tests/views/test_second.py", {"second"}),
        ("pyproject.toml", names_of_tests(PROJECT)),
        ("tests/conftest.py", names_of_tests(PROJECT)),
    ],
)
def test_a_change_selects_the_tests_that_reach_it(changed, expected, root):
    assert names_of_tests(affected_by(root, PROJECT, {changed})) == expected


def test_a_branch_counts_with_its_commits_edits_and_new_files_and_without_what_main_has_gained(root):
    def commit(*before):
        git(root, *before)
        git(root, "add", "--all")
        git(root, "-c", "user.name=Test", "-c", "user.email=test@example.org", "commit", "--message=Change")

    commit("init", "--initial-branch=main")
    git(root, "branch", "work")
    (root / "docs/page.md").write_text("later, on main")
    commit("status")
    git(root, "switch", "work")
    commit("rm", "tests/support/helper.py")
    (root / "tests/views/test_second.py").write_text("edited = (")
    (root / "tests/test_new.py").write_text("")
    assert names_of_tests(affected_since(root, "main")) == {"core", "second", "new"}
    with pytest.raises(subprocess.CalledProcessError):
        affected_since(root, "no-such-branch")


@pytest.mark.slow
def test_in_this_project_a_protocol_reaches_the_audits_tests_and_the_lab_no_test_of_cryptography():
    root = TESTS.parent
    files = git(root, "ls-files", "-z")
    by_protocol = affected_by(root, files, {"simdfl/protocols/gossip_sgd.py", "scenarios/quick.yaml"})
    assert {"tests/auditing/test_auditing_rules.py", "tests/protocols/gossip/test_gossip.py"} <= by_protocol
    by_lab = affected_by(root, files, {"simdfl/lab/views/network.py"})
    assert "tests/lab/test_lab_server.py" in by_lab
    assert "tests/crypto/test_crypto_sharing_attacks.py" not in by_lab
