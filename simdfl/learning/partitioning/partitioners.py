"""Partitions: which training samples each peer draws its batches from.

A partition is a function of the labels, the number of peers and a random stream, and returns one array of sample
indices for each peer. It is independent of who may read the samples (``learning.privacy.data``).

References
----------
McMahan et al., "Communication-efficient learning of deep networks from decentralized data", AISTATS 2017,
section 3 (a few classes for each peer).
Karimireddy et al., "SCAFFOLD", ICML 2020, section 7 (similarity); ByzFL calls it ``gamma_similarity_niid``.
"""

from collections.abc import Callable, Mapping
from typing import Any, Literal

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.files.published_files import data_folder
from simdfl.data.labels import listed, natural_key
from simdfl.data.loaders.leaf import read_json
from simdfl.errors import UserError
from simdfl.learning.partitioning.private_shards import partition_dirichlet, partition_iid
from simdfl.notices import notify
from simdfl.plugins.registry import bind, find, parameters_of

WHERE = "learning.partition"
Partition = list[np.ndarray]
Assignment = Literal["balanced", "random", "deterministic", "first-deterministic"]
REDRAWS = 10


def dirichlet(
    labels: np.ndarray,
    n_peers: int,
    rng: np.random.Generator,
    *,
    alpha: float = 0.5,
    min_samples: int = 1,
    capped: bool = False,
) -> Partition:
    """Split every class in proportions drawn from Dir(alpha): 100 is nearly IID, 0.1 very skewed.

    As in Flower, a split that leaves a peer fewer than `min_samples` is drawn again, and in the end refused.
    With 0, a peer that has drawn nothing after 100 draws gets a single sample of the largest peer. With
    `capped`, as in NIID-Bench, a peer gets no further class once it has the mean number of samples.
    """
    if not 0 < alpha < float("inf"):
        raise UserError(f"{WHERE}.params.alpha: must be above 0 and finite, got {alpha}")
    _require_classes(labels)
    for _ in range(1 + REDRAWS * (min_samples > 1)):
        partition = partition_dirichlet(labels, n_peers, alpha, rng, capped, fills=min_samples < 1)
        if min(map(len, partition)) >= min_samples:
            return partition
    raise UserError(
        f"{WHERE}.params.min_samples: no draw gives each of the {n_peers} peers at least {min_samples}; raise "
        "alpha, use fewer peers, or lower it (with 0, a peer that draws nothing gets a single sample)"
    )


def few_classes(
    labels: np.ndarray,
    n_peers: int,
    rng: np.random.Generator,
    *,
    per_peer: int = 2,
    assignment: Assignment = "balanced",
) -> Partition:
    """Give each peer `per_peer` classes, and split every class evenly among those who have it.

    The `assignment` ``balanced`` gives all classes to equally many peers. The others are Flower's: ``random``
    classes, ``deterministic`` ones from the peer's number on, or the first of these and random others.
    """
    _require_classes(labels)
    classes, sizes = np.unique(labels, return_counts=True)
    if not 1 <= per_peer <= len(classes):
        raise UserError(f"{WHERE}.params.per_peer: must be 1 to the {len(classes)} classes, got {per_peer}")
    held, chosen = np.zeros(len(classes), dtype=int), []
    for peer in range(n_peers):  # the first classes by rank, while they have samples to give
        ahead = (np.arange(len(classes)) - peer) % len(classes)
        by_assignment = {"balanced": held, "deterministic": ahead, "first-deterministic": np.sign(ahead)}
        ranks = np.where(held < sizes, by_assignment.get(assignment, 0) + rng.random(len(classes)), np.inf)
        mine = np.argsort(ranks, kind="stable")[:per_peer]
        held[mine] += 1
        chosen.append(mine)
    if (held > sizes).any():
        raise UserError(
            f"{WHERE}.params.per_peer: the samples are too few for {per_peer} classes on each of {n_peers} "
            "peers; use fewer of either"
        )
    pieces = [
        np.array_split(rng.permutation(np.flatnonzero(labels == label)), max(1, count))
        for label, count in zip(classes, held)
    ]
    return [np.sort(np.concatenate([pieces[label].pop() for label in mine])) for mine in chosen]


def gamma_similarity(
    labels: np.ndarray, n_peers: int, rng: np.random.Generator, *, gamma: float = 0.5
) -> Partition:
    """Split the fraction `gamma` of the samples IID, and the rest sorted by label: 1 is IID, 0 most skewed."""
    if not 0 <= gamma <= 1:
        raise UserError(f"{WHERE}.params.gamma: must be from 0 to 1, got {gamma}")
    if labels.ndim > 1:
        _require_classes(labels)
    similar, rest = np.split(rng.permutation(len(labels)), [int(len(labels) * gamma)])
    by_label = rest[np.argsort(labels[rest], kind="stable")]
    # The first pieces are the longer ones; turned round, no peer gets two more samples than another.
    pieces = zip(np.array_split(similar, n_peers)[::-1], np.array_split(by_label, n_peers))
    return [np.sort(np.concatenate(pair)) for pair in pieces]


def by_user(
    dataset: Dataset, n_peers: int, rng: np.random.Generator, *, order: list[int] | None = None
) -> Partition:
    """Keep each user's samples on one peer, in data that come split by user; peer i has user i, or `order[i]`."""
    if dataset.users is None:
        raise UserError(
            f"{WHERE}.name: the data set {dataset.name!r} has no users or columns to be split by; give "
            "learning.dataset a LEAF file, a pair (x, y) for each peer, or a table and the partition 'column'"
        )
    n_users = int(dataset.users.max()) + 1
    if n_users < n_peers:
        cure = f"set peers.count to {n_users}" if n_users >= 2 else "a run needs two, so split them further"
        raise UserError(f"peers.count: is {n_peers}, but the data are those of {n_users} users; {cure}")
    holders = dataset.users
    if order is not None:
        if n_users != n_peers or sorted(order) != list(range(n_users)):
            raise UserError(
                f"{WHERE}.params.order: must list each of the users 0 to {n_users - 1} once, for as many peers"
            )
        holders = np.argsort(order)[holders]
    elif n_users > n_peers:
        notify(
            f"{WHERE}: the {n_users} users are drawn to the {n_peers} peers, several to each.",
            "users_merged",
            "peers.count",
        )
        holders = (rng.permutation(n_users) % n_peers)[holders]
    return np.split(np.argsort(holders, kind="stable"), np.cumsum(np.bincount(holders))[:-1])


def by_column(
    dataset: Dataset, n_peers: int, rng: np.random.Generator, *, column: str, order: list[int] | None = None
) -> Partition:
    """Give each value of a table's `column` to one peer, ascending or in `order`; the column is no feature."""
    return by_user(dataset, n_peers, rng, order=order)  # the table has been read with this column as its users


def index_lists(dataset: Dataset, n_peers: int, *, lists: Any = None, file: str | None = None) -> Partition:
    """Take the samples of each peer from `lists`, or a JSON `file` of them, as rows of the source from 0."""
    where, lists = _given_lists(lists, file)
    places = np.full(dataset.n_train if dataset.trained_rows is None else len(dataset.trained_rows), -1)
    places[dataset.source_rows] = np.arange(dataset.n_train)
    named = [places[rows] for rows in _checked(lists, n_peers, len(places), where)]
    for peer, records in enumerate(named):
        if (records < 0).all():
            raise UserError(
                f"{where}: all rows of peer {peer} are held out for testing, were not drawn, or have no label; "
                "list more rows"
            )
    if lost := sum(np.count_nonzero(records < 0) for records in named):
        notify(
            f"{WHERE}: {lost} of the listed rows are held out for testing, were not drawn, or have no label.",
            "held_out",
            WHERE,
        )
    return [records[records >= 0] for records in named]


def _given_lists(lists: Any, file: str | None) -> tuple[str, Any]:
    """Return where the lists of :func:`index_lists` stand, and these, still unchecked."""
    if (lists is None) == (file is None):
        raise UserError(f"{WHERE}.params: needs exactly one of lists and file")
    if file is None:
        return f"{WHERE}.params.lists", lists
    where, lists = read_json(file, f"{WHERE}.params.file", data_folder())
    if isinstance(lists, dict) and isinstance(lists.get("user_data"), dict):
        raise UserError(
            f"{where}: is a LEAF file, with samples and not their indices; give it as learning.dataset: "
            f"{where}, with peers.count: {len(lists['user_data'])} and no partition"
        )
    return where, lists


def listed_rows(params: Mapping[str, Any], n_peers: int) -> np.ndarray:
    """Return all rows (k,) that the parameters of :func:`index_lists` name."""
    try:
        where, lists = _given_lists(params.get("lists"), params.get("file"))
        return np.concatenate(_checked(lists, n_peers, np.iinfo(np.int32).max, where))
    except UserError:  # the partition tells, once it knows the data
        return np.empty(0, np.int32)


PARTITIONS: dict[str, Callable[..., Partition]] = {
    "iid": partition_iid,
    "dirichlet": dirichlet,
    "classes": few_classes,
    "gamma_similarity": gamma_similarity,
    "users": by_user,
    "column": by_column,
    "indices": index_lists,
}


def make_partition(
    name: Any, params: Mapping[str, Any], dataset: Dataset, n_peers: int, rng: np.random.Generator
) -> Partition:
    """Return the indices (k_i,) int32 of each peer's training samples.

    Parameters
    ----------
    name : str or object
        Name in ``PARTITIONS``; or one's own function ``partition(labels, n_peers, rng)``, as ``"module:Name"`` or
        the object itself. It may leave out the last arguments, and take `dataset` in place of the labels.
    params : mapping
        Its parameters.

    Raises
    ------
    UserError
        If the name or a parameter is unknown, or a peer would have no sample.
    """
    function = find(f"{WHERE}.name", name, PARTITIONS)
    offered, takes = {"labels": dataset.y_train, "n_peers": n_peers, "rng": rng}, parameters_of(function)
    given = {key: value for key, value in (offered | {"dataset": dataset}).items() if key in takes}
    unnamed = [
        key
        for key, taken in takes.items()
        if key not in {*given, *params} and taken.default is taken.empty and taken.kind is not taken.KEYWORD_ONLY
    ]
    named = {*takes, "labels"} if "dataset" in takes else takes
    given |= zip(unnamed, (value for key, value in offered.items() if key not in named))
    made = bind(f"{WHERE}.params", function, params, given)
    shards = _checked(made, n_peers, dataset.n_train, f"{WHERE} ({name})")
    if unused := dataset.n_train - len(np.unique(np.concatenate(shards))):
        notify(
            f"{WHERE}: {unused} of the {dataset.n_train} training samples belong to no peer.",
            "unassigned_samples",
            WHERE,
        )
    return shards


def _require_classes(labels: np.ndarray) -> None:
    if labels.dtype.kind == "f" or labels.ndim > 1:
        raise UserError(f"{WHERE}.name: splits by class, and these targets are none; use iid or column")


def _checked(lists: Any, n_peers: int, n_records: int, where: str) -> Partition:
    """Return lists of indices as arrays, if there is one for each peer; a dict may hold them by peer."""
    if isinstance(lists, Mapping):
        keys = sorted(lists, key=natural_key)
        if keys and [str(key) for key in keys] != list(map(str, range(len(keys)))):
            notify(
                f"{WHERE}: the lists {listed(keys)} go to the peers 0, 1, … in this order.",
                "lists_in_order",
                WHERE,
            )
        lists = [lists[key] for key in keys]
    if not isinstance(lists, (list, tuple, np.ndarray)) or getattr(lists, "ndim", 1) == 0:
        raise UserError(
            f"{where}: must give a list of sample indices for each peer, got a {type(lists).__name__}"
        )
    if len(lists) != n_peers:
        raise UserError(f"{where}: gives {len(lists)} lists for {n_peers} peers; give peers.count lists")
    return [_indices(records, peer, n_records, where) for peer, records in enumerate(lists)]


def _indices(records: Any, peer: int, n_records: int, where: str) -> np.ndarray:
    try:
        indices = np.asarray(sorted(records) if isinstance(records, (set, frozenset)) else records)
    except TypeError, ValueError:
        indices = np.asarray(None)
    if indices.size == 0:
        raise UserError(
            f"{where}: peer {peer} has no training sample; give each at least one, or use fewer peers"
        )
    if indices.ndim != 1 or indices.dtype.kind not in "iu":
        raise UserError(f"{where}: the samples of peer {peer} must be a list of integers, their indices")
    outside = indices[(indices < 0) | (indices >= n_records)]
    if len(outside):
        raise UserError(f"{where}: peer {peer} has sample {outside[0]}; use indices from 0 to {n_records - 1}")
    return indices.astype(np.int32)
