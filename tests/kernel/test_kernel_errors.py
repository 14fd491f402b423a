"""An error in a process reaches the caller of the run, whatever its constructor takes."""

import pytest

from simdfl.kernel.environment import Environment


class OfTwoParts(Exception):
    def __init__(self, what, where):
        super().__init__(f"{what} in {where}")


def failing(env, error):
    yield env.timeout(1)
    raise error


def waiting(process):
    yield process


@pytest.mark.parametrize("is_awaited", [False, True])
def test_an_error_that_cannot_be_copied_is_raised_itself(is_awaited):
    env = Environment()
    process = env.process(failing(env, OfTwoParts("a slip", "a rule")))
    if is_awaited:
        env.process(waiting(process))
    with pytest.raises(OfTwoParts, match="a slip in a rule"):
        env.run()


def test_a_waiting_process_still_catches_an_ordinary_error():
    def catching(env):
        try:
            yield env.process(failing(env, ValueError("ordinary")))
        except ValueError as error:
            return error.args

    env = Environment()
    assert env.run(env.process(catching(env))) == ("ordinary",)
