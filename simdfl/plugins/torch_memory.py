"""The check that a torch module's parameters share no memory, which no copy of the module would keep."""

from collections import defaultdict
from contextlib import suppress
from itertools import combinations
from typing import Any

from simdfl.errors import UserError


def refuse_shared_memory(module: Any) -> None:
    """Refuse a module in which training one parameter would change another one, as torch would let it."""
    import numpy as np

    by_storage = defaultdict(list)
    for name, parameter in module.named_parameters():
        with suppress(RuntimeError, TypeError, ValueError):  # lazy, sparse, or of no kind that NumPy knows
            values = parameter.detach().numpy()
            by_storage[parameter.untyped_storage().data_ptr()].append((name, parameter.requires_grad, values))
    for parameters in by_storage.values():
        for (name, is_trained, values), (other, is_other_trained, others) in combinations(parameters, 2):
            if (is_trained or is_other_trained) and np.shares_memory(values, others):
                raise UserError(
                    f"learning.model: the parameters {name} and {other} share their memory, but would be trained "
                    "apart; use one parameter in both places, as in F.linear(x, self.encode.weight.t())"
                )
