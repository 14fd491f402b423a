"""Incentives: the expected value of cheating and of lazy validation, from stake, rewards and detection rates.

A cheater gains from every undetected invalid gradient, and is slashed once. All results are exact (fractions,
whole wei) and conservative: a step's reward counts as a gain of cheating although an honest peer earns it too,
and the earlier rewards that a banned peer forfeits are ignored. The value of a damaged model to an attacker is
not modelled; only the user can name it.
"""

import math
from dataclasses import dataclass
from fractions import Fraction

MINUTE_WEI = 6 * 10**15
"""Default cost of a gradient: a minute on a machine at 0.36 ETH per hour, which is a high price."""


def detection_probability(n: int, b: int, validators: int) -> Fraction:
    """Return the probability that one invalid gradient is checked by an honest validator.

    With m validators among n peers, each of the n - m contributors is sampled with probability m / (n - m). Its
    validator is one of the n - 1 others, of whom n - b are honest. Where nearly half validate, the first factor
    is only the probability of not becoming a validator itself, (n - m) / n. If 3b >= n - m, colluding peers that
    all get suspended after cheating can push the sample below m (:func:`~contracts_model.draw.count_checks`).

    >>> float(detection_probability(16, 7, 1))
    0.04
    """
    if not validators:
        return Fraction(0)
    return min(Fraction(validators, n - validators), Fraction(n - validators, n)) * Fraction(n - b, n - 1)


def collusion_probability(n: int, b: int, checks: int) -> Fraction:
    """Return the probability that all checkers of a Byzantine peer's gradient collude with it; 1 without any.

    The k checkers are drawn from the n - 1 others, of whom b - 1 collude: C(b - 1, k) / C(n - 1, k).

    >>> [str(collusion_probability(20, 6, checks)) for checks in (0, 1, 2, 6)]
    ['1', '5/19', '10/171', '0']
    """
    drawn = min(checks, n - 1)
    return Fraction(math.comb(max(0, b - 1), drawn), math.comb(n - 1, drawn))


def with_checkers(by_validators: Fraction, n: int, b: int, checks: int) -> Fraction:
    """Return the probability that an honest validator or checker recomputes an invalid gradient.

    The two are drawn independently.
    """
    return 1 - (1 - by_validators) * collusion_probability(n, b, checks)


def finding_probability(
    n: int, b: int, validators: int, stretches: int, checks: int = 0, attackers: int = 0
) -> Fraction:
    """Return the probability that a job with `validators` declared validators detects an invalid gradient.

    The contracts cap the validators so that 2b + 1 contributors remain, and each recomputes one of the
    `stretches` segments. Each gradient also has `checks` checkers. The b peers collude, or `attackers` if
    these are more.

    >>> finding_probability(16, 7, 3, 2) == detection_probability(16, 7, 1) / 2
    True
    """
    colluding = min(n, max(b, attackers))
    by_validators = detection_probability(n, colluding, max(0, min(validators, n - 2 * b - 1))) / stretches
    return with_checkers(by_validators, n, colluding, checks)


def canary_probability(n: int, b: int, canary_permille: int) -> Fraction:
    """Return the probability that a lazy validation is exposed by a canary.

    A Byzantine validator checks an honest peer with probability (n - b) / (n - 1), and that peer's gradient is a
    canary at the job's rate. Colluding peers set no canaries for each other.

    >>> float(canary_probability(11, 1, 200))
    0.2
    """
    return Fraction(canary_permille, 1000) * Fraction(n - b, n - 1)


def step_value(gain_wei: int, deposit_wei: int, probability: Fraction, reporter_percent: int) -> Fraction:
    """Return the expected wei of cheating once: the gain with probability 1 - p, the lost stake with p.

    A colluding peer may report it and return the reporter's share, so only D (1 - share) is at risk.

    >>> step_value(10, 1000, Fraction(1, 10), 25)
    Fraction(-66, 1)
    """
    at_stake = deposit_wei * Fraction(100 - reporter_percent, 100)
    return (1 - probability) * gain_wei - probability * at_stake


def derive_deposit(gain_wei: int, probability: Fraction, reporter_percent: int) -> int:
    """Return the smallest stake at which cheating does not pay, in wei.

    A cheater earns g with probability 1 - p and loses D with p. A colluding peer may report it and recover the
    reporter's share, so only D (1 - share) is at risk: D >= g (1 - p) / (p (1 - share)).

    >>> derive_deposit(100, Fraction(1, 5), 50)
    800
    """
    at_stake = Fraction(100 - reporter_percent, 100)
    return math.ceil(gain_wei * (1 - probability) / (probability * at_stake))


def breakeven_gain(deposit_wei: int, probability: Fraction, reporter_percent: int) -> int | None:
    """Return the gain per invalid gradient up to which this stake makes cheating a loss; None if always."""
    if probability == 1:
        return None
    at_stake = Fraction(100 - reporter_percent, 100)
    return math.floor(deposit_wei * probability * at_stake / (1 - probability))


def looking_pays_from(compute_wei: int, deposit_wei: int, reporter_percent: int) -> Fraction:
    """Return the fraction of invalid gradients from which the reporter's share pays for all recomputation.

    This is the verifier's dilemma: without canaries, checking earns nothing while nobody cheats.

    >>> looking_pays_from(2, 100, 25)
    Fraction(2, 25)
    """
    share_wei = deposit_wei * Fraction(reporter_percent, 100)
    return Fraction(1) if compute_wei >= share_wei else compute_wei / share_wei


@dataclass(frozen=True)
class Stakes:
    """The parameters of a job that decide whether cheating pays.

    Parameters
    ----------
    n, b : int
        Peers, and how many of them are taken to collude.
    validators : int
        Sampled per step (m).
    canary_permille : int
        Canaries per 1000 commitments.
    deposit_wei, reward_wei : int
        A peer's stake, and its reward per step.
    reporter_percent : int
        The reporter's share of a slashed stake.
    compute_wei : int
        The cost of computing one gradient.
    checks : int
        Checkers for each gradient (k).
    """

    n: int
    b: int
    validators: int
    canary_permille: int
    deposit_wei: int
    reward_wei: int
    reporter_percent: int
    compute_wei: int
    checks: int = 0

    @property
    def caught(self) -> Fraction:
        """Probability that one invalid gradient is detected."""
        return with_checkers(detection_probability(self.n, self.b, self.validators), self.n, self.b, self.checks)

    @property
    def exposed(self) -> Fraction:
        """Probability that one lazy validation is exposed."""
        return canary_probability(self.n, self.b, self.canary_permille)

    @property
    def gain_wei(self) -> int:
        """The gain of an undetected invalid gradient: the work saved, and the reward."""
        return self.compute_wei + self.reward_wei

    @property
    def cheating_wei(self) -> Fraction:
        """Expected wei of one fabricated gradient."""
        return step_value(self.gain_wei, self.deposit_wei, self.caught, self.reporter_percent)

    @property
    def looking_away_wei(self) -> Fraction:
        """Expected wei of one lazy validation."""
        return step_value(self.gain_wei, self.deposit_wei, self.exposed, self.reporter_percent)

    @property
    def safe_deposit_wei(self) -> int | None:
        """The smallest stake at which a fabricated gradient does not pay; None if no stake suffices."""
        return derive_deposit(self.gain_wei, self.caught, self.reporter_percent) if self.caught else None
