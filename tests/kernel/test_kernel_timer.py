"""A timer that is moved rings when, and in the order in which, a cancelled and renewed event would."""

from functools import partial

from hypothesis import given
from hypothesis import strategies as st

from simdfl.kernel.environment import Environment, Timer


class Renewed:
    """The reference: each new time is a new event."""

    def __init__(self, env, callback):
        self._env, self._callback, self._event = env, callback, None

    def set(self, time_s):
        if self._event is not None and not self._event.processed:
            self._event.callbacks.clear()
        self._event = self._env.at(time_s, self._callback)


def play(kind, moves):
    env, log = Environment(), []
    timers = [kind(env, lambda number=number: log.append((env.now, "timer", number))) for number in range(2)]

    def move(number, delay_s):
        env.at(env.now + delay_s, lambda: log.append((env.now, "before", number)))
        timers[number].set(env.now + delay_s)
        env.at(env.now + delay_s, lambda: log.append((env.now, "after", number)))

    for time_s, number, delay_s in moves:
        env.at(time_s, partial(move, number, delay_s))
    env.run()
    return log


@given(st.lists(st.tuples(st.integers(0, 5), st.integers(0, 1), st.integers(0, 4)), max_size=12))
def test_a_moved_timer_rings_as_a_renewed_event_would(moves):
    assert play(Timer, moves) == play(Renewed, moves)
