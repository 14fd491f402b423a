"""File, line and hint for the mistakes that show only in a run's assembly, which knows keys but no origins."""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager

from simdfl.errors import UserError
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.parsing.locate import Tree, path_of, paths_in
from simdfl.scenario.parsing.normalise import tidy
from simdfl.scenario.parsing.overrides import baseline_tree
from simdfl.scenario.schema import Scenario
from simdfl.scenario.validation.hints import for_value, unknown_names
from simdfl.support.trees import value_at

KEY = re.compile(r"[\w.]+(?=:? )")
"""The beginning of an error that has no place yet; a file's name and line do not match."""


@contextmanager
def reviewing(tree: Tree) -> Iterator[None]:
    """Add its place and a hint to a refusal within the block that begins with a key of this scenario."""
    try:
        yield
    except UserError as error:
        message = str(error)
        if (key := KEY.match(message)) and path_of(key[0])[0] in Scenario.model_fields:
            message = _located(tree, error.run, key[0], message)
        # An installed file is not to be edited, so its folder does not matter.
        error.args = (re.sub(rf"(?m)^{re.escape(f'{SHIPPED}{os.sep}')}", "", message),)
        raise


def _located(tree: Tree, run: str, key: str, message: str) -> str:
    is_baseline = value_at(tree.value, ("baselines", run)) is not None
    if is_baseline:
        tree = baseline_tree(tree, run)
        tidy(tree)
    path = path_of(key)
    for name in unknown_names(tree):  # some errors name only the section
        if name[:-1] == path and repr(value_at(tree.value, name)) in message:
            path = name
    # An option that has changed a part of the value counts before the file.
    is_in_file = all(tree.origin(part).is_in_file for part in paths_in(path, value_at(tree.value, path)))
    place = tree.origin(path).at(path) if is_in_file and (is_baseline or path[:1] in tree.origins) else key
    hint = for_value(tree, path)
    return place + message.removeprefix(key) + ("" if hint in message else hint)
