# pragma version ~=0.4.3
"""
Beacon that verifies every sharing before it counts. Twin of contracts_model/proving_beacon.py; all but the dealing is
the code of beacon.vy.
"""

import beacon

initializes: beacon

exports: (
    beacon.open_epoch,
    beacon.deal,
    beacon.is_dealing,
    beacon.confirm,
    beacon.dispute,
    beacon.begin_epoch,
    beacon.lock,
    beacon.reveal,
    beacon.closed,
    beacon.end_reveal,
    beacon.recover,
    beacon.end_recovery,
    beacon.finish,
    beacon.output,
)

event Proven:
    output: uint256
    dealer: uint256

proven: HashMap[uint256, HashMap[uint256, uint256]]


@deploy
def __init__(terms: beacon.Terms, treasury: address, registry: address, ledger: address, verifier: address):
    """Nothing is dealt until the ledger opens an epoch."""
    beacon.__init__(terms, treasury, registry, ledger, verifier)


@external
def checked_at_s() -> uint256:
    """When all dealings of the next epoch have been proven."""
    assert msg.sender == beacon.LEDGER
    epoch: uint256 = beacon.dealing - 1
    if block.timestamp >= beacon.since_s + beacon.TERMS.deal_s:
        beacon._end_dealing(epoch, beacon.dealt[epoch], staticcall beacon.Registry(beacon.REGISTRY).liars())
    return beacon.since_s + beacon.TERMS.deal_s


@external
def prove(output: uint256, transcript: Bytes[16384], commitment: Bytes[48], path: DynArray[bytes32, 32]):
    """Prove one's next dealing of an epoch, in their order, before its output is locked."""
    dealer: uint256 = staticcall beacon.Registry(beacon.REGISTRY).may_deal(msg.sender)
    assert output >= beacon.next, "this output is locked already"
    epoch: uint256 = output // beacon.TERMS.epoch_outputs
    place: uint256 = self.proven[epoch][dealer]
    assert output % beacon.TERMS.epoch_outputs == place, "not the next dealing to prove"
    beacon._require_dealt(output, dealer, sha256(transcript), commitment, path)
    if not beacon._is_valid(output, dealer, transcript, commitment):
        extcall beacon.Registry(beacon.REGISTRY).ban(dealer, beacon.INVALID, 0, skip_contract_check=True)
        return
    self.proven[epoch][dealer] = place + 1
    log Proven(output=output, dealer=dealer)
    if place + 1 == min(beacon.TERMS.epoch_outputs, beacon.TERMS.last_step + 1 - epoch * beacon.TERMS.epoch_outputs):
        beacon.dealt[epoch] |= 1 << dealer
