"""An audit's findings: what it reproduced (*derived*), what is a violation, and what it could not decide."""

from collections import Counter
from dataclasses import dataclass, field

from simdfl.auditing.codes import Code
from simdfl.errors import UserError

KEPT = 1000
"""Violations that are kept; more are counted, so that a hostile folder cannot fill the memory."""


class Unusable(UserError):
    """Something that the audit needs is missing, malformed or larger than allowed.

    Its message never quotes a published file, whose text is untrusted.
    """

    code = Code.UNUSABLE_FILE

    def __init__(self, *message: object, code: Code | None = None) -> None:
        super().__init__(*message)
        self.code = code or self.code


class Damaged(Unusable):
    """A file is corrupt: simdfl cannot have written it."""

    code = Code.DAMAGED_FILE


@dataclass(frozen=True)
class Violation:
    """Something that is not what the declared procedure gives; the step is None where it belongs to none."""

    what: str
    step: int | None = None
    code: Code = field(default=Code.OTHER, compare=False)


@dataclass
class Findings:
    """Counts of passed checks, the violations, and the reasons why something could not be reproduced."""

    derived: Counter[str] = field(default_factory=Counter)
    violations: list[Violation] = field(default_factory=list)
    not_derived: list[str] = field(default_factory=list)
    count: int = 0
    """Violations, with those that are not kept."""
    reason_codes: dict[str, Code] = field(default_factory=dict)
    """The code of each sentence in ``not_derived``."""

    @property
    def not_derived_codes(self) -> list[Code]:
        """The codes of ``not_derived``, in its order."""
        return [self.reason_codes.get(reason, Code.OTHER) for reason in self.not_derived]

    def require(
        self, what: str, holds: object, otherwise: str, step: int | None = None, *, code: Code = Code.OTHER
    ) -> bool:
        """Count `what` as derived if it holds; else `otherwise` is a violation. Return whether it holds."""
        if holds:
            self.derived[what] += 1
        else:
            self.count += 1
            if len(self.violations) < KEPT:
                self.violations.append(Violation(otherwise, step, code))
        return bool(holds)

    def leave_open(self, reason: str, *, code: Code = Code.OTHER) -> None:
        """Say once what could not be derived, and why."""
        if reason not in self.not_derived:
            self.not_derived.append(reason)
            self.reason_codes[reason] = code
