"""Earnings in ERC-20 tokens, from the columns ``tokens_in`` and ``tokens_out`` of the table ``accounts``."""

import json
from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Any


def net_tokens(account: Mapping[str, Any]) -> dict[str, float]:
    """Return what a peer has received less what it has sent, by token.

    >>> net_tokens({"tokens_in": '{"gold": 3.3}', "tokens_out": '{"gold": 1.1}'})
    {'gold': 2.2}
    """
    received, sent = (
        json.loads(account.get(column) or "{}", parse_float=Decimal) for column in ("tokens_in", "tokens_out")
    )
    return {token: float(amount - sent[token]) for token, amount in received.items()}


def mean_net_tokens(accounts: Sequence[Mapping[str, Any]], byzantine: bool) -> dict[str, float]:
    """Return the mean of :func:`net_tokens` over the honest or the Byzantine peers."""
    nets = [net_tokens(row) for row in accounts if row["where"] == "chain" and row["byzantine"] == byzantine]
    return {token: sum(net[token] for net in nets) / len(nets) for token in (nets[0] if nets else ())}
