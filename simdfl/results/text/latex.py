"""Tables as LaTeX with the rules of ``booktabs``; every cell is text, never a command."""

import re
from collections.abc import Iterator, Sequence
from itertools import groupby

from simdfl.errors import UserError, on_one_line
from simdfl.results.sheet import Sheet

GREEK_NAMES = (
    "alpha beta gamma delta varepsilon zeta eta theta iota kappa lambda mu nu xi pi rho sigma tau upsilon varphi "
    "chi psi omega Gamma Delta Theta Lambda Xi Pi Sigma Phi Psi Omega"
)
GREEK = dict(zip("αβγδεζηθικλμνξπρστυφχψωΓΔΘΛΞΠΣΦΨΩ", GREEK_NAMES.split(), strict=True))
SYMBOLS = {"±": "pm", "×": "times", "≤": "leq", "≥": "geq", "≠": "neq", "≈": "approx", "∞": "infty"}
ESCAPES = str.maketrans(
    {
        **{sign: f"\\{sign}" for sign in "&%$#_{}"},
        **{sign: f"{{{sign}}}" for sign in "[]*"},  # behind \\ or a rule they would begin its argument
        "\\": r"\textbackslash{}",
        "~": r"\textasciitilde{}",
        "^": r"\textasciicircum{}",
        "<": r"\textless{}",
        ">": r"\textgreater{}",
        "|": r"\textbar{}",
        **{sign: f"$\\{command}$" for sign, command in (GREEK | SYMBOLS).items()},
        "−": "$-$",
        "–": "--",
        "…": r"\dots{}",
    }
)


def escape(text: str) -> str:
    r"""Return LaTeX that prints `text`.

    >>> print(escape(r"50 % of \input{a_b}"))
    50 \% of \textbackslash{}input\{a\_b\}
    >>> print(escape("α ≥ −1"))
    $\alpha$ $\geq$ $-$1
    """
    return on_one_line(text).translate(ESCAPES)


def latex_table(
    sheet: Sheet, caption: str | None = None, label: str | None = None, above: Sequence[tuple[str, ...]] = ()
) -> str:
    """Return a ``tabular``; with a caption or a label, in a ``table`` whose caption ends with the note.

    `above` has further lines of headings, from the top, in which equal neighbours are joined.

    Raises
    ------
    UserError
        If the label holds what LaTeX would interpret.
    """
    if label is not None and not re.fullmatch(r"[\w:.-]+", label, re.ASCII):
        raise UserError(f"to_latex, label: got {label!r}; use only letters, digits and : . _ -")
    head, *body = (" & ".join(map(escape, row)) + r" \\" for row in (sheet.headings, *sheet.rows))
    columns = "".join("r" if numeric else "l" for numeric in sheet.numeric)
    lines = [rf"\begin{{tabular}}{{{columns}}}", r"\toprule", *_spanning(above), head, r"\midrule"]
    lines += [*body, r"\bottomrule", r"\end{tabular}"]
    if caption is not None or label is not None:
        title = (caption or "").strip()
        stop = "." if title and sheet.note and title[-1] not in ".!?:" else ""
        words = escape(f"{title}{stop} {sheet.note}".strip())
        labels = [rf"\label{{{label}}}"] if label else []
        lines = [r"\begin{table}", r"\centering", rf"\caption{{{words}}}", *labels, *lines, r"\end{table}"]
    return "\n".join(lines) + "\n"


def _spanning(above: Sequence[tuple[str, ...]]) -> Iterator[str]:
    """Yield headings that span columns, with their rules; none reaches beyond the heading above it."""
    for depth in range(len(above)):
        cells = []
        rules = []
        first = 1
        for path, alike in groupby(zip(*above[: depth + 1])):
            width = len(list(alike))
            cells.append(rf"\multicolumn{{{width}}}{{c}}{{{escape(path[-1])}}}")
            if path[-1]:
                rules.append(rf"\cmidrule(lr){{{first}-{first + width - 1}}}")
            first += width
        yield " & ".join(cells) + r" \\"
        yield " ".join(rules)
