"""A replay as lines of JSON: what holds for the whole run, then step by step what has happened, then the end.

A page reads them, from its own file or while the run goes on. Blocks are most of it. So names of functions and
events stand in tables, which grow with the lines; hashes are cut, and numbers beyond 53 bits are texts.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from math import isnan
from typing import Any

from adversaries.families import FAMILIES
from contracts_model.court import Kind
from contracts_model.terms import Terms, Withheld
from simdfl.plugins.protocols import Traits, known_traits
from simdfl.results.replay.calls import Block, Call, Event
from simdfl.results.replay.chronicle import ANY, PHASE_OF_CALL, Chronicle
from simdfl.results.replay.own_chain import with_blocks
from simdfl.results.replay.scenes import Scene, scenes_of, scenes_without_chain
from simdfl.results.replay.story import SETUP, Removal, Step
from simdfl.results.replay.verdicts import CHARGES
from simdfl.results.replay.words import WITH_SUMS, WITHOUT_SHARES, short, words_of
from simdfl.simulation.recording.result import Row
from simdfl.units import format_wei

WEI_FIELDS = {"amount", "slashed"}
EXACT_BITS = 53
"""Numbers of a page's script are exact up to here."""
COMPLETED = "completed"
LYING = re.compile("poisoning|Backdoors|falsified|Composition")
"""Finds the families of attacks that send wrong gradients."""
HARM = ("attack_success", "invalid_gradients_kept")
"""Columns of the table of steps that the timeline draws beside the accuracy."""
DEEDS = {
    **{name: "cheats" for family, names in FAMILIES.items() for name in names if not LYING.search(family)},
    "withhold_reveal": "keeps its secret",
    "bias_beacon": "plays with the dice",
    "lazy_validator": "checks nothing",
}
"""What is said of an attacker that sends no wrong gradient. Any other one lies."""


@dataclass(frozen=True)
class About:
    """What is known of a run before its first step.

    ``peers`` are rows of the table of peers, of which the roles and turns are read; ``links`` are those of the
    overlay. ``terms`` are None for protocols without a chain. ``others`` are runs whose accuracy is drawn for
    comparison. ``latency_s`` is the mean one-way latency of the links, where it is known.
    """

    name: str
    protocol: str
    rule: str
    steps: int
    peers: Sequence[Row]
    links: Sequence[Sequence[int]]
    local_steps: int = 1
    local_epochs: int = 0
    terms: Terms | None = None
    is_anchored: bool = False
    others: Mapping[str, Mapping[int, float]] = field(default_factory=dict)
    latency_s: float | None = None
    one_way: Sequence[Sequence[int]] = ()
    """Sender and receiver of the links that have a direction."""
    stored_traits: Mapping[str, Any] | None = None
    """Of an own protocol."""
    others_harm: Mapping[str, Mapping[str, Mapping[int, float]]] = field(default_factory=dict)
    """By column of :data:`HARM`, what ``others`` is for the accuracy."""

    @classmethod
    def of(
        cls, name: str, protocol: str, setting: Row, peers: Sequence[Row], topology: Sequence[Row], **more: Any
    ) -> About:
        """Describe a run by the ``setting`` of its provenance, and by the rows of two of its tables."""
        return cls(
            name,
            protocol,
            setting["rule"],
            setting["steps"],
            peers,
            links=[[row["peer"], row["neighbour"]] for row in topology],
            local_steps=setting["local_steps"],
            local_epochs=setting.get("local_epochs", 0),
            latency_s=mean_latency_s(topology),
            one_way=one_way_links(topology),
            stored_traits=setting.get("traits"),
            **more,
        )

    @property
    def traits(self) -> Traits:
        """What is known of the protocol."""
        return known_traits(self.protocol, self.stored_traits)


def one_way_links(topology: Iterable[Row]) -> list[list[int]]:
    """Return sender and receiver of those links in the table ``topology`` that have a direction."""
    return [
        [row["peer"], row["neighbour"]] if row["direction"] == "to_neighbour" else [row["neighbour"], row["peer"]]
        for row in topology
        if row["direction"] in ("to_neighbour", "to_peer")
    ]


def mean_latency_s(links: Iterable[Row]) -> float | None:
    """Return the mean latency of rows of the table of topology; None if they have none."""
    known = [latency_s for row in links if (latency_s := _number(row.get("latency_s"), 9)) is not None]
    return round(sum(known) / len(known), 6) if known else None


class Lines:
    """Tells a run. Give it what has happened in any portions, and ask which steps are over.

    Parameters
    ----------
    about : About
        The run.
    first, last : int
        Steps to show; of earlier ones only what later ones need is told.
    """

    def __init__(self, about: About, first: int = SETUP, last: int | None = None) -> None:
        self.about = about
        self.chronicle = None if about.terms is None else Chronicle(about.terms)
        end = about.steps if about.terms is None else about.terms.last_step
        self._first, self._last = first, end if last is None else last
        self._steps: list[Step] = [] if self.chronicle is None else self.chronicle.steps
        self._told = self._stand = 0
        self._rows: dict[int, Row] = {}
        self._sent: dict[int, dict[int, tuple[float | None, float | None]]] = {}
        self._blocks: list[Block] = []
        self._names = Names()
        self.own_blocks: Mapping[int, Sequence[Block]] = {}
        """By step, the blocks of a protocol with contracts of its own."""
        self._cases: set[int] = set()

    # ---- what has happened

    def take_blocks(self, blocks: Iterable[Block]) -> None:
        """Take the next blocks of the chain that has the job's contracts."""
        assert self.chronicle is not None
        for block in blocks:
            self.chronicle.take(block)
            self._blocks.append(block)

    def take_gradients(self, rows: Iterable[Row]) -> None:
        """Take rows of the table of gradients; those of a step come before the step's own row."""
        for row in rows:
            figures = (_number(row["relative_length"], 3), _number(row["cosine"], 2))
            self._sent.setdefault(int(row["step"]), {})[int(row["peer"])] = figures

    def take_step(self, row: Row, removals: Iterable[Row] = ()) -> None:
        """Take a row of the table of steps; `removals` are the rows of that step, needed where no chain tells."""
        number = int(row["step"])
        if self.chronicle is None:
            gone = {removal.peer for step in self._steps for removal in step.removals}
            roster = [peer for peer in range(len(self.about.peers)) if peer not in gone]
            found: list[Removal] = []
            fines: list[Removal] = []
            for removal in removals:
                (fines if removal["kind"] == "fined" else found).append(_removal(number, removal))
            idle = [peer for peer in roster if self._is_idle(peer, number)]
            senders = sorted(self._sent.get(number, set(roster) - set(idle)))
            step = Step(number, roster=roster, contributors=senders, idle=idle, removals=found, fines=fines)
            self._steps.append(step)
        self._rows[number] = row

    def _is_idle(self, peer: int, step: int) -> bool:
        """Return whether a peer does nothing in a step of a protocol without a chain."""
        row, traits = self.about.peers[peer], self.about.traits
        if step not in self._sent:  # no gradients are recorded
            return row["became"] in ("crash", "leave") and row["turned_step"] <= step
        may_validate_or_lag = traits.is_checked or traits.has_own_models
        may_go_down = bool(re.search(", (crash|leave|churn)", row["role"]))
        return peer not in self._sent[step] and (may_go_down or not may_validate_or_lag)

    @property
    def newest_step(self) -> int:
        """The last step that has begun."""
        return self._steps[-1].number if self._steps else SETUP

    def count_calls(self, shown: range) -> int:
        """Return how many calls the chain has from the steps to show."""
        own = sum(len(block.calls) for step in shown for block in self.own_blocks.get(step, ()))
        return own + sum(
            window.calls for step in self._steps if step.number in shown for window in step.windows.values()
        )

    # ---- the lines

    def head(self) -> str:
        """Return the first line: who takes part and who lies, the overlay, the words."""
        about, terms = self.about, self.about.terms
        place = "" if terms is None else "channel" if about.is_anchored else "chain"
        lacks_shares = terms is not None and terms.withheld != Withheld.RECOVER
        phases = words_of(about.traits) | (WITHOUT_SHARES if lacks_shares else {})
        if terms is not None and terms.sum_s:
            phases |= WITH_SUMS
        run = {
            "name": about.name,
            "protocol": about.protocol,
            "pattern": about.traits.pattern,
            "sends": about.traits.sends,
            "place": "chain" if self.own_blocks else place,
            **({"has_store": True} if about.traits.has_store else {}),
            "steps": about.steps,
            "first": self._first if place else max(0, self._first),
            "last": self._last,
            "stake": format_wei(terms.deposit_wei) if terms is not None and terms.deposit_wei else "",
            "peers": [_peer(row) for row in about.peers],
            "links": [] if about.traits.only_store else about.links,
            "one_way": about.one_way,
            "latency_s": about.latency_s,
            "lacks_shares": lacks_shares,
            "others": list(about.others),
            "phases": {name: phase._asdict() for name, phase in phases.items()},
        }
        return _json({"run": run})

    def parts(self, is_over: bool = False) -> Iterator[str]:
        """Yield a line for each step that is over and not told yet."""
        while self._told < len(self._steps):
            step = self._steps[self._told]
            is_closed = is_over or self.chronicle is None or self._told + 1 < len(self._steps)
            if not is_closed or not (is_over or step.number == SETUP or step.number in self._rows):
                return
            self._told += 1
            self._measure(step)
            scenes = self._scenes(step)
            if step.number > self._last:
                continue
            is_shown = step.number >= self._first
            blocks = self._blocks_until(self._stand)
            part = {"steps": [self._step(step, scenes if is_shown else [])]}
            yield _json(part | (self._names.take(blocks) if is_shown else {}))

    def end(self, outcome: str = COMPLETED) -> Iterator[str]:
        """Yield what is left, and the last line: how the run ended."""
        outcome = outcome.removeprefix("aborted: ")
        if self.chronicle is None:
            self._steps.append(Step(self.about.steps, aborted="" if outcome == COMPLETED else outcome))
        yield from self.parts(is_over=True)
        yield _json({"end": {"outcome": outcome}})

    def _measure(self, step: Step) -> None:
        """Add what the tables say of a step."""
        step.sent, step.local_steps = self._sent.pop(step.number, {}), self.about.local_steps
        step.local_epochs = self.about.local_epochs
        row = self._rows.pop(step.number, None)
        if row is not None:
            step.accuracy, step.digest = _number(row["accuracy"], 4), str(row["state"])
            target = _number(row.get("rolled_back_to"), 0)
            step.rolled_back_to = None if target is None else int(target)
            step.finished_s = _number(row.get("first_finished_s"), 4)
            step.attack_success = _number(row.get("attack_success"), 4)
            kept = _number(row.get("invalid_gradients_kept"), 0)
            step.invalid_gradients_kept = None if kept is None else int(kept)

    def _scenes(self, step: Step) -> list[Scene]:
        about = self.about
        if about.terms is None:
            blocks = self.own_blocks.get(step.number, ())
            self._blocks += blocks
            scenes = with_blocks(scenes_without_chain(step, about.traits, about.rule), blocks, self._stand)
        else:
            scenes = scenes_of(step, about.terms, self._stand)
        self._stand = max(self._stand, *(scene.last for scene in scenes))
        return scenes

    def _blocks_until(self, last: int) -> list[Block]:
        """Return the blocks that are not told yet, up to this one."""
        found = [block for block in self._blocks if block.number <= last]
        self._blocks = self._blocks[len(found) :]
        return found

    def _step(self, step: Step, scenes: Iterable[Scene]) -> dict[str, Any]:
        """Return a step; what a page needs not show is left out."""
        told = {
            "number": step.number,
            "accuracy": step.accuracy,
            "finished_s": step.finished_s,
            "attack_success": step.attack_success,
            "invalid_gradients_kept": step.invalid_gradients_kept,
            "others": _values_at(step.number, self.about.others),
            **{f"others_{name}": _values_at(step.number, runs) for name, runs in self.about.others_harm.items()},
            "roster": step.roster,
            "idle": step.idle,
            "pairs": [[validator, target, step.found.get(validator)] for validator, target in step.pairs],
            "drawn": step.drawn,
            "contributors": step.contributors,
            "owners": step.owners,
            "is_summed": bool(step.header) or None,
            "rolled_back_to": step.rolled_back_to,
            "postponed_to": step.postponed_to,
            "dealers": step.dealers,
            "silent": step.withheld,
            "joined": step.joined,
            "helpers": sorted({helper for _, helper in step.recovered}),
            "cases": [[case.accuser, case.target, case.judges] for case in step.cases],
            "finders": step.finders,
            "sent": [[peer, *figures] for peer, figures in step.sent.items()],
            "removals": [removal_data(removal) for removal in step.removals],
            "history": self._history(step),
        }
        return {name: value for name, value in told.items() if value not in (None, [])} | {
            "scenes": [asdict(scene) for scene in scenes]
        }

    def _history(self, step: Step) -> list[list[Any]]:
        """Return who has checked and accused whom: (by whom, whom, of what); nothing stands for a clean check."""
        new = [case for case in step.cases if case.number not in self._cases]
        self._cases.update(case.number for case in new)
        checks = [[*pair, ""] for pair in step.pairs if step.found.get(pair[0])]
        return checks + [[case.accuser, case.target, CHARGES[Kind(case.kind)]] for case in new]


def _values_at(step: int, runs: Mapping[str, Mapping[int, float]]) -> list[float | None]:
    """Return each run's value in a step; nothing if none of them has one."""
    values = [by_step.get(step) for by_step in runs.values()]
    return values if any(value is not None for value in values) else []


def _peer(row: Row) -> dict[str, Any]:
    """Return what a peer is, and if it is Byzantine, from which step on and what it does."""
    role, step = row["role"], row["turned_step"]
    if not row["byzantine"]:
        return {"role": role, "lies": None}
    has_turned = step is not None and role.startswith("honest")
    attack = row["became"] if has_turned else role.partition(",")[0]
    return {"role": role, "lies": int(step) if has_turned else 0, "deed": DEEDS.get(attack, "lies")}


def removal_data(removal: Removal) -> dict[str, Any]:
    """Return a removal with its amounts as text."""
    return {
        "phase": "recover" if removal.in_recovery else "court",
        "peer": removal.peer,
        "reason": removal.reason,
        "reporter": removal.reporter,
        "lost": format_wei(removal.slashed_wei) if removal.slashed_wei else "",
        "reward": format_wei(removal.reward_wei) if removal.reward_wei else "",
    }


def _removal(step: int, row: Row) -> Removal:
    slashed_wei = int(row["slashed_wei"])
    is_ban, reporter = row["kind"] == "banned", int(row["reporter"])
    return Removal(
        step, int(row["peer"]), is_ban, str(row["reason"]), reporter, slashed_wei, 0, in_recovery=False
    )


def _number(value: Any, digits: int) -> float | None:
    """Return a figure of a table, in which NaN or None stands for nothing."""
    return None if value is None or isnan(value) else round(float(value), digits)


def _json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), allow_nan=False)


class Names:
    """Blocks as nested lists, and the names that occur in them as tables, to which each portion adds its own."""

    def __init__(self) -> None:
        self._functions: dict[str, int] = {}
        self._events: dict[tuple[str, ...], int] = {}
        self._reasons: dict[str, int] = {"": 0}

    def take(self, blocks: Iterable[Block]) -> dict[str, Any]:
        """Return blocks, and the names that did not occur before."""
        tables: tuple[dict[Any, int], ...] = (self._functions, self._events, self._reasons)
        known = [len(table) for table in tables]
        told = [[block.number, block.time_s, [self._call(call) for call in block.calls]] for block in blocks]
        functions, events, reasons = (list(table)[count:] for table, count in zip(tables, known))
        return {
            "functions": [[name, PHASE_OF_CALL.get(name, ANY)] for name in functions],
            "events": events,
            "reasons": reasons,
            "blocks": told,
        }

    def _call(self, call: Call) -> list[Any]:
        function = self._functions.setdefault(call.function, len(self._functions))
        reason = self._reasons.setdefault(call.reason, len(self._reasons))
        return [
            call.sender,
            function,
            call.gas,
            call.fee_gwei,
            reason,
            *(self._event(event) for event in call.events),
        ]

    def _event(self, event: Event) -> list[Any]:
        names = (event.name, *event.fields)
        number = self._events.setdefault(names, len(self._events))
        return [number, *(_shown(name, value) for name, value in event.fields.items())]


def _shown(name: str, value: Any) -> Any:
    """Return an event's value as a page shows it.

    >>> _shown("slashed", 32 * 10**18), _shown("root", "5664cd9ae03d"), _shown("peer", 4)
    ('32 ETH', '5664cd9a…', 4)
    """
    if (name in WEI_FIELDS or name.endswith("_wei")) and isinstance(value, int):
        return format_wei(value)
    if isinstance(value, float | dict):
        return str(value)
    if isinstance(value, list):
        return [_shown("", one) for one in value]
    if isinstance(value, int) and value >> EXACT_BITS:
        value = str(value)
    is_long = isinstance(value, str) and len(value) > len(short(value)) and " " not in value
    return f"{short(value)}…" if is_long else value
