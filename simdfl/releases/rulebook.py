"""The behaviours that differ between revisions of the rules, each under its own name.

:data:`simdfl.releases.revisions.RULEBOOKS` has one record for each revision. Code asks that record for a field,
and never compares revisions.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class Rulebook:
    """The behaviours of one revision. Every default is that of the first; a cache may use the record as a key."""

    # ---- data files

    reads_json_records: bool = False
    """A table in JSON or JSON Lines is read as records, and not as separated text."""
    reads_arrow_metadata: bool = False
    """The index columns and class names that a Parquet file or an Arrow table declares are used."""
    extracts_texts: bool = False
    """A corpus is unpacked, and the texts of its records are extracted; otherwise its bytes are the text."""
    detects_headerless_words: bool = False
    """A first row without numbers is data if its words recur below; otherwise it is always the header."""
    refuses_cut_characters: bool = False
    """A file that ends within a UTF-8 character is refused, and not read in another encoding."""
    unifies_spellings: bool = False
    """A value that the sites' tables spell differently is one value."""
    drops_row_counters: bool = False
    """A column that numbers the rows is no feature."""
    checks_test_labels: bool = False
    """The labels of the test set are checked against those of the training set."""
    reads_split_names: bool = False
    """A word in a name, as in ``east_test.csv``, gives its role and site; otherwise only a whole name does."""
    tests_despite_empty_features: bool = False
    """A test table is passed over only if its labels are empty, and not for any empty column."""
    scales_targets: bool = False
    """A table's targets are standardised for the squared error."""
    reads_images: bool = False
    """Images get their channels last, their bytes and 16-bit values scaled, and their rotation and transforms."""
    reads_as_yielded: bool = False
    """Data sets, samplers, modes and folders mean what their library yields, and each part has its own draws."""
    keeps_class_numbers: bool = False
    """A table's numbered classes keep their numbers where the model allows it, and the label -100 is ignored."""
    drops_masks_and_dates: bool = False
    """A table's dates, and its masks beside other arrays, are no features unless they are listed."""

    # ---- models and optimisers

    sets_mode_fields: bool = False
    """A module's fields, such as ``deterministic``, follow the mode of training or evaluation."""
    debiases_batch_norm: bool = False
    """Equinox's ``BatchNorm`` is also calibrated in the mode ``batch``, which debiases its statistics."""
    keeps_stored_head: bool = False
    """A checkpoint's output matrix is read although its configuration ties it to the embedding."""
    optimisers_see_tree: bool = False
    """A user's optimiser gets the model's tree of weights, and not one flat vector."""
    torch_computes: bool = False
    """Torch may compute the passes of a torch module; otherwise JAX always does, from an export."""
    follows_torch_state: bool = False
    """A torch module's statistics, hooks and in-place changes mean what they do in torch, or it is refused."""
    narrows_bands: bool = False
    """An exported convolution becomes a banded product only with few input channels or narrow images."""
    calibrates_by_content: bool = False
    """The samples for BatchNorm's statistics are chosen by their content, and not by their place in the data."""
    calibrates_exactly: bool = False
    """Torch sums BatchNorm's statistics in the usual layout, whose error does not grow with the images."""
    tries_model_functions: bool = False
    """A function is known to build a torch module by what it returns, and not only by the names that it uses."""

    # ---- contracts

    exact_rollbacks: bool = False
    """With checkers and rollbacks, disputes are tallied, and only the steps from an invalid one on are undone."""
    has_patience: bool = False
    """In a job with a grace, a skipped update lengthens the wait for slow peers, and ends all suspensions."""

    # ---- scenarios

    keeps_foreign_meanings: bool = False
    """A name from another library has that library's parameters, and not those of its namesake in simdfl."""
    lowers_regression_rate: bool = False
    """Regression on a table with an MLP has a default learning rate of its own."""
    digests_reset_moments: bool = False
    """``moments: reset`` is part of a scenario's digest; in the first revision it was the default."""
    names_buffers_by_content: bool = False
    """A sweep's digest has a buffer under its own name, and not under the path of a copy in the cache folder."""
    seals_private_samples: bool = False
    """Private samples among a data set's parameters count as an object in digests, and not as settings."""
    digests_unset_server: bool = False
    """A latency or a rate that ``network.server`` leaves out is null in digests, and not a fixed default."""
