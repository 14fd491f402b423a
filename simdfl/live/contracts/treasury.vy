# pragma version ~=0.4.3
"""
Treasury: deposits and the pot. Twin of contracts_model/treasury.py.
"""

event Funded:
    amount: uint256

event Refunded:
    account: address
    amount: uint256

struct Terms:
    owner: address
    deposit: uint256
    reporter_percent: uint256
    promised: uint256

struct Users:
    registry: address
    beacon: address
    ledger: address
    court: address
    rewards: address

TERMS: immutable(Terms)
USERS: immutable(Users)

deposits: public(HashMap[uint256, uint256])
pot: public(uint256)
paid: uint256
kept: public(uint256)


@deploy
def __init__(terms: Terms, users: Users):
    """The contracts that may book; one may be named more than once."""
    TERMS = terms
    USERS = users


@external
@payable
def fund():
    """Add the sent value to the pot; anybody may."""
    self.pot += msg.value
    log Funded(amount=msg.value)


@external
@view
def covers_promises() -> bool:
    """Whether the pot holds all that the job promises."""
    return self.pot >= TERMS.promised


@external
@payable
def take_deposit(peer: uint256):
    """Add the sent value to a peer's deposit, which must be whole then."""
    assert msg.sender == USERS.registry
    deposit: uint256 = self.deposits[peer] + msg.value
    assert deposit == TERMS.deposit, "the deposit must be exact"
    self.deposits[peer] = deposit


@external
@view
def has_whole_deposit(peer: uint256) -> bool:
    """Whether nothing is missing of a peer's deposit."""
    return self.deposits[peer] == TERMS.deposit


@external
def slash(peer: uint256, share: uint256, reporter: address) -> uint256:
    """Take one part in `share` of a peer's deposit: some percent go to a reporter, the rest into the pot."""
    assert msg.sender == USERS.registry
    deposit: uint256 = self.deposits[peer]
    lost: uint256 = deposit
    if share != 1:
        lost = min(deposit, TERMS.deposit // share)
    reward: uint256 = 0
    if reporter != empty(address):
        reward = lost * TERMS.reporter_percent // 100
    self.deposits[peer] = deposit - lost
    self.pot += lost - reward
    if reward != 0:
        self._pay(reporter, reward)
    return lost


@internal
def _pay(account: address, amount: uint256) -> bool:
    """Send money; what an account refuses goes into the pot. Else it could undo a verdict, or what others get."""
    is_taken: bool = raw_call(account, b"", value=amount, gas=0, revert_on_failure=False)
    if not is_taken:
        self.pot += amount
    return is_taken


@external
def refund(units: uint256):
    """Pay back so much gas at the base fee to who paid for it, as far as the pot holds more than was promised."""
    sender: address = msg.sender
    by_steps: bool = sender == USERS.ledger or sender == USERS.beacon
    assert by_steps or sender == USERS.court or sender == USERS.rewards
    amount: uint256 = units * block.basefee
    if amount != 0 and self.pot + self.paid >= amount + TERMS.promised:
        self.pot -= amount
        if self._pay(tx.origin, amount):
            log Refunded(account=tx.origin, amount=amount)


@external
def pay_reward(account: address, amount: uint256) -> bool:
    """Pay a reward out of the pot; reverts if it holds less. Return whether the account takes it."""
    assert msg.sender == USERS.rewards
    assert self.pot >= amount, "the pot is short"
    self.pot -= amount
    self.paid += amount
    return self._pay(account, amount)


@external
def keep(amount: int256):
    """Keep so much more from the owner; a negative amount sets it free again."""
    assert msg.sender == USERS.rewards
    self.kept = convert(convert(self.kept, int256) + amount, uint256)


@external
def pay_out(peer: uint256, account: address, due: uint256) -> uint256:
    """Return the deposit of a peer with its reward, of which it gets as much as the pot holds."""
    assert msg.sender == USERS.ledger
    reward: uint256 = min(due, self.pot)
    amount: uint256 = self.deposits[peer] + reward
    self.deposits[peer] = 0
    self.pot -= reward
    self.paid += reward
    if amount != 0:
        send(account, amount)
    return amount


@external
def pay_rest(owed: uint256) -> uint256:
    """Pay the owner what the pot holds above what is owed or kept; return how much that is."""
    assert msg.sender == USERS.ledger
    staying: uint256 = owed + self.kept
    if self.pot <= staying:
        return 0
    amount: uint256 = self.pot - staying
    self.pot = staying
    return amount if self._pay(TERMS.owner, amount) else 0


# ---- on a base chain, where the last anchor divides everything: stakes go into the pot


@external
@payable
def take_stake():
    """Add a stake to the pot."""
    assert msg.sender == USERS.rewards
    assert msg.value == TERMS.deposit, "the deposit must be exact"
    self.pot += msg.value


@external
@view
def holds(amount: uint256) -> bool:
    """Whether the pot holds so much."""
    return self.pot >= amount
