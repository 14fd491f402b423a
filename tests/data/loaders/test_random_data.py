"""Data sets that draw random numbers: each part has its own draws, which repeat, and must be asked for."""

# ruff: noqa: NPY002

import random
from collections import deque
from functools import partial

import numpy as np
import pytest
from PIL import Image

from simdfl.errors import UserError
from simdfl.learning.datasets import load_dataset
from simdfl.notices import collecting
from simdfl.rng import Rng
from tests.data.loaders.image_files import load as load_as_given
from tests.data.loaders.image_files import scenario_of

pytestmark = pytest.mark.extended
torch = pytest.importorskip("torch")
datasets = pytest.importorskip("datasets")
tools = torch.utils.data

load = partial(load_as_given, draw_once=True)

DRAWS = {
    "torch": lambda index: torch.rand(()).item(),
    "numpy": lambda index: np.random.rand(),
    "python": lambda index: random.random(),
}


class Items:
    def __init__(self, draw, length=8):
        self.draw, self.length = draw, length

    def __len__(self):
        return self.length

    def __getitem__(self, index):
        return np.array([self.draw(index), index], np.float32), index % 2


class Drawing(Items, tools.Dataset):
    pass


class Stream(tools.IterableDataset):
    def __init__(self, draw):
        self.items = Items(draw)

    def __iter__(self):
        return map(self.items.__getitem__, range(8))


def table():
    return datasets.Dataset.from_dict({"x": list(range(8)), "label": [0, 1] * 4})


def transformed(draw):
    return table().with_transform(lambda batch: batch | {"x": [[draw(x), x] for x in batch["x"]]})


FORMS = {
    "Dataset": Drawing,
    "own class": Items,
    "stream": Stream,
    "loader": lambda draw: tools.DataLoader(Drawing(draw), 4, shuffle=True),
    "loader of a stream": lambda draw: tools.DataLoader(Stream(draw), 4),
    "with_transform": transformed,
    "mapped stream": lambda draw: table().to_iterable_dataset().map(lambda row: {"x": [draw(0), row["x"]]}),
}


def states():
    return torch.get_rng_state().tolist(), np.random.get_state()[1].tolist(), random.getstate()


def draws_of(data):
    return [*data.x_train[:, 0].tolist(), *data.x_test[:, 0].tolist()]


@pytest.mark.parametrize("library", DRAWS)
@pytest.mark.parametrize("form", FORMS)
def test_parts_have_their_own_draws_which_repeat_and_must_be_asked_for(form, library):
    source = FORMS[form](DRAWS[library])
    given = {"bern": {"train": source, "test": source}, "chur": {"train": source, "test": source}}
    data, said = load(given)
    assert len(set(draws_of(data))) == 32
    with pytest.raises(UserError, match=r"learning\.augmentation"):
        load_as_given(given)
    assert "samples_unseeded" not in said
    DRAWS[library](0)
    assert draws_of(load(given)[0]) == draws_of(data)


@pytest.mark.parametrize("form", FORMS)
def test_fixed_samples_get_no_notice_and_a_generator_of_their_own_gets_one(form):
    assert "samples_unseeded" not in load_as_given(FORMS[form](float))[1]
    own = np.random.default_rng(0)
    assert "samples_unseeded" in load(FORMS[form](lambda index: own.random()))[1]


def test_a_seed_for_each_sample_is_no_random_transform_but_a_rare_draw_is():
    assert load_as_given(Drawing(lambda index: np.random.seed(index) or np.random.rand()))[0].n_train == 6
    with pytest.raises(UserError, match="draw_once"):
        load_as_given(Drawing(lambda index: index == 90 and random.random(), 99))


def test_the_generators_differ_and_are_left_as_the_user_had_them():
    before = states()
    data, _ = load(Drawing(lambda index: np.random.rand() - random.random() + 0 * torch.rand(()).item()))
    assert all(draws_of(data))
    assert states() == before


@pytest.mark.parametrize("container", [list, deque, iter, lambda parts: lambda: iter(parts)])
def test_sites_in_any_container_have_their_own_draws(container):
    data, _ = load(container([FORMS["loader"](DRAWS["torch"])] * 3), {"peers.count": 3})
    assert len(set(draws_of(data))) == 24


@pytest.mark.parametrize("form", ["Dataset", "loader", "with_transform"])
def test_a_test_set_among_the_parameters_has_its_own_draws_which_need_no_parameter(form):
    source = FORMS[form](DRAWS["torch"])
    for data, _ in (load(source, test=source), load({"name": source, "params": {"test": source}})):
        assert len(set(draws_of(data))) == 16
    for data in (load_as_given(FORMS[form](float), test=source), load_as_given((FORMS[form](float), source))):
        assert len(set(data[0].x_test[:, 0])) == 8


def of_function(function, seed=1):
    with collecting():
        return load_dataset(function, {"draw_once": True}, Rng(seed).stream("dataset"))


@pytest.mark.parametrize(
    "make", [lambda: (np.random.rand(8, 2), np.arange(8) % 2), lambda: Drawing(DRAWS["numpy"])]
)
def test_a_function_draws_by_the_runs_seed(make):
    first, again, other = (set(draws_of(of_function(make, seed))) for seed in (1, 1, 2))
    assert first == again
    assert first.isdisjoint(other)


def test_a_function_gets_its_stream_from_the_beginning():
    data = of_function(lambda rng: (rng.random((8, 2)), np.arange(8) % 2) * 2)
    assert np.allclose(data.x_train, Rng(1).stream("dataset").random((8, 2)))


def test_a_tuple_of_loaders_for_each_client_is_a_site_with_its_test_set():
    def loader(length):
        return tools.DataLoader(Drawing(float, length), 4)

    clients = [(loader(6 + site), loader(9), loader(2 + site)) for site in range(4)]
    data, _ = load(clients)
    assert (np.bincount(data.users).tolist(), np.bincount(data.test_users).tolist()) == (
        [6, 7, 8, 9],
        [2, 3, 4, 5],
    )
    assert scenario_of(clients).peers.count == 4
    by_split, _ = load({"train": [client[0] for client in clients], "test": [client[2] for client in clients]})
    assert np.array_equal(by_split.test_users, data.test_users)
    with pytest.raises(UserError, match=r"a tuple \(training loader, test loader\)"):
        load(([loader(6), loader(6)], [loader(2), loader(2)]))


def test_a_sampler_that_balances_classes_loses_no_sample():
    labels = torch.arange(2000) < 100

    class Balancing(tools.Sampler):
        def __iter__(self):
            return iter(torch.multinomial(1 / labels.long().bincount()[labels.long()], 2000, True))

    data, _ = load_as_given(tools.DataLoader(Drawing(float, 2001), 32, sampler=Balancing()))
    assert sorted(draws_of(data)) == list(range(2000))
    is_rare = data.x_train[:, 0] < 100
    assert data.weights[is_rare].mean() / data.weights[~is_rare].mean() == pytest.approx(19, rel=0.03)


@pytest.mark.parametrize(
    ("items", "cause"),
    [
        ([torch.zeros(3)] * 4, "is a single Tensor"),
        ([(torch.zeros(3 + n), n % 2) for n in range(4)], "differ in shape"),
        ([("text", n % 2) for n in range(4)], "texts or dicts"),
        ([], "yields no sample"),
    ],
)
def test_items_that_are_no_samples_are_refused_with_the_cause(items, cause):
    with pytest.raises(UserError, match=cause):
        load(tools.Subset(items, range(len(items))))


def test_what_a_batch_has_beside_samples_and_labels_is_not_dropped_in_silence():
    records = [{"x": torch.ones(2) * n, "age": n, "label": n % 2} for n in range(8)]
    assert "'age'" in " ".join(load(tools.DataLoader(records, 4))[1].values())
    with pytest.raises(UserError, match="labels come in several parts"):
        load(tools.DataLoader([(torch.ones(2), [0, 1])] * 2, 2))


def test_a_shipped_model_gets_torchs_images_with_their_channels_last():
    x = torch.rand(8, 3, 4, 4, generator=torch.Generator().manual_seed(0))
    data, _ = load({split: tools.TensorDataset(x, torch.arange(8) % 2) for split in ("train", "test")})
    assert np.array_equal(data.x_train, x.permute(0, 2, 3, 1))


def test_a_table_that_yields_other_rows_than_it_stores_is_iterated():
    class Shifted(datasets.Dataset):
        def __iter__(self):
            return (row | {"x": [row["x"][0] + 100]} for row in super().__iter__())

    stored = datasets.Dataset.from_dict({"x": [[n] for n in range(8)], "label": [0, 1] * 4})
    assert sorted(draws_of(load(Shifted(stored.data))[0])) == list(range(100, 108))


@pytest.mark.parametrize(("form", "epochs"), [(Drawing, 1), (Drawing, 10**9), (Stream, 1)])
def test_a_subclass_of_the_loader_is_read_through_its_own_iteration(form, epochs):
    class Shifting(tools.DataLoader):
        def __iter__(self):
            for _ in range(epochs):
                for x, y in super().__iter__():
                    yield x + 100, y

    loader = Shifting(form(float), 3, shuffle=form is Drawing, drop_last=True)
    data, said = load(loader)
    assert sorted(draws_of(data)) == list(range(100, 108))
    assert "samples_unseeded" not in said
    assert loader.drop_last


@pytest.mark.parametrize("is_parameter", [False, True])
def test_a_module_gets_images_on_one_scale_if_only_one_split_has_the_format_torch(is_parameter):
    images = [Image.new("RGB", (6, 5), (255, n, 0)) for n in range(8)]
    plain = datasets.Dataset.from_dict({"image": images, "label": [0, 1] * 4})
    tensors, module = plain.with_format("torch"), {"learning.model": torch.nn.Conv2d(3, 2, 1)}
    data, _ = (
        load(tensors, module, test=plain) if is_parameter else load({"train": tensors, "test": plain}, module)
    )
    assert (data.input_shape, data.x_train.max(), data.x_test.max()) == ((5, 6, 3), 1, 1)


@pytest.mark.parametrize(("shape", "stated"), [((6, 6, 3), None), ((6, 6, 3), "first"), ((3, 6, 6), None)])
def test_a_module_that_gets_tensors_with_their_channels_last_is_told_the_cure(shape, stated):
    pair = torch.zeros(8, *shape), torch.arange(8) % 2
    _, said = load(pair, {"learning.model": torch.nn.Flatten()}, channels=stated)
    assert ("channels_first" in said) == (shape[0] == 6 and stated is None)
