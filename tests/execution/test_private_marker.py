"""A marker in private data reaches no result, cache or temporary folder; after a kill, others cannot read it."""

from __future__ import annotations

import gzip
import io
import os
import sys
import tempfile
import zlib
from contextlib import suppress
from multiprocessing.util import get_temp_dir
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from pyarrow import parquet

import simdfl
from simdfl.inputs.named_files import copy_files
from simdfl.scenario.from_python import load_given
from simdfl.scenario.private_data import private_inputs, without_inputs, without_quotations
from simdfl.support.cache_bounds import tidy
from tests.execution.sweeping import started

WORD = "7-qzmarker"
NUMBER = 1.3718262
MARKERS = [
    b"qzmarker",
    b"QZMARKER",
    str(NUMBER).encode(),
    np.float64(NUMBER).tobytes(),
    np.full(2, NUMBER, "f4").tobytes(),
]
Y = np.arange(40) % 2
X = np.column_stack([np.linspace(0, 1, 40) ** 2, Y])
X[::3] = NUMBER
# The column "ward" has the leading digit at which a notice quotes its cells.
TABLE = pd.DataFrame({"a": X[:, 0], "b": X[:, 1], "ward": [WORD, f"{WORD.upper()}-2"] * 20, "label": Y})
CSV = TABLE.to_csv(index=False)
PRIVATE = {"learning.privacy.data": "private"}
PUBLIC = {
    "protocol": {"name": "parameter_server", "steps": 1},
    "peers.count": 4,
    "learning.model": "logistic",
    "output": {"trace": "full", "perfetto": True},
}
OWN_READER = "import pandas\ndef read(file):\n    return pandas.read_csv(file)\n"


@pytest.fixture(autouse=True)
def disk(tmp_path, monkeypatch):
    """The folder that holds results, cache and temporary files; the user's own files lie beside it."""
    (tmp_path / "disk/tmp").mkdir(parents=True)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SIMDFL_CACHE", str(tmp_path / "disk/cache"))
    monkeypatch.setenv("SIMDFL_WORKING_FOLDER", str(tmp_path))
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(simdfl, "SETTINGS_HOLD", True)  # a single run stays in this process
    get_temp_dir()  # that of multiprocessing outlives this test
    monkeypatch.setenv("TMPDIR", str(tmp_path / "disk/tmp"))
    monkeypatch.setattr(tempfile, "tempdir", None)
    umask = os.umask(0o022)
    yield tmp_path / "disk"
    os.umask(umask)


def content_of(file):
    raw = file.read_bytes()
    if raw.startswith(b"PAR1"):
        return raw + str(parquet.read_table(file).to_pydict()).encode()
    with suppress(zlib.error):
        return zlib.decompress(raw, wbits=47)  # gzip or zlib
    return raw


def marked(folder):
    contents = {file: content_of(file) for file in folder.rglob("*") if file.is_file()}
    return [file for file, content in contents.items() if any(marker in content for marker in MARKERS)]


def saved(name, content=CSV):
    Path(name).write_bytes(content.encode() if isinstance(content, str) else content)
    return name


def own(**params):
    saved("marker_reader.py", OWN_READER)
    return {"name": "marker_reader:read", "params": params}


FORMS = {
    "buffer": lambda: io.StringIO(CSV),
    "file": lambda: saved("t.csv"),
    "file with a footer": lambda: saved("t.csv", f"{CSV}Exported for the ward {WORD} today\n"),
    "packed file": lambda: saved("t.csv.gz", gzip.compress(CSV.encode())),
    "Parquet buffer": lambda: io.BytesIO(TABLE.to_parquet()),
    "records": lambda: TABLE.to_dict("records"),
    "columns": lambda: TABLE.to_dict("list"),
    "DataFrame": lambda: TABLE,
    "arrays": lambda: (X, Y),
    "lists": lambda: [X.tolist(), Y.tolist()],
    "test samples as a list": lambda: {"name": (X, Y), "params": {"test": [X[:4], Y[:4]]}},
    "test file": lambda: {"name": saved("t.csv"), "params": {"test_file": io.StringIO(CSV + "\n")}},
    "sites": lambda: [saved(f"{n}.csv", CSV.lower() if n else CSV.upper()) for n in range(4)],
    "sites in buffers": lambda: {site: io.StringIO(CSV) for site in "nesw"},
    "own reader": lambda: own(file=io.StringIO(CSV)),
    "own function of arrays": lambda: {"name": lambda x, y: (x, y), "params": {"x": X, "y": Y}},
}


@pytest.mark.extended
@pytest.mark.parametrize("form", FORMS)
def test_no_form_of_private_data_is_left_by_a_run_or_by_a_baseline_that_was_not_run(form, disk):
    scenario = PUBLIC | PRIVATE | {"learning.dataset": FORMS[form]()}
    simdfl.simulate(scenario).save(disk / "run")
    scenario = PUBLIC | {"baselines": {"other": PRIVATE | {"learning.dataset": FORMS[form]()}}}
    simdfl.simulate(scenario, baselines=False).save(disk / "baseline")
    assert marked(disk) == []


@pytest.mark.extended
def test_public_data_are_copied_and_quoted_in_the_run_folder_only(disk):
    other = PRIVATE | {"learning.dataset": saved("other.csv", CSV + "\n")}
    scenario = PUBLIC | {"learning.dataset": saved("t.csv"), "baselines": {"other": other}}
    simdfl.simulate(scenario, baselines=False).save(disk / "run")
    assert {file.name for file in marked(disk)} == {"t.csv", "provenance.json", "summary.txt"}


@pytest.mark.slow
def test_baselines_publish_no_data_of_a_private_scenario_even_if_they_are_public_or_saved_alone(disk):
    baselines = {
        "pooled": {"learning.dataset": saved("all.csv", CSV + "\n"), "learning.privacy.data": "public"},
        "open": {"learning.privacy.data": "public"},
        "respelt": {"Learning": {"Dataset": saved("more.csv", CSV + "\n\n")}},
    }
    changes = {
        "learning.dataset": saved("t.csv"),
        "baselines": baselines,
        "protocol.name": "verified",
        "peers.count": 6,
    }
    run = simdfl.simulate(PUBLIC | PRIVATE, changes)
    for name, one in {"main": run, **run.baselines}.items():
        one.save(disk / name)
    assert marked(disk) == []


@pytest.mark.extended
def test_a_file_that_is_private_in_a_baseline_only_is_withheld_with_a_notice(disk):
    scenario = PUBLIC | {"learning.dataset": saved("t.csv"), "baselines": {"closed": PRIVATE}}
    run = simdfl.simulate(scenario, baselines=False)
    assert marked(run.save(disk / "run")) == []
    assert "data_withheld" in [notice.code for notice in run.notices]


@pytest.mark.slow
@pytest.mark.parametrize("is_on_dask", [False, True])
def test_a_sweep_leaves_no_private_data_not_even_in_the_reason_of_a_failure(is_on_dask, disk, request):
    scheduler = request.getfixturevalue("dask").address if is_on_dask else None
    broken = saved("broken.csv", CSV.replace(str(NUMBER), "qzmarker", 1))
    grid = {"learning.dataset": [broken, *(make() for make in FORMS.values())]}
    study = simdfl.vary(PUBLIC | PRIVATE, grid, folder=disk / "sweep", workers=1, scheduler=scheduler)
    assert list(study.runs["outcome"]) == ["failed", *["completed"] * len(FORMS)]
    assert "broken.csv:2" in study.runs["reason"][0]
    assert marked(disk) == []
    assert list(disk.glob("tmp/simdfl-*")) == []


@pytest.mark.slow
def test_after_a_kill_only_the_owner_can_read_a_copy_and_the_next_run_removes_it(disk):
    scenario = PUBLIC | PRIVATE | {"learning.dataset": own()}
    script = (
        f"import simdfl, io, time; changes = {{'learning.dataset.params.file': io.StringIO({CSV!r})}}\n"
        f"simdfl.simulate({scenario}, changes, on_evaluation=lambda row: print(flush=True) or time.sleep(600))"
    )
    with started(sys.executable, "-c", script, cwd=Path()) as process:
        assert process.stdout.readline(), process.stderr.read()
        tidy()  # leaves the copies of a process that lives
    [copy] = marked(disk)
    assert copy.stat().st_mode & 0o077 == copy.parents[1].stat().st_mode & 0o077 == 0
    simdfl.simulate(PUBLIC)
    assert marked(disk) == []


def loaded(changes):
    return load_given(PUBLIC, changes, None, ()).scenario


@pytest.mark.parametrize("prompts", [None, ["Once"]])
def test_generated_text_is_kept_only_if_its_prompts_are_not_from_the_private_text(prompts):
    scenario = loaded(PRIVATE | {"learning.dataset": {"name": "tokens", "params": {"prompts": prompts}}})
    kept = without_quotations({"notices": [], "samples": [{"prompt": "Once", "text": "upon"}]}, scenario)
    assert ("samples" in kept, len(kept["notices"])) == ((True, 0) if prompts else (False, 1))


def test_private_content_is_withheld_under_any_name_and_other_files_are_not(disk):
    model = {"name": "mine:model", "params": {"file": saved("copy.csv"), "sizes_file": saved("sizes.txt", "8")}}
    scenario = loaded(PRIVATE | {"learning.dataset": saved("t.csv"), "learning.model": model})
    copy_files(without_inputs(scenario, private_inputs(scenario)).model_dump(), disk)
    assert os.listdir(disk / "inputs") == ["sizes.txt"]


def test_a_large_buffer_is_copied_no_more_than_a_large_file(disk, monkeypatch):
    monkeypatch.setattr("simdfl.inputs.named_files.COPIED_BYTES", len(CSV) - 1)
    copy_files(loaded({"learning.dataset": io.StringIO(CSV)}).model_dump(), disk)
    assert marked(disk) == []


@pytest.mark.extended
def test_privacy_is_not_called_without_effect_where_it_withholds_a_file():
    run = simdfl.simulate(PUBLIC | PRIVATE, {"learning.dataset": saved("t.csv"), "learning.partition": "iid"})
    assert not any("learning.privacy.data" in notice.key for notice in run.notices)
