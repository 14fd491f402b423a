"""A file finds its reader by its content, whether it is given alone, in a list or in a dict."""

import json
import shutil

import numpy as np
import pytest

from simdfl.data.readers import READERS
from simdfl.errors import UserError
from simdfl.learning.datasets import DATASETS
from simdfl.plugins.registry import parameters_of
from simdfl.scenario.load import loads
from tests.data.loaders.image_files import load, scenario_of, write_images

X, Y = np.arange(24.0).reshape(12, 2), np.arange(12) % 2


def folder(path):
    return write_images(path, "cat", "dog")


def archive(path):
    return shutil.make_archive(str(path), "zip", folder(path))


def arrays(path):
    with path.with_suffix(".dat").open("wb") as file:
        np.savez(file, x=X, y=Y)
    return file.name


def written(ending, text):
    def write(path):
        path.with_suffix(ending).write_text(text.replace("SITE", path.name))
        return path.with_suffix(ending)

    return write


LEAF = {"users": ["SITE"], "user_data": {"SITE": {"x": X.tolist(), "y": Y.tolist()}}}
FILES = {
    "folder": ("image_folder", folder),
    "archive": ("image_folder", archive),
    "arrays": ("arrays", arrays),
    "leaf": ("leaf", written(".json", json.dumps(LEAF))),
    "text": ("text", written(".jsonl", '{"text": "The samples of SITE, which are many words."}\n' * 60)),
    "records": ("table", written(".jsonl", '{"size": 1, "label": 0}\n{"size": 5, "label": 1}\n' * 6)),
    "table": ("table", written(".csv", "size,label\n" + "1,0\n5,1\n" * 6)),
}


@pytest.mark.parametrize("kind", FILES)
def test_a_path_a_list_and_a_dict_get_the_same_reader_and_samples(tmp_path, kind):
    reader, write = FILES[kind]
    files = {site: str(write(tmp_path / site)) for site in ("bern", "chur")}
    alone, listed, by_site = map(scenario_of, (files["bern"], list(files.values()), files))
    assert [one.learning.dataset.name for one in (alone, listed, by_site)] == [reader] * 3
    assert listed.peers.count == by_site.peers.count
    assert by_site.peers.count == 2
    of_list, of_dict = (load(given, {"peers.count": 2})[0] for given in (list(files.values()), files))
    assert np.array_equal(of_list.x_train, of_dict.x_train)
    assert of_list.user_names == of_dict.user_names == ("bern", "chur")


@pytest.mark.parametrize("name", READERS)
def test_a_record_promises_only_what_its_function_takes(name):
    reader, taken = READERS[name], parameters_of(DATASETS[name])
    promised = (reader.has_targets, reader.has_columns, reader.scales_targets)
    assert promised == ("classes" in taken, "user" in taken, "scale_target" in taken)


def test_a_misspelt_value_is_refused_also_if_only_a_test_row_has_it(tmp_path):
    (tmp_path / "train.csv").write_text("town,label\n" + "Bern,0\nChur,1\n" * 4)
    (tmp_path / "test.csv").write_text("town,label\nBern,0\nBERN,0\nChur,1\n")
    with pytest.raises(UserError, match="'BERN'"):
        load(str(tmp_path / "*.csv"))


@pytest.mark.parametrize("form", ["dataset", "name", "override", "baseline"])
def test_yaml_takes_files_by_site_wherever_it_takes_a_list(tmp_path, form):
    files = {"Bern": archive(tmp_path / "a"), "Chur": archive(tmp_path / "b")}
    written = json.dumps(files)
    text = (
        "name: sites\nprotocol: parameter_server\n"
        + {
            "dataset": f"learning: {{dataset: {written}}}",
            "name": f"learning: {{dataset: {{name: {written}, params: {{}}}}}}",
            "override": "learning: {dataset: digits}",
            "baseline": f"learning: {{dataset: digits}}\nbaselines: {{other: {{learning.dataset: {written}}}}}",
        }[form]
    )
    loaded = loads(text, overrides=[f"learning.dataset={written}"] if form == "override" else [])
    scenario = loaded.baselines.get("other", loaded.scenario)
    assert scenario.learning.dataset == scenario_of(files).learning.dataset
    assert scenario.peers.count == 2
