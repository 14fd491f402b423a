"""The table of all operators that have a rule. The tests compare every entry with torch."""

from simdfl.learning.modules.aten import elementwise, images, recurrent, reductions, shapes
from simdfl.learning.modules.aten.operands import Rules, dropout

RANDOM: Rules = {
    **recurrent.RULES,
    "native_dropout": lambda draws, x, rate, is_training: (dropout(draws, x, rate if is_training else 0),),
    "bernoulli.p": lambda draws, x, probability: draws.mask(probability, x.shape),
    "rand": lambda draws, shape: draws.uniform(shape),
    "randn": lambda draws, shape: draws.normal(shape),
    "rand_like": lambda draws, x: draws.uniform(x.shape),
    "randn_like": lambda draws, x: draws.normal(x.shape),
}
"""Rules that are given the :class:`~simdfl.learning.modules.aten.operands.Draws` of the pass first."""

RULES: Rules = {**elementwise.RULES, **reductions.RULES, **shapes.RULES, **images.RULES, **RANDOM}
