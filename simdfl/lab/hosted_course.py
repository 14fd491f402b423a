"""The interface through which the lab serves and marks a course.

The course is built on the lab's settings and views, so the lab does not import it. It finds the course by name,
as the simulator finds a registered protocol.
"""

from pkgutil import resolve_name
from typing import Protocol

REGISTERED = "simdfl.course.in_lab:COURSE"


class Course(Protocol):
    """Units, numbered from 1, with pages to serve and an answer to hand in."""

    n_units: int

    def students_files(self, lab: str) -> dict[str, bytes]:
        """Return the pages and notebooks by name, with links that lead to the address `lab`."""

    def right_answer(self, unit: int, seed: int) -> str:
        """Return the line that a unit's solutions print for a seed."""

    def is_right(self, answer: str, right: str) -> bool:
        """Return whether a student's answer agrees with the right one."""


def hosted_course() -> Course:
    """Return the course that ships with simdfl."""
    return resolve_name(REGISTERED)
