# pragma version ~=0.4.3
"""
Anchor on a base chain: stakes, and one anchor an epoch. Twin of contracts_model/anchor.py. Up to 64 members.
"""

import bits

interface Treasury:
    def take_stake(): payable
    def holds(amount: uint256) -> bool: view
    def pay_rest(owed: uint256) -> uint256: nonpayable
    def pay_reward(account: address, amount: uint256) -> bool: nonpayable

event Staked:
    peer: uint256

event Anchored:
    epoch: uint256
    root: bytes32
    roster: uint256
    bans: uint256

event Withdrawn:
    peer: uint256
    amount: uint256

struct Terms:
    run: bytes32
    owner: address
    n_peers: uint256
    latecomers: uint256
    deposit: uint256
    window_s: uint256

HALF_ORDER: constant(uint256) = 57896044618658097711785492504343953926418782139537452191302581570759080747168

TERMS: immutable(Terms)
TREASURY: immutable(address)

numbers: HashMap[address, uint256]
staked: uint256
banned: uint256
roster: uint256
epochs: public(uint256)
roots: public(HashMap[uint256, bytes32])
until_s: uint256
is_settled: uint256
payouts: HashMap[uint256, uint256]


@deploy
def __init__(terms: Terms, members: DynArray[address, 64], treasury: address):
    """Invite the members; a peer's number is its place in their list."""
    TERMS = terms
    TREASURY = treasury
    number: uint256 = 0
    for member: address in members:
        number += 1
        self.numbers[member] = number
    self.roster = ((1 << number) - 1) & ~terms.latecomers


@internal
@view
def _member(account: address) -> uint256:
    number: uint256 = self.numbers[account]
    assert number != 0, "the sender is not invited"
    return unsafe_sub(number, 1)


@external
@payable
def register():
    """Pay one's stake, once."""
    peer: uint256 = self._member(msg.sender)
    own: uint256 = 1 << peer
    assert self.staked & own == 0, "already registered"
    assert self.is_settled == 0, "the job is settled"
    extcall Treasury(TREASURY).take_stake(value=msg.value, skip_contract_check=True)
    self.staked |= own
    if self.until_s == 0:  # later stakes put nothing off: who takes its own back could stake again for ever
        self.until_s = block.timestamp + TERMS.window_s
    log Staked(peer=peer)


@external
def anchor(
    epoch: uint256,
    root: bytes32,
    roster: DynArray[uint256, 4],
    bans: DynArray[uint256, 4],
    amounts: DynArray[uint256, 64],
    signers: DynArray[uint256, 64],
    proofs: DynArray[Bytes[65], 64],
):
    """Anchor a later epoch, with the signatures of more than half of those whom the last anchor named."""
    caller: uint256 = self._member(msg.sender)
    assert self.is_settled == 0 and epoch >= self.epochs, "there is a later anchor"
    assert block.timestamp <= self.until_s, "too late: stakes are being paid back"
    assert root != empty(bytes32) and (len(amounts) == 0 or len(amounts) == TERMS.n_peers), "no such anchor"
    self._require_majority(epoch, self._body(root, roster, bans, amounts), signers, proofs)
    seated: uint256 = 0
    if len(roster) != 0:
        seated = roster[0]
    banned: uint256 = 0
    if len(bans) != 0:
        banned = bans[0]
    assert seated != 0 and (seated | banned) & ~self.staked == 0, "only who has a stake can be named"
    total: uint256 = 0
    for peer: uint256 in range(len(amounts), bound=64):
        if self.staked & (1 << peer) != 0:
            total += amounts[peer]
    assert staticcall Treasury(TREASURY).holds(total), "more than there is"
    self.roots[epoch] = root
    self.epochs = epoch + 1
    self.until_s = block.timestamp + TERMS.window_s
    self.roster = seated
    self.banned = banned
    if len(amounts) != 0:
        self.is_settled = 1
        for peer: uint256 in range(len(amounts), bound=64):
            self.payouts[peer] = amounts[peer]
        extcall Treasury(TREASURY).pay_rest(total)
    log Anchored(epoch=epoch, root=root, roster=seated, bans=banned)


@internal
@view
def _body(
    root: bytes32, roster: DynArray[uint256, 4], bans: DynArray[uint256, 4], amounts: DynArray[uint256, 64]
) -> bytes32:
    """What members sign: the block's hash and three lists, each behind its length."""
    first: Bytes[192] = abi_encode(roster)
    second: Bytes[192] = abi_encode(bans)
    third: Bytes[2112] = abi_encode(amounts)
    return sha256(
        concat(
            root,
            slice(first, 32, 32 + 32 * len(roster)),
            slice(second, 32, 32 + 32 * len(bans)),
            slice(third, 32, 32 + 32 * len(amounts)),
        )
    )


@internal
@view
def _require_majority(
    epoch: uint256, body: bytes32, signers: DynArray[uint256, 64], proofs: DynArray[Bytes[65], 64]
):
    seen: uint256 = 0
    is_known: bool = True
    is_distinct: bool = len(signers) == len(proofs)
    for signer: uint256 in signers:
        if signer >= TERMS.n_peers:
            is_known = False
        else:
            is_distinct = is_distinct and seen & (1 << signer) == 0
            seen |= 1 << signer
    assert is_distinct, "one signature a signer"
    assert is_known, "no such signer"
    assert seen & ~self.roster == 0 and 2 * len(signers) > bits.count(self.roster), "no majority"
    assert epoch < 2**64, "a number is too large"  # else old signatures would fit a far later epoch
    digest: bytes32 = sha256(concat(b"simdfl.message", TERMS.run, b"\x06", b"ANCHOR", bits.little(epoch), body))
    for at: uint256 in range(len(signers), bound=64):
        assert len(proofs[at]) == 65, "not signed by that member"
        s: uint256 = convert(slice(proofs[at], 32, 32), uint256)
        v: uint256 = convert(slice(proofs[at], 64, 1), uint256)
        assert v <= 1 and s <= HALF_ORDER, "not signed by that member"
        signer: address = ecrecover(digest, v + 27, convert(slice(proofs[at], 0, 32), uint256), s)
        assert signer != empty(address), "not signed by that member"
        assert self.numbers[signer] == signers[at] + 1, "not signed by that member"


@external
def withdraw():
    """Take what the last anchor gives one; if none comes any more, one's stake, unless one is banned."""
    caller: address = msg.sender
    peer: uint256 = self._member(caller)
    own: uint256 = 1 << peer
    assert self.staked & own != 0, "nothing to take"
    amount: uint256 = 0
    if self.is_settled != 0:
        amount = self.payouts[peer]
    else:
        assert block.timestamp > self.until_s, "the next anchor may still come"
        if self.banned & own == 0:
            amount = TERMS.deposit
        self._pay_owner()
    self.staked &= ~own
    assert amount != 0, "nothing to take"
    assert extcall Treasury(TREASURY).pay_reward(caller, amount), "the account takes no money"
    log Withdrawn(peer=peer, amount=amount)


@external
def close_books():
    """Take back as the job's owner what no peer can claim, if no anchor comes any more or nobody has staked."""
    assert msg.sender == TERMS.owner, "the sender is not the owner"
    assert self.is_settled != 0 or block.timestamp > self.until_s, "an anchor may still come"
    if self.until_s == 0:
        self.is_settled = 1
    self._pay_owner()


@internal
def _pay_owner():
    owed: uint256 = 0
    staked: uint256 = self.staked
    if self.is_settled != 0:
        for peer: uint256 in range(TERMS.n_peers, bound=64):
            if staked & (1 << peer) != 0:
                owed += self.payouts[peer]
    else:
        owed = bits.count(staked & ~self.banned) * TERMS.deposit
    extcall Treasury(TREASURY).pay_rest(owed)
