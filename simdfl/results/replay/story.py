"""What one step was, as plain records; :mod:`simdfl.results.replay.chronicle` fills them from the chain.

Numbers of steps follow the paper: step t opens with the beacon's r^(t-1) and ends with r^t. What comes before
step 0 is the setup, which has the number -1.
"""

from dataclasses import dataclass, field

SETUP = -1


@dataclass
class Window:
    """The calls of one phase: in which blocks they stand, how many there are, and their gas."""

    first: int
    last: int
    calls: int = 0
    gas: int = 0


@dataclass
class Case:
    """One case of the court: `checked` is the step in question, `accuser` -1 where nobody accuses.

    ``hearing`` is the present one of two.
    """

    number: int
    kind: int
    checked: int
    target: int
    accuser: int
    judges: list[int]
    votes: int = 0
    hearing: int = 0
    verdict: str = ""
    """What the court said, empty while the case is open.

    ``guilty``; ``refuted`` (the accuser was wrong); ``clean`` (nobody accused); ``neither``; ``undecided``;
    ``waiting`` (for the suspect or for judges).
    """
    by_checker: bool = False
    """Whether the accuser acted as a checker (``protocol.checks``), and not as a drawn validator."""

    @property
    def guilty(self) -> list[int]:
        """Who is convicted."""
        return {"guilty": [self.target], "refuted": [self.accuser]}.get(self.verdict, [])


@dataclass(frozen=True)
class Removal:
    """A peer that has left the job for good or until it joins again."""

    step: int
    peer: int
    is_ban: bool
    reason: str
    reporter: int
    slashed_wei: int
    reward_wei: int
    in_recovery: bool


@dataclass
class Pause:
    """A phase that has waited for its quorum: from its missed deadline to its last call."""

    since_s: int
    until_s: int
    recalled: list[int]


@dataclass
class Step:
    """One step as the chain has it; hashes are hexadecimal."""

    number: int
    began_s: int = 0
    """Time of the block with its first call."""
    is_closing: bool = False
    """Whether it opened as the closing step, which has no gradients."""
    postponed_to: int | None = None
    """The closing step that peers have voted for in this one, to repeat lost steps."""
    beginning: str = ""
    """r^(t-1), with which it opens."""
    output: str = ""
    """r^t, or empty if the step did not get so far."""
    state: str = ""
    """Digest of the model that most peers begin with."""
    roster: list[int] = field(default_factory=list)
    pairs: list[tuple[int, int]] = field(default_factory=list)
    """Who validates whom: (validator, target), on the step before as a rule."""
    void: list[tuple[int, int]] = field(default_factory=list)
    """Pairs whose validator was removed after the draw."""
    drawn: list[tuple[int, int]] = field(default_factory=list)
    """Who will do so in the next step."""
    found: dict[int, bool] = field(default_factory=dict)
    """By validator, whether it found its target's gradient right."""
    contributors: list[int] = field(default_factory=list)
    roots: dict[int, str] = field(default_factory=dict)
    idle: list[int] = field(default_factory=list)
    """Who has a seat, but gives no sign of life in this step."""
    counted: list[int] = field(default_factory=list)
    """Whose gradients more than half of the peers got."""
    resting: list[int] = field(default_factory=list)
    """Who was sent to rest in this step."""
    dealers: list[int] = field(default_factory=list)
    threshold: int = 0
    """How many shares recover a withheld secret."""
    withheld: list[int] = field(default_factory=list)
    recovered: list[tuple[int, int]] = field(default_factory=list)
    """Secrets that others opened: (dealer, who posted the shares)."""
    fined_wei: int = 0
    """What those lost whose secrets had to be recovered."""
    dealt: int = 0
    cases: list[Case] = field(default_factory=list)
    """Opened, voted on or decided in this step."""
    removals: list[Removal] = field(default_factory=list)
    fines: list[Removal] = field(default_factory=list)
    """Of peers that lose a part of their stake and stay, where the table ``removals`` tells the story."""
    joined: list[int] = field(default_factory=list)
    left: list[int] = field(default_factory=list)
    withdrawn: dict[int, int] = field(default_factory=dict)
    windows: dict[str, Window] = field(default_factory=dict)
    deadlines: dict[str, int] = field(default_factory=dict)
    court_after: str = ""
    """Phase during which the court had its last word in this step."""
    aborted: str = ""
    anchor: int = 0
    """Block of the base chain that took the hash of the peers' channel meanwhile, if any."""
    accuracy: float | None = None
    """Of the model after the step, where it was evaluated."""
    finished_s: float | None = None
    """Simulated time at which the first honest peer had finished it."""
    digest: str = ""
    """Of the model after the step."""
    local_steps: int = 1
    """How many steps a peer makes on its own before it sends their sum; one is the gradient itself."""
    local_epochs: int = 0
    """Its passes over its samples, where these are counted in place of steps."""
    sent: dict[int, tuple[float | None, float | None]] = field(default_factory=dict)
    """By peer, how its gradient compares with the others': relative length and cosine."""
    pauses: dict[str, Pause] = field(default_factory=dict)
    """By phase."""
    owners: list[int] = field(default_factory=list)
    """Who adds up one partition each, in a partitioned exchange."""
    header: str = ""
    """Digest of the header of the accepted sum; empty if gradients travel whole."""
    rolled_back_to: int | None = None
    """The first step that a rollback at the end of this one undoes."""
    attack_success: float | None = None
    """Share of its targets on which the attack succeeds after the step, where that was evaluated."""
    invalid_gradients_kept: int | None = None
    """In the model after the step, where the simulator counts them."""

    @property
    def workers(self) -> int:
        """How many peers compute a gradient."""
        return len(set(self.roster) - set(self.idle) - {validator for validator, _ in self.pairs})

    @property
    def finders(self) -> list[int]:
        """The checkers whose challenge has ended in a conviction in this step."""
        return sorted({case.accuser for case in self.cases if case.by_checker and case.verdict == "guilty"})
