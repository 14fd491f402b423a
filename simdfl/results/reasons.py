"""The contracts' reasons for an abort or a removal, in the field's words.

Blocks hash these reasons, so their text can never change. Tables keep that text, and programs compare with it.
Only sentences and sheets for people show the translation.
"""

TRANSLATIONS = {
    # Aborts
    "the pot does not cover the promised rewards": "the reward pool does not cover the promised rewards",
    "the liars that may be left could be half of the contributors": (
        "too few peers are left to guarantee an honest majority of contributors"
    ),
    "only liars may be left to open secrets": "all remaining dealers of the beacon could be Byzantine",
    # Bans
    "did not look": "approved a canary",
    "invalid dealing": "invalid PVSS transcript",
    "kept its secret": "withheld its secret",
    # Ejections and suspensions by an adjourned dispute
    "it showed its judges nothing": "disclosed no evidence in a dispute",
    "many judges found it guilty": "found guilty by more voters than can be Byzantine",
    "too few judges came back": "too few voters returned to decide its dispute",
}
"""By hashed reason, the text to show. Reasons that are clear as they stand have no entry."""


def readable(text: str) -> str:
    """Translate a reason, alone or within a run's outcome; return any other text unchanged.

    >>> readable("aborted: only liars may be left to open secrets (step 3)")
    'aborted: all remaining dealers of the beacon could be Byzantine (step 3)'
    """
    reason = text.removeprefix("aborted: ").partition(" (step ")[0]
    return text.replace(reason, TRANSLATIONS.get(reason, reason), 1)
