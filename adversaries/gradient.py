"""Basic model poisoning: sign flip, random direction, stale gradients, and copied gradients."""

from collections import deque
from typing import Any

import numpy as np

from adversaries.checks import require, require_count, require_positive
from adversaries.crowd import fixed_direction, mean_of, settings, shared
from adversaries.targets import draw_victims
from simdfl.peers.behaviour import Byzantine, Turn


class SignFlip(Byzantine):
    """Sign flip: send the own gradient, or the honest mean, negated and amplified.

    The update is ``-scale * g``. Detected by a validator's recomputation. CenteredClip bounds the damage until
    then; the plain mean does not survive it.

    Parameters
    ----------
    scale : float
        Amplification; 1 keeps the norm of an honest gradient.
    of : str
        ``own`` or ``mean``: what is negated.

    References
    ----------
    Gorbunov et al., "Secure distributed training at scale", ICML 2022, section 4.1 (scale 1000).
    """

    def __init__(self, *, scale: float = 1000.0, of: str = "own", **base: Any) -> None:
        super().__init__(**base)
        require_positive("sign_flip.scale", scale)
        require(of in ("own", "mean"), "sign_flip.of", of, "own or mean")
        self.scale = scale
        self.of = of

    def craft(self, turn: Turn) -> np.ndarray:
        """Return -scale times the own gradient or the honest mean (d,)."""
        if self.of == "own":
            return -self.scale * turn.own_gradient()
        key = (*settings(self), turn.step)
        group = self.coalition.group_of(turn.peer)
        return shared(group, key, lambda: -self.scale * mean_of(turn.honest_gradients(group)))


class RandomDirection(Byzantine):
    """Send a large vector in one random direction, the same for the whole coalition and the whole run.

    The update is ``scale * u`` for a unit vector u. A fixed direction accumulates over the steps, where
    independent noise would cancel. Clipping bounds it. Detected by a validator's recomputation.

    Parameters
    ----------
    scale : float
        Norm of the vector.

    References
    ----------
    Gorbunov et al., ICML 2022, section 4.1 (scale 1000).
    """

    def __init__(self, *, scale: float = 1000.0, **base: Any) -> None:
        super().__init__(**base)
        require_positive("random_direction.scale", scale)
        self.scale = scale

    def craft(self, turn: Turn) -> np.ndarray:
        """Return scale times the coalition's direction (d,)."""
        direction = fixed_direction(self.coalition, "random_direction", size=len(turn.own_gradient()))
        return self.scale * direction.astype(np.float32)


class DelayedGradient(Byzantine):
    """Send a stale gradient: the own honest one from a fixed number of steps ago.

    The peer stores its honest gradients from step 0 on, whether it attacks or not. It sends the newest that is at
    least `delay` steps old, or else the oldest it has (in its first step, the correct one). It holds at most
    `delay` gradients of 4 d bytes each. Detected by a validator's recomputation, but hardly by statistics.

    Parameters
    ----------
    delay : int
        Age in steps.

    References
    ----------
    Gorbunov et al., ICML 2022, section 4.1 (1,000 steps).
    """

    def __init__(self, *, delay: int = 1000, **base: Any) -> None:
        super().__init__(**base)
        require_count("delayed_gradient.delay", delay)
        self.delay = delay
        self._history: deque[tuple[int, np.ndarray]] = deque()

    def gradient(self, turn: Turn) -> np.ndarray:
        """Return the stale gradient (d,) while attacking; always store the correct one."""
        sent = super().gradient(turn)
        if not self._history or self._history[-1][0] < turn.step:
            self._history.append((turn.step, turn.own_gradient()))
        self._forget(turn.step + 1 - self.delay)
        return sent

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the newest gradient (d,) that is old enough, or the oldest."""
        self._forget(turn.step - self.delay)
        return self._history[0][1] if self._history else turn.own_gradient()

    def _forget(self, step: int) -> None:
        """Drop what is older than the newest gradient of `step` or before."""
        while len(self._history) > 1 and self._history[1][0] <= step:
            self._history.popleft()


class CopyGradient(Byzantine):
    """Free-ride by copying the gradient of an honest contributor, optionally with noise.

    The update is honest, so aggregators and checksums accept it. But it belongs to another public batch, which a
    validator's recomputation detects. The victim is sampled anew in every step.

    Parameters
    ----------
    noise : float
        Norm of the Gaussian noise that disguises the copy, relative to the gradient's norm.
    """

    def __init__(self, *, noise: float = 0.0, **base: Any) -> None:
        super().__init__(**base)
        require(0 <= noise < np.inf, "copy_gradient.noise", noise, "a number of at least 0")
        self.noise = noise

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the gradient (d,) of another contributor."""
        victims = draw_victims(self.coalition.group_of(turn.peer), turn, turn.contributors)
        copied = turn.gradient_of(victims[0]) if victims else turn.own_gradient()
        if not self.noise:
            return copied
        drawn = self.coalition.rng.stream("copy_gradient", turn.step, turn.peer).standard_normal(len(copied))
        return copied + self.noise * np.linalg.norm(copied) / np.linalg.norm(drawn) * drawn
