"""All that somebody can ask the lab to compute: a few numbers within bounds, and names from short lists.

The lab never takes a scenario. It makes one from these settings, so classes, files and folders cannot be
expressed.
"""

from typing import Any, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from simdfl.errors import UserError, nearest
from simdfl.learning.poison import Stamp
from simdfl.scenario import Scenario
from simdfl.scenario.fields import MISTAKE, first_repeated, mistake
from simdfl.units import ETHER

Becomes = Literal["lies", "crashes", "leaves", "keeps"]

NETWORKS: dict[str, dict[str, Any]] = {
    "world": {},
    "campus": {"latency_ms": 1, "access_latency_ms": 0.5},
    "satellite": {"latency_ms": 600},
}
PROTOCOLS = {
    "none": "all_reduce",
    "clip": "verified",
    "check": "verified",
    "all": "verified",
    "undo": "verified",
    "gossip": "gossip_sgd",
}
DRAWS = {"shared": "pvss_ldei", "paid": "commit_reveal", "skip": "randao"}
"""What becomes of a withheld secret: the others open it, or it is left out, which costs a deposit or nothing."""
ALIE_Z = 0.25
"""What the paper's formula gives 3 of 8 peers. It gives 1 or 2 of 8 no shift: they would send the honest mean."""
STRONG_ALIE_Z = 1.5
"""A shift that costs accuracy, and that Krum still picks with 3 of 8 peers."""
MARK = Stamp(target=7, side=2, value=2.5, share=1.0)
"""The backdoor's trigger: four pixels in a corner, 2.5 times as dark as ink."""
STRIKE = {"avoided": 0.5, "boost": 5.0, "once": True}
"""One proposal, about 40 long, that spares the half of the weights which honest peers change most."""


class Closed(BaseModel):
    """Base of what a page sends: frozen, strict and closed to unknown fields."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)


class Turn(Closed):
    """A peer that changes in a step: it lies as the liars do, or crashes, leaves, or keeps its secrets."""

    peer: int = Field(ge=0, le=15)
    step: int = Field(ge=0, le=39)
    becomes: Becomes


class Settings(Closed):
    """One run, as a page asks for it.

    Parameters
    ----------
    view : str
        What is shown: the run, or one of :data:`~simdfl.lab.views.VIEWS`.
    peers, steps, seed : int
        How many take part, for how long, and the number from which all chance follows.
    liars : int
        How many lie from the beginning.
    send : str
        What they do: send the opposite ``times`` as long (loud), learn wrong labels (labels), stay just within
        the crowd (hidden), be loud and keep secrets to escape the draw (dice), or call whatever they should check
        right (lazy), stand just outside the crowd (shifted), or lie once, to plant a backdoor (backdoor).
    times : int
        See above.
    defence : str
        None; long proposals are clipped (clip); validators also make spot checks (check); checkers compute every
        proposal again instead (all); a lie that they find is also rolled back (undo); or none, and peers average
        with their neighbours only (gossip).
    validators : int
        How many peers are drawn for a spot check in each step.
    deposit : int
        In ETH.
    network : str
        Where the peers are.
    draw : str
        What becomes of a secret that is withheld, see :data:`DRAWS`.
    mistakes : int
        Planted mistakes that show whether a validator looks, in percent of the proposals.
    radius : int
        Of CenteredClip.
    topology : str
        The overlay.
    latency, bandwidth : int
        One way between any two peers in ms, and of every access link in Mbit/s; 0 leaves it to ``network``.
    loss : int
        Packets that are lost, in percent.
    partition : int
        Seconds for which the peers are split in halves, see :func:`~simdfl.lab.partition.partitioned`.
    exercise : int
        The lesson whose exercise this run is for; its question and solution are told at the end.
    turns : sequence of Turn
        Peers that change during the run.
    """

    view: Literal["run", "shares", "contracts", "network", "aggregation"] = "run"
    peers: int = Field(default=8, ge=4, le=16)
    steps: int = Field(default=16, ge=1, le=40)
    seed: int = Field(default=1, ge=0, le=999_999)
    liars: int = Field(default=1, ge=0, le=7)
    send: Literal["loud", "labels", "hidden", "dice", "lazy", "shifted", "backdoor"] = "loud"
    times: int = Field(default=1000, ge=1, le=1000)
    defence: Literal["none", "clip", "check", "all", "undo", "gossip"] = "none"
    validators: int = Field(default=1, ge=1, le=4)
    deposit: int = Field(default=32, ge=1, le=1000)
    network: Literal["world", "campus", "satellite"] = "world"
    draw: Literal["shared", "paid", "skip"] = "shared"
    mistakes: int = Field(default=0, ge=0, le=50)
    radius: int = Field(default=3, ge=1, le=100)
    topology: Literal["complete", "ring", "star", "exponential"] = "complete"
    latency: int = Field(default=0, ge=0, le=5000)
    bandwidth: int = Field(default=0, ge=0, le=10_000)
    loss: int = Field(default=0, ge=0, le=30)
    partition: int = Field(default=0, ge=0, le=300)
    exercise: int = Field(default=0, ge=0, le=7)
    turns: tuple[Turn, ...] = Field(default=(), max_length=4, strict=False)

    @model_validator(mode="after")
    def _check(self) -> Self:
        if 2 * self.validators >= self.peers:
            raise mistake(f"{self.validators} are too many for {self.peers} peers; use fewer", ("validators",))
        if self.liars > self.most_liars:
            raise mistake(
                f"{self.liars} of {self.peers} peers could steer all others; use at most {self.most_liars}",
                ("liars",),
            )
        for turn in self.turns:
            if turn.peer >= self.peers or turn.step >= self.steps:
                raise mistake(
                    f"there are peers 0 to {self.peers - 1} and steps 0 to {self.steps - 1}, "
                    f"got peer {turn.peer} and step {turn.step}",
                    ("turns",),
                )
        if first_repeated([turn.peer for turn in self.turns]) is not None:
            raise mistake("a peer changes once at most", ("turns",))
        return self

    @property
    def most_liars(self) -> int:
        """How many liars there can be without half of those who contribute."""
        return (self.peers - self.validators - 1) // 2

    @property
    def start_step(self) -> int:
        """When the liars begin: a backdoor waits for two thirds of the run, until the model has learned."""
        return 2 * self.steps // 3 if self.send == "backdoor" else 0

    def scenario(self) -> Scenario:
        """Return what to run, but for the partition: its time is known only from a run."""
        attack = self._attack()
        liars = {**attack, "count": self.liars, "start_step": self.start_step}
        return Scenario.model_validate(
            {
                "name": "lab",
                "seed": self.seed,
                "peers": {"count": self.peers},
                "adversaries": [liars] if self.liars else [],
                "turns": [self._turn(turn, attack) for turn in self.turns],
                "topology": {"name": self.topology},
                "network": self._network(),
                "beacon": {"scheme": DRAWS[self.draw], "group": "ideal"},
                "contracts": {"deposit_wei": self.deposit * ETHER},
                "learning": {"evaluate_every": 1, "optimiser": {"learning_rate": 0.2}},
                "protocol": {
                    "name": PROTOCOLS[self.defence],
                    "steps": self.steps,
                    "verification": "sampled",  # a lesson adds one defence at a time
                    "validators": self.validators if self.defence == "check" else 0,
                    "clip_radius": float(self.radius),
                    "canary_permille": 10 * self.mistakes if self.defence == "check" else 0,
                    **self._checks(),
                },
            }
        )

    def _checks(self) -> dict[str, Any]:
        """Return the keys for checkers: as many as there can be liars, so that each lie has an honest one."""
        checks = {"checks": self.most_liars}
        defences: dict[str, dict[str, Any]] = {"all": checks, "undo": {**checks, "rollback_steps": "auto"}}
        return defences.get(self.defence, {})

    def _network(self) -> dict[str, Any]:
        given = {
            "latency_ms": self.latency,
            "uplink_mbps": self.bandwidth,
            "downlink_mbps": self.bandwidth,
            "loss": self.loss / 100,
        }
        return NETWORKS[self.network] | {key: value for key, value in given.items() if value}

    def _attack(self) -> dict[str, Any]:
        loud = {"name": "sign_flip", "params": {"scale": self.times}}
        # Where secrets are shared, liars who know better never withhold one, and a class would see no recovery.
        tries = {"stubborn": True} if self.draw == "shared" else {}
        with_dice = [{"name": "sign_flip", "scale": self.times}, {"name": "bias_beacon", **tries}]
        mark = {"target": MARK.target, "side": MARK.side, "value": MARK.value, "share": MARK.share}
        attacks: dict[str, dict[str, Any]] = {
            "loud": loud,
            "labels": {"name": "label_flip"},
            "hidden": {"name": "alie", "params": {"z": ALIE_Z}},
            "shifted": {"name": "alie", "params": {"z": STRONG_ALIE_Z}},
            "dice": {"name": "combine", "params": {"attacks": with_dice}},
            "lazy": {"name": "lazy_validator"},
            "backdoor": {"name": "neurotoxin", "params": mark | STRIKE},
        }
        return attacks[self.send]

    def _turn(self, turn: Turn, attack: dict[str, Any]) -> dict[str, Any]:
        becomes = {
            "lies": attack,
            "crashes": {"name": "crash"},
            "leaves": {"name": "leave"},
            "keeps": {"name": "withhold_reveal"},
        }[turn.becomes]
        return {
            "peer": turn.peer,
            "step": turn.step,
            "becomes": becomes["name"],
            "params": becomes.get("params", {}),
        }


class Question(Closed):
    """What a page sends: its own name, drawn when it was opened, and what it wants to see."""

    page: str = Field(pattern="^[a-z0-9]{8,32}$")
    settings: Settings


def read_question(body: bytes | str) -> Question:
    """Return what a page sent, from its JSON.

    Raises
    ------
    UserError
        For the first thing that is unknown or out of bounds.

    >>> read_question('{"page": "a1b2c3d4", "settings": {"liars": 2}}').settings.liars
    2
    >>> read_question('{"page": "a1b2c3d4", "settings": {"liers": 2}}')
    Traceback (most recent call last):
    simdfl.errors.UserError: liers: there is no such field (did you mean 'liars'?)
    """
    try:
        return Question.model_validate_json(body)
    except ValidationError as error:
        raise UserError(explain(error)) from None


def explain(error: ValidationError) -> str:
    """Return one sentence about the first thing that is wrong."""
    first = error.errors(include_url=False, include_input=False)[0]
    pieces = first["loc"][1:] if first["loc"][:1] == ("settings",) else first["loc"]
    path = [str(piece)[:40] for piece in pieces]
    if first["type"] == "extra_forbidden":
        known = [*Settings.model_fields, *Turn.model_fields]
        return f"{'.'.join(path)}: there is no such field{nearest(str(first['loc'][-1])[:40], known)}"
    if first["type"] == MISTAKE:
        path += first["ctx"]["paths"][0]
    message = str(first["msg"])
    return f"{'.'.join(path) or 'question'}: {message[0].lower()}{message[1:]}"
