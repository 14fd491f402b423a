"""Codes for notices that were kept as bare sentences. No other module recognises a notice by its words."""

from __future__ import annotations

from collections.abc import Iterable

from simdfl.notices import Notice

_PHRASES = {
    "a run without adversaries shows whether the attack": ("exploded_under_attack", "adversaries"),
    "different models, as some have missed aggregates": ("models_differ", ""),
    "steps an aggregator had as few as": ("too_few_inputs", "protocol.rule"),
    "steps an aggregator had no usable update": ("no_inputs", "protocol.rule"),
    "Byzantine clients, more than a minority": ("outnumbered", "protocol.participation"),
    "of the honest peers did not arrive in time": ("late_updates", "contracts.reveal_s"),
    "honest models missed a neighbour's deadline": ("late_models", "contracts.reveal_s"),
    "updates were skipped for lack of gradients": ("skipped_updates", "contracts.absence"),
    "of the honest peers membership or stake": ("absence_penalised", "contracts.absence"),
    "of the stakes stayed frozen in disputes": ("frozen_stakes", ""),
    "of the honest peers missed registration": ("missed_registration", "contracts.register_s"),
    "steps a part of the weights got no gradient": ("frozen_partitions", "protocol.name"),
    "not validated against real TCP for a round trip": ("tcp_not_validated", "network.latency"),
}
"""Code and key by a phrase as releases before 0.5.0 wrote it, for notices that are filtered or vary by seed."""


def with_codes(sentences: Iterable[str], known: Iterable[Notice] = ()) -> list[Notice]:
    """Return notices as they are, and bare sentences as the `known` notice that they equal, or by their phrase.

    >>> [notice.code for notice in with_codes(["2 of 9 updates were skipped for lack of gradients.", "Mine."])]
    ['skipped_updates', 'other']
    """
    equal: dict[str, Notice] = {}
    for notice in known:
        without_cure = f"{notice.partition('; ')[0]}."  # as releases up to 0.6.0 wrote some
        equal |= {without_cure: notice, str(notice): notice}
    return [one if isinstance(one, Notice) else equal.get(one) or _by_phrase(one) for one in sentences]


def _by_phrase(sentence: str) -> Notice:
    return Notice(sentence, *next((label for phrase, label in _PHRASES.items() if phrase in sentence), ()))
