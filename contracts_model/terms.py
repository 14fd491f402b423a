"""The terms of a job: the numbers that its contracts decide by, fixed before the first registration."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum

PATIENCE = 3
"""Nobody has to commit faster than in so many times the time that the first 2b + 1 peers take."""


class Phase(IntEnum):
    """Where a job stands. REGISTER and DEAL happen once; COMMIT to RECOVER repeat every step."""

    REGISTER = 0
    DEAL = 1
    COMMIT = 2
    REVEAL = 3
    RECOVER = 4
    DONE = 5
    ABORTED = 6


class Finding(IntEnum):
    """What a validator or a judge finds."""

    GUILTY = 1
    NOT_GUILTY = 2
    NEITHER = 3
    """Honest devices differ as much, or the error was a planted canary."""
    NOT_SHOWN = 4
    """The suspect did not show what one needs to judge."""


class Withheld(IntEnum):
    """What becomes of a beacon output when a dealer does not open its secret in time."""

    RECOVER = 0
    """Verifiable sharings: t receivers recover the secret, the output is unchanged."""
    SKIP = 1
    """Hash commitments: the output is made of what was opened, so the last to open choose between outputs."""
    TRUSTED = 2
    """A trusted dealer, the owner of the job, publishes every output; nobody else deals."""


@dataclass(frozen=True)
class Terms:
    """Everything fixed before the first registration.

    Parameters
    ----------
    run : bytes
        H(manifest, chain, contract address), 32 bytes: all that is signed or proven names it.
    owner : bytes
        Address that funds the pot, and the trusted dealer where there is one.
    members : tuple of bytes
        Addresses invited to register; a peer's number is its place here.
    steps, validators : int
        Training steps, and how many contributors are checked in each (m).
    byzantine : int
        The most liars that the job is to stand (b): see :func:`most_liars`.
    window : int
        Steps in which a step can be disputed; so long a peer rests, and so long its deposit stays.
    epoch_outputs : int
        How many outputs of the beacon are dealt together.
    deposit_wei, reward_wei : int
        Of a peer, and for a step's work.
    reporter_percent : int
        The part of a lost deposit that goes to the peer that reported it; the rest goes into the pot.
    register_s, deal_s, commit_s, reveal_s, recover_s, vote_s : int
        The longest that a phase, or a hearing of the court, may last.
    withheld : Withheld
        The kind of beacon.
    bans_silence : bool
        Where withheld secrets are skipped: whether their dealers lose their deposits (commit-reveal) or nothing
        (RANDAO).
    threshold_percent : int
        Shares that recover a secret, of 100 receivers. If it is more than half, a sharing packs several secrets.
    canary_permille : int
        Planted errors among 1,000 gradients.
    shows : bool
        Whether one can judge a gradient only if its maker shows something. Else everybody computes the same
        bytes.
    probation_steps : int
        Gradients that are checked and not used before a late member takes part; 0: nobody joins late.
    latecomers : tuple of int
        Members that may join only while steps run; all others are founders, who start the job.
    contribution_percent, contribution_every : int
        Rewards for contributions, as a part of those for steps, paid in rounds of so many steps.
    proves_dealings : bool
        Whether every sharing is verified on chain before it counts.
    """

    run: bytes
    owner: bytes
    members: tuple[bytes, ...]
    steps: int
    validators: int
    byzantine: int
    window: int
    epoch_outputs: int
    deposit_wei: int
    reward_wei: int
    reporter_percent: int
    register_s: int
    deal_s: int
    commit_s: int
    reveal_s: int
    recover_s: int
    vote_s: int
    withheld: Withheld = Withheld.RECOVER
    bans_silence: bool = False
    threshold_percent: int = 50
    canary_permille: int = 0
    shows: bool = False
    probation_steps: int = 0
    latecomers: tuple[int, ...] = ()
    contribution_percent: int = 0
    contribution_every: int = 0
    proves_dealings: bool = False

    @property
    def n_peers(self) -> int:
        """How many peers are invited."""
        return len(self.members)

    @property
    def n_founders(self) -> int:
        """How many members the job waits for at its start."""
        return self.n_peers - len(self.latecomers)

    def fewest(self, liars: int) -> int:
        """Return how many must be at work while so many liars may be among them.

        Most of the contributors must be honest, and where anybody validates, one more does.
        """
        return 2 * liars + 1 + (self.validators > 0)

    @property
    def court_s(self) -> int:
        """How long the court may need after the last accusation: for two hearings, and until they are closed."""
        return 4 * self.vote_s

    # ---- money

    @property
    def contribution_rounds(self) -> int:
        """How many rounds of contributions are paid; steps after the last one earn none."""
        return self.steps // self.contribution_every if self.contribution_every else 0

    @property
    def contribution_wei(self) -> int:
        """What one round pays for contributions at most, wei."""
        return self.reward_wei * self.n_peers * self.contribution_every * self.contribution_percent // 100

    @property
    def promised_wei(self) -> int:
        """What the pot must hold before the job begins; what is above it pays back gas."""
        for_steps = self.reward_wei * self.n_peers * (self.steps + 1)
        return for_steps + self.contribution_wei * self.contribution_rounds

    # ---- the beacon

    @property
    def has_proofs(self) -> bool:
        """Whether there are sharings that a contract can verify: each of one secret."""
        return self.withheld == Withheld.RECOVER and not self.can_pack

    @property
    def can_pack(self) -> bool:
        """Whether a sharing may hold more than one secret."""
        return self.threshold_percent > 50

    def threshold(self, receivers: int) -> int:
        """Return how many shares recover a secret dealt to so many receivers."""
        return threshold_for(receivers, self.threshold_percent, self.byzantine)

    def packing(self, receivers: int) -> int:
        """Return how many outputs one sharing to so many receivers serves."""
        return packing_for(receivers, self.threshold_percent, self.byzantine) if self.can_pack else 1

    def outputs_of(self, epoch: int) -> range:
        """Return the outputs dealt in an epoch; the last one ends with the job."""
        count = self.epoch_outputs
        return range(epoch * count, min((epoch + 1) * count, self.steps + 1))

    def coordinate(self, output: int, receivers: int) -> int:
        """Return which secret of its sharing serves an output; the sharing belongs to the output of the first."""
        return output % self.epoch_outputs % self.packing(receivers)

    def __post_init__(self) -> None:
        """Refuse terms under which the contracts could not work."""
        durations = (self.register_s, self.deal_s, self.commit_s, self.reveal_s, self.recover_s, self.vote_s)
        fewest = self.fewest(self.byzantine)
        problems = [
            (len(self.run) != 32, "run takes 32 bytes"),
            (len(set(self.members)) != self.n_peers, "members must be distinct addresses"),
            (self.byzantine < 0, "byzantine must not be negative"),
            (self.n_founders < fewest, f"{self.n_founders} founders are too few; at least {fewest} are needed"),
            (not set(range(self.n_peers)).issuperset(self.latecomers), "latecomers must be members"),
            (self.steps < 1 or self.epoch_outputs < 2, "steps >= 1 and epoch_outputs >= 2"),
            (not 0 <= self.reporter_percent <= 50, "reporter_percent must lie in 0..50"),
            (self.window < 2, "window must be at least 2 steps"),
            (self.validators < 0, "validators must not be negative"),
            (min(durations) < 1, "every phase must last at least a second"),
            (min(self.deposit_wei, self.reward_wei) < 0, "amounts must not be negative"),
            (not 1 <= self.threshold_percent <= 100, "threshold_percent must lie in 1..100"),
            (self.probation_steps < 0, "probation_steps must be at least 0"),
            (not 0 <= self.contribution_percent <= 1000, "contribution_percent must lie in 0..1000"),
            (not 0 <= self.contribution_every <= self.steps, "contribution_every must lie in 0..steps"),
            (self.proves_dealings and not self.has_proofs, "only unpacked sharings can be proven on chain"),
            (not 0 <= self.canary_permille <= 1000, "canary_permille must lie in 0..1000"),
        ]
        for wrong, message in problems:
            if wrong:
                raise ValueError(message)


def most_liars(peers: int, validators: int, shows: bool = False) -> int:
    """Return the most liars that can neither steer a job nor stop it: 3b < n - m, but at least 1.

    Where one must show something to be judged, it is 4b < n - m: a liar can make an honest peer rest with it.

    >>> most_liars(20, 2), most_liars(5, 1), most_liars(20, 2, shows=True)
    (5, 1, 4)
    """
    return max(1, (peers - validators - 1) // (4 if shows else 3))


def threshold_for(receivers: int, percent: int = 50, liars: int = 0) -> int:
    """Return how many shares recover a secret: a percentage of the receivers, rounded up.

    Where it is more than half, it is at most the number of honest receivers. Else liars could keep a secret, and
    learn those that are packed with it. And liars alone are always too few: else they knew all secrets early.

    >>> threshold_for(16), threshold_for(15), threshold_for(16, 33)
    (8, 8, 6)
    >>> threshold_for(20, 66, 5), threshold_for(14, 66, 5), threshold_for(15, 33, 5)
    (14, 9, 6)
    """
    most = max(-(-receivers // 2), receivers - liars)
    return max(min(liars + 1, receivers), min(-(-receivers * percent // 100), most))


def packing_for(receivers: int, percent: int, liars: int) -> int:
    """Return how many outputs one sharing serves: it holds 2 t - n secrets.

    Each one that is open is as good as a share. So no more than t - b are used, or liars knew the last ones.

    >>> packing_for(20, 66, 6), packing_for(14, 66, 6), packing_for(20, 50, 6)
    (8, 2, 1)
    """
    threshold = threshold_for(receivers, percent, liars)
    return max(1, min(2 * threshold - receivers, threshold - liars))
