"""Ctrl-C ends a simulation as itself."""

import pytest

from simdfl.kernel import Environment


def test_an_interrupt_precedes_the_errors_that_it_causes_in_other_processes():
    def fail(error):
        yield env.timeout(1)
        raise error

    env = Environment()
    with pytest.raises(KeyboardInterrupt):
        env.run(env.all_of([env.process(fail(KeyboardInterrupt)), env.process(fail(AssertionError))]))
