"""How much more the sender of a call offers when it has to wait; ``docs/chain.md`` has the rules in a table.

These are no rules of the chain. Honest peers follow them, and use only what everybody can see.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace

from contracts_model.registry import SECRET_SHARE
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.profiles import ChainProfile
from simdfl.chain.transaction import Receipt, Transaction, tip_paid_wei

COMMON_CALLS = ("prove", "vote")
"""Calls that all peers make many of, and that can wait. A liar can make only so many of them with success."""
OTHERS_SHARE = 1 / 3
"""Peers wait for each other's calls without offering more while all others take no more of a block than this."""
PATIENT_BLOCKS = 3
"""For this many blocks in all, a peer waits for the others' common calls without offering more."""
MOST_BLOCKS = 3
"""After one full block, a call makes up for this many at most. Else cheap ones would cost peers a fortune."""
ORDINARY_GAS = 100_000
"""What a call takes, as a rule, if it does not end a phase."""
DEAR_BLOCKS = 17
"""Spare blocks in each half of a deadline where it costs money or work to be late, or ends the job. With three
for the calls, such a deadline has forty blocks, and to pay for them all is too dear."""
USUAL_DEPTH = 4
"""For forks of up to this many blocks, these spare blocks are enough."""


def dear_blocks(chain: ChainProfile) -> int:
    """Return how many spare blocks make it too dear to pay for them all.

    Peers raise a tip only when a block counts. So it takes longer to get dear where forks are deeper than usual.
    """
    return DEAR_BLOCKS + 2 * max(0, chain.depth - USUAL_DEPTH)


def raise_bid(
    chain: Blockchain, transaction: Transaction, waiting: Collection[Transaction], spare_gas: int = 0
) -> Transaction:
    """Return a call that waits for a higher fee, unsigned, or as it is if that is as much as its sender pays.

    For all its calls that are `waiting`, it tips no more together than one can lose by being late. After a
    block that had room for them it offers no more: else liars would earn tips by leaving calls out. After the
    next full block it makes up for that: else every block of a liar would make it cheaper to fill the others.
    So it does for the blocks that do not count yet. If one of these has the call, it pays the old tip there.

    Each call has `spare_gas` in case it ends a phase, but only one of them does. If that counted for all,
    liars could make a peer offer next to nothing, by giving it many cases to vote on.
    """
    if transaction.max_fee_wei > chain.execution.most_fee_wei(transaction):
        return _lower_cap(chain, transaction, waiting)
    most_gas = max(call.gas_limit for call in waiting)
    if transaction.max_fee_wei >= chain.base_fee_wei and _offers_enough(chain, most_gas, transaction):
        return transaction
    free_wei = chain.job.wallets.of(transaction.call.sender) - sum(call.call.value_wei for call in waiting)
    terms = chain.job.terms
    risks_all = terms.bans_silence and any(call.call.function == "reveal" for call in waiting)
    worth_wei = min(free_wei, terms.deposit_wei // (1 if risks_all else SECRET_SHARE) or free_wei)
    gas = spare_gas + sum(max(ORDINARY_GAS, call.gas_limit - spare_gas) for call in waiting)
    blocks = min(MOST_BLOCKS, chain.blocks_waited(transaction))
    return transaction.paying_more(chain.base_fee_wei, worth_wei // gas, free_wei // gas, blocks)


def _lower_cap(chain: Blockchain, transaction: Transaction, waiting: Collection[Transaction]) -> Transaction:
    """Return a call with a cap that its sender can pay, or as it is if it cannot even pay the tip.

    Else it would wait for ever, however cheap gas becomes, and with it the call that takes back the deposit.
    Real nodes drop such a call, and its sender makes a new one; here the new one replaces it.
    """
    needed_wei = sum(call.call.value_wei for call in waiting if call is not transaction)
    cap_wei, tip_wei = chain.execution.most_fee_wei(transaction, needed_wei), transaction.replacing_tip_wei
    if cap_wei < tip_wei:
        return transaction
    return replace(transaction, max_fee_wei=cap_wei, priority_fee_wei=tip_wei, signature=b"")


def _offers_enough(chain: Blockchain, gas: int, transaction: Transaction) -> bool:
    """Return whether the newest block that counts gives no reason to offer more for a call of so much gas.

    That is so if it had room, or gave it to cheaper calls. Else liars could hold calls up, and make them dear
    with blocks that cost them nothing.

    It is also so if it went mostly to the same call of other peers: it is no use to outbid each other. But liars
    can save up their own proofs or votes to fill many blocks. So a call waits for only a few such blocks in all.
    """
    if not chain.blocks:
        return True
    room, newest = chain.profile.gas_limit - gas, chain.blocks[-1]
    tip_wei, function = tip_paid_wei(transaction, newest.base_fee_wei), transaction.call.function
    ahead = [call for call in newest.receipts if tip_paid_wei(call, newest.base_fee_wei) >= tip_wei]
    taken = sum(call.gas_used for call in ahead) + newest.outside_gas_from(tip_wei)
    if taken <= room:
        return True
    if function not in COMMON_CALLS or taken - _gas_of(function, ahead) > OTHERS_SHARE * room:
        return False
    alike = (_gas_of(function, block.receipts) for block in chain.blocks_since(transaction))
    return sum(used > (1 - OTHERS_SHARE) * room for used in alike) <= PATIENT_BLOCKS


def _gas_of(function: str, calls: Iterable[Receipt]) -> int:
    """Return the gas that successful calls of a function have used."""
    return sum(call.gas_used for call in calls if call.function == function and not call.reason)
