"""The fee-bumping policy for pending transactions; ``docs/protocol/transport.md`` has it as a table.

This is client behaviour, not consensus: honest peers follow it, using only public information.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from contracts_model.registry import SECRET_SHARE
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.profiles import ChainProfile
from simdfl.chain.transaction import Receipt, Transaction, tip_paid_wei
from simdfl.parameters import DEAR_BLOCKS, MOST_BLOCKS, ORDINARY_GAS, OTHERS_SHARE, PATIENT_BLOCKS, USUAL_DEPTH

COMMON_CALLS = ("prove", "vote")
"""Functions that all peers call often, and that can wait. The contracts limit how often an attacker's calls
succeed.
"""


def dear_blocks(chain: ChainProfile) -> int:
    """Return the number of spare blocks that makes block stuffing too expensive.

    Peers bump fees only on final blocks, so deeper forks slow the escalation and need more spare blocks.
    """
    return DEAR_BLOCKS + 2 * max(0, chain.depth - USUAL_DEPTH)


def raise_bid(
    chain: Blockchain, transaction: Transaction, waiting: Collection[Transaction], spare_gas: int = 0
) -> Transaction:
    """Return a pending transaction with bumped fees, unsigned; or unchanged if no bump is due or affordable.

    The priority fees of all `waiting` transactions together are capped at the penalty for being late. There is no
    bump after a block that had room, so a Byzantine proposer earns nothing by censoring. The next full block
    triggers catch-up bumps for the blocks waited, so free censorship does not make stuffing the other blocks
    cheaper. Blocks that are not final yet count as waited; if one of them includes the transaction, the old fee
    applies.

    Every gas limit includes `spare_gas` for ending a phase, but only one transaction can do that, so it is
    counted once. Otherwise an attacker could dilute a peer's bids by giving it many disputes to vote on.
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
    """Return a transaction with an affordable fee cap, or unchanged if even its priority fee is unaffordable.

    An unaffordable transaction would stay pending however low the base fee falls, and block the later withdrawal
    of the stake. Real nodes drop it and the sender submits a new one; here the new one replaces it.
    """
    needed_wei = sum(call.call.value_wei for call in waiting if call is not transaction)
    cap_wei, tip_wei = chain.execution.most_fee_wei(transaction, needed_wei), transaction.replacing_tip_wei
    if cap_wei < tip_wei:
        return transaction
    return replace(transaction, max_fee_wei=cap_wei, priority_fee_wei=tip_wei, signature=b"")


def _offers_enough(chain: Blockchain, gas: int, transaction: Transaction) -> bool:
    """Return whether the newest final block gives no reason to bump a transaction that needs `gas`.

    That holds if the block had room, or gave it to lower bids. Otherwise Byzantine proposers could drive up fees
    for free by censoring.

    It also holds if the block was mostly filled by other peers' calls of the same function, as outbidding each
    other is useless. But the adversary can save up its own proofs or votes to fill many blocks, so this exemption
    lasts for :data:`PATIENT_BLOCKS` blocks in all.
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
