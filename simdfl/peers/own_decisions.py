"""What a behaviour that a user wrote decides is checked as soon as it does.

Otherwise honest peers would have to make sense of it, and the protocol might remove one of them.
"""

import inspect
import typing
from collections.abc import Callable, Sequence, Set
from types import NoneType, UnionType
from typing import Any

import numpy as np

from simdfl.errors import has_shape, wrong_return
from simdfl.peers.behaviour import Behaviour, Byzantine
from simdfl.plugins.binding import in_words
from simdfl.plugins.own_code import PACKAGES

ALSO: dict[Any, tuple[type, ...]] = {
    bool: (int, np.bool_),
    int: (np.integer,),
    float: (int, np.integer, np.floating),
    Sequence: (Set, np.ndarray),
}
"""What does as well as the type that a decision is annotated with."""


def check_decisions(behaviour: Behaviour, n_parameters: int) -> None:
    """Let the user's methods of a behaviour raise a UserError when they return something of a wrong kind.

    Vectors must be as long as the model, or as the vector that is the decision's last argument.
    """
    for name, base in inspect.getmembers(Byzantine, inspect.isfunction):
        method = getattr(behaviour, name)
        if name[0] != "_" and str(method.__module__).partition(".")[0] not in PACKAGES:
            wanted = typing.get_type_hints(base)["return"]
            if wanted is not NoneType:
                setattr(behaviour, name, _checked(method, wanted, n_parameters))


def _checked(decide: Callable[..., Any], wanted: Any, n_parameters: int) -> Callable[..., Any]:
    choices = typing.get_args(wanted) if typing.get_origin(wanted) in (typing.Union, UnionType) else (wanted,)
    plain = [typing.get_origin(choice) or choice for choice in choices]
    kinds = tuple(kind for choice in plain for kind in (choice, *ALSO.get(choice, ())))

    def decide_and_check(*arguments: Any) -> Any:
        answer = decide(*arguments)
        if np.ndarray in choices and not (answer is None and NoneType in choices):
            shape = (n_parameters,) if len(arguments) == 1 else np.shape(arguments[-1])
            if not has_shape(answer, shape):
                raise wrong_return(decide, answer, f"an array of shape {shape}")
        elif not isinstance(answer, kinds):
            raise wrong_return(decide, answer, in_words(wanted))
        return answer

    return decide_and_check
