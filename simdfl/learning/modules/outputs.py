"""How a module's output lines up with targets that are images or sequences.

A data set holds such a target flat. The output is arranged to match: real numbers as (batch, values), and logits
as (batch, positions, classes).
"""

import math
from dataclasses import dataclass
from typing import Any

from simdfl.errors import UserError

Sides = tuple[int, ...]


@dataclass(frozen=True)
class Arrangement:
    """From a module's output to what the loss reads, and back, for arrays of NumPy or of JAX.

    Parameters
    ----------
    shape : tuple of int or None
        What the loss reads of one sample, with -1 for the positions. None keeps the module's shape.
    classes_first : bool
        Whether the module has the classes before the positions, as torch's losses take them.
    """

    shape: Sides | None = None
    classes_first: bool = False

    def arranged(self, outputs: Any) -> Any:
        """Return a batch's outputs as the loss reads them."""
        if self.shape is None:
            return outputs[:, None] if outputs.ndim == 1 else outputs
        if self.classes_first:
            return outputs.reshape(len(outputs), *self.shape[::-1]).swapaxes(1, 2)
        return outputs.reshape(len(outputs), *self.shape)

    def restored(self, arranged: Any) -> Any:
        """Return the entries of an arranged array in the order of the module's output."""
        return arranged.swapaxes(1, 2) if self.classes_first else arranged


def arrangement_for(where: str, output: Sides, target: Sides, n_classes: int | None) -> Arrangement:
    """Return how one sample's `output` fits its `target`: of classes, or with None of real numbers.

    Axes of length 1 do not matter. Where the classes could be either axis, a sequence has them last, and an image
    first.

    Raises
    ------
    UserError
        If the shapes do not fit.

    Examples
    --------
    >>> arrangement_for("model", (3, 8, 8), (1, 8, 8), 3)
    Arrangement(shape=(-1, 3), classes_first=True)
    """
    given, wanted = _squeezed(output), _squeezed(target)
    returned = f"{where}: the module returns shape {output} for a sample, and a target has shape {target}"
    if n_classes is None:
        if given == wanted or given == _squeezed((math.prod(target),)):
            return Arrangement((-1,))
        raise UserError(f"{returned}; give the targets in the module's shape, and in its order of axes")
    may_be_first, may_be_last = given == (n_classes, *wanted), given == (*wanted, n_classes)
    if not (may_be_first or may_be_last):
        raise UserError(
            f"{returned} and {n_classes} classes; return logits of shape {(n_classes, *wanted)} or "
            f"{(*wanted, n_classes)}, or choose a learning.loss for several targets, such as multi_label"
        )
    return Arrangement((-1, n_classes), may_be_first and (len(wanted) > 1 or not may_be_last))


def _squeezed(shape: Sides) -> Sides:
    return tuple(side for side in shape if side != 1)
