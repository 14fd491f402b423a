"""The check of a user's adversary."""

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from adversaries import make_adversary
from simdfl.errors import UserError
from simdfl.peers.behaviour import Behaviour, Byzantine, Turn
from simdfl.rng import Rng
from simdfl.testing.tools import as_plain, read_only, shortened
from simdfl.testing.turns import make_coalition, make_turn

MEMBERS, N_PEERS, HONEST = (1, 2, 5), 9, (0, 3, 4, 6, 7, 8)
START_STEP, STOP_STEP, PERIOD, STEPS = 3, 9, 2, 11
OF_CONTRIBUTORS = ("gradient", "vector_for", "other_gradient", "report", "sends_report", "complains")
OF_CASES = ("votes", "opens_parts")
OF_STEPS = ("relays", "includes", "front_runs")

Judge = Callable[[Any], str | None]


@dataclass(frozen=True)
class _Question:
    """What a behaviour is asked, and a judge: None for an answer of the right kind, else what it should be."""

    name: str
    turn: Turn
    arguments: tuple[Any, ...]
    judge: Judge

    def ask(self, behaviour: Behaviour) -> Any:
        about = () if self.name in OF_CASES else (self.turn.step if self.name in OF_STEPS else self.turn,)
        given = (*about, *self.arguments)
        return getattr(behaviour, self.name)(*given)


def check_adversary(adversary: str | type[Byzantine], **params: Any) -> None:
    """Check that an adversary keeps the contract of :class:`~simdfl.peers.behaviour.Byzantine`.

    It is built with `params`, and a coalition of three among nine peers runs eleven steps, attacking in
    steps 3, 5 and 7. In all other steps every decision that does not concern the coalition must be honest;
    in all steps it must be of the right type, shape and range, and leave its inputs alone; a second coalition
    with the same seed must decide the same.

    Parameters
    ----------
    adversary : str or subclass of Byzantine
        The class, a registered name, or ``"module:Name"``.
    **params
        Its parameters.

    Raises
    ------
    AssertionError
        With the first broken promise.
    """
    name = adversary if isinstance(adversary, str) else adversary.__name__
    first, second = _live(name, adversary, params), _live(name, adversary, params)
    for (question, answer), (_, again) in zip(first, second):
        if answer != again:
            raise AssertionError(
                f"{_where(name, question)} was decided differently by a second coalition with the same seed; "
                "draw from coalition.rng.stream(...) only"
            )


def _live(name: str, adversary: str | type[Byzantine], params: dict[str, Any]) -> list[tuple[_Question, Any]]:
    """Ask a fresh coalition everything in every step; return the questions with the plain answers."""
    peers, honest = _build(name, adversary, params), Behaviour()
    asked = []
    for step in range(STEPS):
        turn = make_turn(step, n_peers=N_PEERS, validators=[step % N_PEERS])
        for question in _questions(turn):
            answer = _answer(name, question, peers[question.turn.peer])
            if not _is_attack_step(step) and answer != as_plain(question.ask(honest)):
                raise AssertionError(
                    f"{_where(name, question)} was not decided honestly, although the step is {_reason(step)}; "
                    "ask self.is_attacking(turn.step) first"
                )
            asked.append((question, answer))
    return asked


def _build(name: str, adversary: str | type[Byzantine], params: dict[str, Any]) -> dict[int, Byzantine]:
    base: dict[str, Any] = {
        "coalition": make_coalition(MEMBERS, N_PEERS),
        "start_step": START_STEP,
        "stop_step": STOP_STEP,
        "period": PERIOD,
    }
    try:
        return {peer: make_adversary(adversary, params, name, **base) for peer in MEMBERS}
    except (UserError, TypeError) as error:
        raise AssertionError(f"{name} cannot be built with {params}: {error}") from error


def _answer(name: str, question: _Question, behaviour: Byzantine) -> Any:
    """Ask once and judge the answer; return it in plain form."""
    before = as_plain(question.arguments)
    try:
        answer = question.ask(behaviour)
    except Exception as error:
        hint = "; it must copy an array before it changes it" if "read-only" in str(error) else ""
        raise AssertionError(f"{_where(name, question)} raised {type(error).__name__}: {error}{hint}") from error
    if as_plain(question.arguments) != before:
        raise AssertionError(f"{_where(name, question)} changed its inputs; copy them first")
    can_be_infinite = question.name == "gradient" and not behaviour.sends_finite
    wanted = question.judge(np.nan_to_num(answer) if can_be_infinite else answer)
    if wanted is not None:
        raise AssertionError(f"{_where(name, question)} must be {wanted}, got {shortened(answer)}")
    return as_plain(answer)


def _questions(turn: Turn) -> Iterator[_Question]:
    """Yield what the accomplices are asked in a step, in the order of the protocol."""
    turns = {peer: replace(turn, peer=peer) for peer in MEMBERS}
    for name, arguments, judge in _script(turn):
        for peer in MEMBERS:
            if name not in OF_CONTRIBUTORS or peer in turn.contributors:
                yield _Question(name, turns[peer], arguments, judge)


def _script(turn: Turn) -> Iterator[tuple[str, tuple[Any, ...], Judge]]:
    """Yield the decisions of a step with inputs that concern honest peers only."""
    gradient = read_only(turn.own_gradient())
    value = read_only(gradient[: -(-len(gradient) // N_PEERS)].copy())
    numbers = Rng(turn.step).stream("reports").integers(-(1 << 40), 1 << 40, (N_PEERS, 3))
    projections, norms = read_only(numbers[:, :2].copy()), read_only(np.abs(numbers[:, 2]))
    suspect, accuser = HONEST[0], HONEST[1]
    case = {"case": 1, "kind": 1, "step": turn.step, "suspect": suspect, "accuser": accuser}

    yield "has_crashed", (), _boolean
    yield "slowness", (), _number
    yield "delay_s", (), _delay
    yield from (("acts_late", (act,), _boolean) for act in ("commit", "report", "reveal"))
    yield "sends_commitment", (), _boolean
    yield "junk_bytes", (), _number
    yield "gradient", (), _like(gradient)
    yield from (("vector_for", (receiver, gradient), _like(gradient)) for receiver in HONEST)
    yield "other_gradient", (), _optional(_like(gradient))
    yield from (("sends_part", (receiver,), _boolean) for receiver in HONEST)
    for name in ("eliminates", "names_missing"):
        yield from ((name, (missing,), _peers_of(turn)) for missing in ([], [HONEST[2]]))
    yield "aggregate", (value,), _like(value)
    yield from (("aggregate_for", (receiver, value), _like(value)) for receiver in HONEST)
    yield from (("sends_aggregate", (receiver,), _boolean) for receiver in HONEST)
    yield "holds_back", (), _boolean
    yield "reveals", (), _boolean
    yield "report", (projections, norms, _excess), _report_like(projections, norms)
    yield "sends_report", (), _boolean
    yield from (("accuses", (misreporting,), _peers_of(turn)) for misreporting in ([], [HONEST[1]]))
    # Byzantine is silent on its own distance in every step: only a complaint without cause is a lie.
    yield "complains", ([],), _peers_of(turn)
    if _is_attack_step(turn.step):
        yield "complains", ([HONEST[3], HONEST[4]],), _peers_of(turn)
    yield from (("attests", (HONEST[0], is_right), _optional(_boolean)) for is_right in (True, False))
    yield from (("votes", (case, guilty), _optional(_peers_of(turn))) for guilty in ([], [suspect], [accuser]))
    yield "opens_parts", (case,), _boolean
    yield from ((name, (HONEST[0],), _boolean) for name in ("shows", "claims_unshown"))
    yield "relays", (HONEST[0], HONEST[1]), _boolean
    yield from (("includes", (HONEST[0], call), _boolean) for call in ("commit", "recover"))
    yield from (("front_runs", (call,), _boolean) for call in ("commit", "recover"))


def _excess(part: int) -> np.ndarray:
    return np.array([1000 * part + 1, -7], dtype=np.int64)


def _is_attack_step(step: int) -> bool:
    return START_STEP <= step < STOP_STEP and (step - START_STEP) % PERIOD == 0


def _reason(step: int) -> str:
    if step < START_STEP:
        return f"before start_step={START_STEP}"
    if step >= STOP_STEP:
        return f"not before stop_step={STOP_STEP}"
    return f"off the period={PERIOD} from start_step={START_STEP}"


# ---- judges: what an answer should be, or None if it is


def _boolean(answer: Any) -> str | None:
    return None if isinstance(answer, (bool, np.bool_)) else "True or False"


def _number(answer: Any) -> str | None:
    is_number = isinstance(answer, (int, float)) and not isinstance(answer, bool)
    return None if is_number and 0 <= answer < math.inf else "a finite number of at least 0"


def _delay(answer: Any) -> str | None:
    is_longest = isinstance(answer, float) and answer == math.inf
    return None if is_longest or _number(answer) is None else "a number of at least 0"


def _like(model: np.ndarray) -> Judge:
    def judge(answer: Any) -> str | None:
        fits = isinstance(answer, np.ndarray) and (answer.shape, answer.dtype) == (model.shape, model.dtype)
        if not fits:
            return f"an array of shape {model.shape} and type {model.dtype}"
        return None if np.isfinite(answer).all() else "finite"

    return judge


def _optional(judge: Judge) -> Judge:
    def judge_optional(answer: Any) -> str | None:
        wanted = None if answer is None else judge(answer)
        return wanted and f"None or {wanted}"

    return judge_optional


def _peers_of(turn: Turn) -> Judge:
    def judge(answer: Any) -> str | None:
        is_list = isinstance(answer, Sequence) and all(isinstance(peer, int) for peer in answer)
        fits = is_list and set(answer) <= set(turn.roster) and len(set(answer)) == len(answer)
        return None if fits else f"a list of distinct peers of the roster {list(turn.roster)}"

    return judge


def _report_like(projections: np.ndarray, norms: np.ndarray) -> Judge:
    def judge(answer: Any) -> str | None:
        fits = isinstance(answer, tuple) and len(answer) == 2
        fits = fits and not any(_like(model)(given) for model, given in zip((projections, norms), answer))
        return None if fits else f"a pair of int64 arrays of shapes {projections.shape} and {norms.shape}"

    return judge


def _where(name: str, question: _Question) -> str:
    return f"{name}: {question.name} of peer {question.turn.peer} in step {question.turn.step}"
