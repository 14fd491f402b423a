"""A user's helper may resemble a decision of its base, which a later release can add; a misspelling may not."""

import pytest

from adversaries import Byzantine
from simdfl.errors import UserError
from simdfl.plugins.subclasses import check_methods


class WithHelper(Byzantine):
    def act_late(self, step):
        return step > 3

    def delay_s(self, turn):
        return sum(1.0 for step in [turn.step] if self.act_late(step))


class Misspelt(Byzantine):
    def act_late(self, turn, act):
        return not super().act_late(turn, act)

    def delay_s(self, turn):
        return 1.0


def test_a_method_that_the_class_calls_is_a_helper_and_one_that_nobody_calls_is_refused():
    check_methods("adversaries.0", WithHelper, Byzantine)
    with pytest.raises(UserError, match="acts_late"):
        check_methods("adversaries.0", Misspelt, Byzantine)
