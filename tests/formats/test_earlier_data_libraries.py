"""Data sets and loaders of PyTorch and Hugging Face are read as the revision of a stored run read them."""

import numpy as np
import pytest

from simdfl.formats.revisions import AS_IN_SCRIPTS, AS_IN_TORCH, AS_YIELDED, IMAGES_AS_STORED
from tests.formats.earlier_samples import all_samples, around, read, table

pytestmark = pytest.mark.extended
torch = pytest.importorskip("torch")
tools = torch.utils.data
ROWS = tools.TensorDataset(torch.arange(12.0)[:, None], torch.arange(12) % 2)


class Drawing(tools.Dataset):
    def __init__(self, draw=lambda: torch.rand(1)):
        self.draw = draw

    def __len__(self):
        return 8

    def __getitem__(self, index):
        return self.draw(), index % 2


class Stream(tools.IterableDataset):
    def __iter__(self):
        return ((torch.rand(1), number % 2) for number in range(8))


def draws(seed, count=8):
    torch.manual_seed(seed)
    return [torch.rand(1).item() for _ in range(count)]


def values(data):
    return all_samples(data).ravel().tolist()


@pytest.mark.parametrize(
    "make", [Drawing, Stream, lambda: tools.DataLoader(Drawing(), 4), lambda: tools.DataLoader(Stream(), 4)]
)
def test_every_part_was_drawn_with_torchs_seed_0(make):
    state = torch.get_rng_state()
    then, since = around(AS_YIELDED, lambda: {"train": make(), "test": make()})
    assert torch.equal(torch.get_rng_state(), state)
    assert values(then) == draws(0) * 2
    assert len(set(values(since))) == 16


def test_a_data_set_was_read_only_once():
    shared = Drawing(iter(np.arange(999.0)[:, None]).__next__)
    assert values(read(AS_IN_TORCH, {"train": shared, "test": shared})) == list(range(16))


def test_a_function_and_at_first_a_data_set_drew_from_the_generator_as_it_was():
    for change, source in [
        (AS_YIELDED, lambda: (torch.rand(8, 1).numpy(), np.arange(8) % 2)),
        (IMAGES_AS_STORED, Drawing()),
    ]:
        torch.manual_seed(5)
        then, since = around(change, source)
        assert sorted(values(then)) == sorted(draws(5)) != sorted(values(since))


def test_a_sampler_was_asked_for_one_epoch():
    class Half(tools.Sampler):
        def __iter__(self):
            return iter(torch.randperm(12)[:8].tolist())

    then, since = around(AS_YIELDED, tools.DataLoader(ROWS, 4, sampler=Half()))
    torch.manual_seed(0)
    assert (sorted(values(then)), len(values(since))) == (sorted(Half()), 12)
    few = tools.DataLoader(ROWS, 4, sampler=tools.RandomSampler(ROWS, num_samples=3))
    assert len(values(read(AS_IN_TORCH, few))) == 12


def test_the_iteration_of_a_subclass_was_passed_over():
    class Doubling(tools.DataLoader):
        def __iter__(self):
            return ((2 * x, y) for x, y in super().__iter__())

    then, since = around(AS_YIELDED, Doubling(ROWS, 4))
    assert (max(values(then)), max(values(since))) == (11, 22)


def test_a_loaders_own_batch_size_did_not_count():
    def centred(samples):
        x, y = tools.default_collate(samples)
        return x - x.mean(), y

    then, since = around(AS_YIELDED, tools.DataLoader(ROWS, 4, collate_fn=centred))
    assert (max(values(then)), max(values(since))) == (5.5, 1.5)
    assert set(values(read(AS_IN_TORCH, tools.DataLoader(Stream(), 4, collate_fn=centred)))) == {0}


@pytest.mark.parametrize("in_loader", [False, True])
def test_tensors_were_scaled_for_a_torch_module_like_any_arrays(in_loader):
    rows = tools.TensorDataset(torch.full((8, 3, 6, 6), 255), torch.arange(8) % 2)
    source = tools.DataLoader(rows, 4) if in_loader else rows
    then, since = around(AS_YIELDED, source, {"model": torch.nn.Linear(3, 2)})
    assert (max(values(then)), max(values(since))) == (1, 255)


def test_items_whose_targets_are_arrays_were_sites():
    then, since = around(AS_YIELDED, tools.TensorDataset(torch.rand(5, 4, 2), torch.arange(20).reshape(5, 4) % 2))
    assert (len(then.user_names), since.user_names) == (5, ())


def test_columns_that_a_format_hides_were_features():
    rows = pytest.importorskip("datasets").Dataset.from_pandas(table())
    then, since = around(AS_YIELDED, rows.with_format("numpy", columns=["a", "label"]))
    assert (then.feature_names, since.feature_names) == (("a", "b"), ("a",))


def test_a_transform_was_passed_over_and_then_drew_with_torchs_seed_0():
    rows = pytest.importorskip("datasets").Dataset.from_pandas(table()[:8])
    rows = rows.with_transform(lambda batch: {"x": [torch.rand(1) for _ in batch["a"]], "label": batch["label"]})
    then, since = around(IMAGES_AS_STORED, rows)
    assert (then.feature_names, sorted(values(since))) == (("a", "b"), sorted(draws(0)))


def test_a_stream_of_rows_was_read_without_its_format():
    rows = pytest.importorskip("datasets").Dataset.from_dict(
        {"x": [[[[255] * 6] * 6] * 3] * 8, "label": [0, 1] * 4}
    )
    stream = rows.to_iterable_dataset().with_format("torch")
    then, since = around(AS_YIELDED, stream, {"model": torch.nn.Linear(3, 2)})
    assert (max(values(then)), max(values(since))) == (1, 255)


def test_a_loader_kept_its_last_batch():
    then, now = around(AS_IN_SCRIPTS, tools.DataLoader(ROWS, 5, drop_last=True))
    assert (then.drop_last, now.drop_last) == (frozenset(), {True})
