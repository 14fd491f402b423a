"""What a student's answer in free text says: its numbers, their roles, and the words that matter.

An answer is read for certain only if all its words are known. Any other word could deny or weaken it.
"""

import re

WORDS = ("nobody", "backwards", "forwards")
"""What matters in an answer besides its numbers."""
STEPS = re.compile(
    r"\d+(?:st|nd|rd|th) (?:step|round)|(?:step|round)s\W*\d+(?:(?:\W|and)+\d+)*|(?:step|round)[ :=#]*\d+"
)
"""Numbers that an answer calls steps."""
PEERS = re.compile(r"peers\W*\d+(?:(?:\W|and)+\d+)*|peer[ :=#]*\d+")
"""Numbers that it calls peers."""
AT_THE_END = re.compile(r"after (?:the )?last step|closing step|(?<!in )the end")
"""Names of the check that follows the last step."""
KEPT = r"\b(?:not?|without|unless|otherwise|else)\b|n['’]t|keep|kept|withh|left out|leave|closed|silen|hid[de]"
"""Words for the case in which a secret is not opened."""
OF_CASES = """
    if you it open opens opened opening reveal revealed with me my your secret do don't otherwise else unless
    not no without keep keeps kept withhold withheld left closed silent hide hidden but
"""
"""The words with which :func:`_case` tells the two cases apart."""
NOBODY = re.compile(r"\b(?:no[ -]?(?:one|body)|none|neither|no (?:peer|liar)s?)\b(?: of (?:them|the \w+))?")
HARMLESS = """
    a about an and answer approximately are around as at be been beginning by checked convicted first from get
    gets go goes has i in is it its liar liars lie lied lies must number of on out peer peers roughly round
    rounds s since so st nd rd th step steps that the then they think to was were will would nobody x ×
"""
"""Words that change no answer's meaning, or that :func:`read_answer` reads in every exercise."""
TOKEN = re.compile(r"[^\W\d_]+(?:['’]t)?|[-–−](?=\d)|(?<=\d) (?:[-–]|to) (?=\d)|!=|[^\w\s,;:.#=&+()!'’\"“”→–—%-]")
"""A word, a minus, what joins the ends of a range, or a sign that is no punctuation."""
DENIED = re.compile(r"(?<!if )\bnot (?:peers? )?\d")


def _plain(answer: str, steps: int) -> str:
    """Return an answer with one spelling for each thing that has several."""
    text = NOBODY.sub("nobody", AT_THE_END.sub(f"step {steps}", answer.lower()))
    return re.sub(r"\b(back|for)ward\b", r"\1wards", text).replace("back to", "to")


def doubtful(answer: str, known: str) -> list[str]:
    """Return the words and signs of an answer that are neither harmless nor in the offered answers, `known`.

    >>> doubtful("Not peers 1 or 4?", ""), doubtful("I think no one", ""), doubtful("3 ETH", "2.5 ETH")
    (['not', 'or', '?'], [], [])
    """
    text, known = _plain(answer, 0), known.lower()
    harmless = {*HARMLESS.split(), *TOKEN.findall(known), *(OF_CASES.split() if _case(known) else ())}
    unknown = [token for token in TOKEN.findall(text) if token not in harmless]
    return list(dict.fromkeys([*(["not"] if DENIED.search(text) else []), *unknown]))


def read_answer(answer: str, steps: int, together: int, has_decimals: bool) -> tuple[list[list[float]], set[str]]:
    """Return an answer's numbers in sorted groups of `together`, and its :data:`WORDS`; the run has `steps`.

    >>> read_answer("At the end, peer 5", steps=12, together=2, has_decimals=False)
    ([[5.0, 12.0]], set())
    """
    text = _plain(answer, steps)
    if has_decimals:  # many write 9,56 for 9.56
        text = re.sub(r"(\d),(\d)", r"\1.\2", text)
    numbers = [float(number) for number in re.findall(r"\d+(?:\.\d+)?", text)]
    numbers = _in_pairs(text, numbers) if together == 2 else numbers
    groups = [numbers[at : at + together] for at in range(0, len(numbers), together)]
    return sorted(groups), {word for word in WORDS if word in text}


def _in_pairs(text: str, numbers: list[float]) -> list[float]:
    """Return the numbers of an answer in the order of the right one, as far as its words tell their roles.

    >>> _in_pairs("in step 11, peer 5", [11, 5]), _in_pairs("peer 2 if not, peer 5 if you open it", [2, 5])
    ([5.0, 11.0], [5, 2])
    """
    peers, steps = _numbers_in(STEPS.sub(" ", text)), _numbers_in(" ".join(STEPS.findall(text)))
    named = _numbers_in(" ".join(PEERS.findall(text)))
    if not steps and 2 * len(named) == len(numbers) and _case(text) is None:  # the other numbers are steps
        peers, steps = named, _numbers_in(PEERS.sub(" ", text))
    if steps:
        steps *= len(peers) if len(steps) == 1 else 1
        return [number for pair in zip(peers, steps) for number in pair] if len(peers) == len(steps) else numbers
    return numbers[::-1] if _begins_with_kept(text) else numbers


def _numbers_in(text: str) -> list[float]:
    return [float(number) for number in re.findall(r"\d+", text)]


def _begins_with_kept(text: str) -> bool:
    """Return whether the first of two numbers belongs to the case in which the secret is not opened.

    A case is named before its number ("open: 3") or after it ("3 if opened"); where only one is named, the other
    number has the other case.

    >>> [_begins_with_kept(text) for text in ("closed: 6 open: 3", "6, but 3 if opened", "3 if open, else 6")]
    [True, True, False]
    """
    pieces = re.split(r"\d+", text)
    if len(pieces) != 3:
        return False
    before, between, after = pieces
    clauses = re.split(r"[,;.]|\b(?:or|and|but|then)\b|(?=\b(?:else|otherwise)\b)", between, maxsplit=1)
    if len(clauses) == 1:  # nothing divides it: it belongs to the number that has no other words
        clauses = [between, ""] if _case(before) is None and _case(after) is not None else ["", between]
        clauses = (
            clauses[::-1] if _case(before) is None and _case(after) is None and ":" not in between else clauses
        )
    first, second = _case(f"{before} {clauses[0]}"), _case(f"{clauses[1]} {after}")
    return first == "kept" if first else second == "opened"


def _case(words: str) -> str | None:
    """Return whether words speak of a secret that is kept or opened, or of neither."""
    if re.search(r"(?:\bnot|n['’]t|unless)\b.*(?:keep|kept|withh)", words):
        return "opened"
    return "kept" if re.search(KEPT, words) else "opened" if re.search(r"open|reveal|\bwith\b", words) else None
