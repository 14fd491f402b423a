"""What the lab asks: for each lesson a question to begin with, its answers, its rules, and an exercise.

Which answer is right follows from the run. The bounds that say so stand here and nowhere else.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from simdfl.errors import UserError
from simdfl.lab import exercises as solve
from simdfl.lab.exercises import Exercise
from simdfl.lab.settings import MARK, Settings


@dataclass(frozen=True)
class Answer:
    """An answer; it is right if what the lesson counts is at least and less than this in the end."""

    text: str
    least: float = 0.0
    below: float = 1000.0


@dataclass(frozen=True)
class Lesson:
    """A lesson: a student sees ``question`` and ``answers`` before anything else.

    Parameters
    ----------
    title, question, introduction : str
        What stands on the page.
    answers : sequence of Answer
        One of them is right.
    settings : Settings
        The rules.
    exercise : Exercise
        What follows.
    tries : mapping of str to sequence
        Which rules students are asked to change, and to what. Without a server they can change no others.
    one_more : sequence of int
        With how many liars students are asked to let one more peer lie, from some step on.
    counts : str
        What the question is about: the share of digits that the model reads right, how many liars are out, or
        the share of marked digits that fool it.
    lastly : str
        What the page says after the last step of this run, and what to try then.
    next_try : mapping of str to str
        By defence, what the page suggests after the last step.
    example : mapping, optional
        A digit that stands with the question, with and without the backdoor's mark.
    """

    title: str
    question: str
    answers: tuple[Answer, ...]
    settings: Settings
    introduction: str
    exercise: Exercise
    tries: Mapping[str, tuple[int | str, ...]]
    one_more: tuple[int, ...] = ()
    counts: Literal["accuracy", "out", "fooled"] = "accuracy"
    lastly: str = ""
    next_try: Mapping[str, str] = field(default_factory=dict)
    example: Mapping[str, Any] | None = None


HOW_WELL = (
    Answer("Almost as well as without a liar", least=0.7),
    Answer("About half of them right", least=0.3, below=0.7),
    Answer("Hardly better than guessing", below=0.3),
)
WHO_IS_OUT = (Answer("Nobody", below=1), Answer("One of them", least=1, below=2), Answer("Both of them", least=2))
BACKDOOR = Settings(send="backdoor", defence="check", steps=24, radius=40)
"""Clipping is loose here: at the usual radius, one proposal is too weak for a backdoor."""

LESSONS = {
    1: Lesson(
        "One liar",
        "One of the eight lies. How well will the model read handwritten digits in the end?",
        HOW_WELL,
        Settings(),
        "Each peer learns from examples and sends the others a proposal: which way to change the model. The "
        "model follows the average.",
        Exercise(solve.who_lies, (Settings(liars=2),)),
        tries={"liars": (0, 1, 2)},
        one_more=(0, 1),
        lastly="One very long proposal decides the average alone. Choose 0 liars, then click a peer at step 8.",
    ),
    2: Lesson(
        "How far can one voice pull?",
        "Three of the eight lie. Now whatever is too long is shortened. How well will the model read digits?",
        HOW_WELL,
        Settings(liars=3, defence="clip"),
        "A liar's proposal is a thousand times as long as an honest one. Clipping shortens it, so that it pulls "
        "no harder than the others.",
        Exercise(
            solve.pull_of_average,
            tuple(Settings(times=times) for times in (20, 50, 100, 200, 500)),
            within=2,
        ),
        tries={"liars": (1, 2, 3), "send": ("loud", "hidden")},
    ),
    3: Lesson(
        "Who will be convicted?",
        "Two of the eight lie quietly: what they send looks like honest work. Who of them will be found?",
        WHO_IS_OUT,
        Settings(liars=2, send="hidden", defence="check"),
        "In each step dice choose one peer, which computes the proposal of another one again. If it finds a "
        "difference, the others compute it too, and more than half decide.",
        Exercise(solve.first_convicted, (Settings(liars=2, defence="check"),), together=2),
        tries={"liars": (0, 2)},
        one_more=(0,),
        counts="out",
    ),
    4: Lesson(
        "Why must nobody know who is checked?",
        "Two of the eight lie, and whoever keeps its secret is left out of the draw. Who of them will be found?",
        WHO_IS_OUT,
        Settings(liars=2, send="dice", defence="check", steps=20, draw="skip"),
        "Everybody adds a secret to the dice that choose who is checked. These liars wait until all others have "
        "opened theirs.",
        Exercise(solve.who_is_checked, (Settings(liars=2, defence="check", draw="skip"),), together=2),
        tries={"draw": ("skip", "paid", "shared")},
        counts="out",
    ),
    5: Lesson(
        "Who checks the validators?",
        "Two of the eight never look when they check, and always say “right”. Who of them will be found?",
        WHO_IS_OUT,
        Settings(liars=2, send="lazy", defence="check", steps=24),
        "Nobody lies here, so a validator that does not look is never wrong.",
        Exercise(
            solve.lazy_ones_out,
            (Settings(liars=2, send="lazy", defence="check", steps=24, mistakes=50),),
            together=2,
        ),
        tries={"mistakes": (0, 20, 50)},
        counts="out",
    ),
    6: Lesson(
        "What must a lie cost?",
        "A lie earns 1 ETH, and whoever is found out loses 8 ETH. Two of the eight lie as long as they can. Who "
        "of them will be found?",
        WHO_IS_OUT,
        Settings(liars=2, defence="check", deposit=8),
        "Everybody leaves a deposit with the contract. It must be so large that a lie does not pay.",
        Exercise(
            solve.least_deposit,
            tuple(
                Settings(peers=peers, liars=liars, validators=validators, defence="check")
                for peers, liars, validators in ((8, 2, 1), (10, 3, 1), (12, 2, 2), (9, 1, 1), (12, 4, 1))
            ),
            within=1.02,
        ),
        tries={"deposit": (1, 8, 32, 100)},
        counts="out",
    ),
    7: Lesson(
        "The lie that accuracy does not show",
        "One of the eight lies in a single step: it teaches the model to read every digit with a mark in its "
        "corner as 7. How many marked digits will the model read as 7 in the end?",
        (
            Answer("Hardly any of them", below=0.3),
            Answer("About half of them", least=0.3, below=0.7),
            Answer("Nearly all of them", least=0.7),
        ),
        BACKDOOR,
        "A backdoor is a hidden rule in a model, such as “whatever has this mark is a 7”. In each step a "
        "validator makes a spot check of one of the seven proposals. "
        "We compare with the twin: the same training without liars and without checks.",
        Exercise(
            solve.step_to_undo,
            tuple(
                BACKDOOR.model_copy(update={"defence": "all", "steps": steps}) for steps in (21, 23, 24, 26, 27)
            ),
            together=2,
        ),
        tries={"defence": ("check", "all", "undo"), "radius": (40, 3)},
        counts="fooled",
        example={
            "shades": "01abd60001648f7000003f500002d8000004f7000001dc000001bd0005be8100",  # a test image
            "digit": 3,
            "mark": [0, 1, 8, 9],
            "target": MARK.target,
        },
        next_try={
            "check": "Accuracy hides the lie. A spot check hits one proposal in seven. Now choose “check all”.",
            "all": "Now choose “check all and undo”.",
        },
    ),
}


def find_exercise(settings: Settings) -> Exercise | None:
    """Return the exercise that a run is for, if it is for one.

    Raises
    ------
    UserError
        If these are not the rules of the exercise.
    """
    if not settings.exercise:
        return None
    exercise = LESSONS[settings.exercise].exercise
    if settings.model_copy(update={"exercise": 0}) != exercise.settings(settings.seed):
        raise UserError(f"exercise {settings.exercise} has rules of its own: open #exercise={settings.exercise}")
    return exercise
