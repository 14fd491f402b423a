# pragma version ~=0.4.3
"""
Rewards for contribution: all peers are paid what a majority of them computes, at once or not at all. Twin of
contracts_model/rewards.py. Up to 64 members.
"""

import bits

interface Registry:
    def member(account: address) -> uint256: view
    def banned_peers() -> uint256: view
    def address_of(peer: uint256) -> address: view

interface Ledger:
    def electorate(step: uint256) -> uint256: view

interface Treasury:
    def pay_reward(account: address, amount: uint256) -> bool: nonpayable
    def keep(amount: int256): nonpayable
    def refund(units: uint256): nonpayable

event ContributionAgreed:
    round: uint256
    digest: bytes32

event Contributed:
    peer: uint256
    round: uint256
    amount: uint256

event ContributionPaid:
    round: uint256

struct Terms:
    n_peers: uint256
    rounds: uint256
    every: uint256
    budget: uint256

PAY_GAS: constant(uint256) = 40_000
PAYMENT_GAS: constant(uint256) = 10_000

TERMS: immutable(Terms)
TREASURY: immutable(address)
REGISTRY: immutable(address)
LEDGER: immutable(address)

posted: HashMap[uint256, uint256]
votes: HashMap[uint256, HashMap[bytes32, uint256]]
agreed: public(HashMap[uint256, bytes32])
paid: HashMap[uint256, uint256]


@deploy
def __init__(terms: Terms, treasury: address, registry: address, ledger: address):
    """Nothing is agreed."""
    TERMS = terms
    TREASURY = treasury
    REGISTRY = registry
    LEDGER = ledger


@internal
@view
def _electorate(round: uint256) -> uint256:
    """Who decides on a round: who had a seat in its last step and is not banned."""
    assert round < TERMS.rounds, "no such round"
    there: uint256 = staticcall Ledger(LEDGER).electorate((round + 1) * TERMS.every - 1)
    return there & ~staticcall Registry(REGISTRY).banned_peers()


@external
def post(round: uint256, digest: bytes32):
    """Post the digest of the amounts that one computed for a round, once."""
    own: uint256 = 1 << staticcall Registry(REGISTRY).member(msg.sender)
    electorate: uint256 = self._electorate(round)
    assert electorate & own != 0, "the sender had no seat in this round"
    assert self.posted[round] & own == 0, "already posted"
    self.posted[round] |= own
    votes: uint256 = self.votes[round][digest] | own
    self.votes[round][digest] = votes
    if self.agreed[round] == empty(bytes32):
        if 2 * bits.count(votes & electorate) > bits.count(electorate):
            self.agreed[round] = digest
            extcall Treasury(TREASURY).keep(convert(TERMS.budget, int256))
            log ContributionAgreed(round=round, digest=digest)


@external
def pay(round: uint256, amounts: DynArray[uint256, 64]):
    """Pay everybody the agreed amounts of a round, once; who was banned since gets nothing."""
    caller: uint256 = staticcall Registry(REGISTRY).member(msg.sender)
    assert self.agreed[round] != empty(bytes32), "nothing is agreed"
    assert self.paid[round] == 0, "already paid"
    assert len(amounts) == TERMS.n_peers, "one amount a member"
    assert self._digest(round, amounts) == self.agreed[round], "not the agreed amounts"
    total: uint256 = 0
    for amount: uint256 in amounts:
        total += amount
    assert total <= TERMS.budget, "above the budget"
    self.paid[round] = 1
    extcall Treasury(TREASURY).keep(-convert(TERMS.budget, int256))
    banned: uint256 = staticcall Registry(REGISTRY).banned_peers()
    payments: uint256 = 0
    for peer: uint256 in range(len(amounts), bound=64):
        if amounts[peer] != 0 and banned & (1 << peer) == 0:
            account: address = staticcall Registry(REGISTRY).address_of(peer)
            extcall Treasury(TREASURY).pay_reward(account, amounts[peer])
            log Contributed(peer=peer, round=round, amount=amounts[peer])
            payments += 1
    log ContributionPaid(round=round)
    extcall Treasury(TREASURY).refund(PAY_GAS + payments * PAYMENT_GAS, skip_contract_check=True)


@internal
@view
def _digest(round: uint256, amounts: DynArray[uint256, 64]) -> bytes32:
    """What peers post: the round and all amounts, a word each."""
    listed: Bytes[2112] = abi_encode(amounts)
    return sha256(concat(convert(round, bytes32), slice(listed, 64, 32 * len(amounts))))
