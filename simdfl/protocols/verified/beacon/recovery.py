"""Reconstruction of withheld beacon secrets from a threshold of decrypted PVSS shares.

The output stays the same, so withholding cannot bias the beacon.

Reconstructing one secret of a packed dealing exposes all of its secrets. So if more than b dealers are late, they
first get time to reveal on their own; otherwise the adversary would learn the next outputs early.

Only dealings that an honest peer has verified are accepted. One without a valid proof could be assembled from the
shares of other dealers, and decrypting it would leak their secrets.
"""

from collections.abc import Callable
from functools import partial

from contracts_model.formats import read_mask
from simdfl.chain.prices import ProofPrices
from simdfl.crypto.beacon import BeaconScheme
from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.network.message import HEADER_BYTES
from simdfl.network.tcp import SHORT_BYTES
from simdfl.protocols.verified.beacon.state import Beacon
from simdfl.protocols.verified.peer import Member


class Recovery:
    """One peer's part in reconstructing secrets.

    Parameters
    ----------
    beacon : Beacon
        Holds its key, and the dealings of others.
    """

    def __init__(self, peer: Member, beacon: Beacon) -> None:
        self._peer, self._beacon = peer, beacon
        self._prices = ProofPrices(peer.job.scheme)
        peer.inbox.admit("SHARE", self._is_share)
        peer.inbox.listen(
            "chain:Withheld",
            lambda output, source, event: peer.also(
                self._recover_all(output, read_mask(event.fields["dealers"]))
            ),
        )

    def _is_share(self, slot: int, receiver: int, message: Message) -> bool:
        """Return whether a decrypted share is provably `receiver`'s; `slot` encodes (output, dealer)."""
        output, dealer = divmod(slot, self._peer.job.terms.n_peers)
        setting, scheme = self._beacon.setting(output, dealer), self._peer.job.scheme
        if setting is None or not isinstance(scheme, BeaconScheme) or not isinstance(message.content, bytes):
            return False
        receivers = self._peer.history.receivers[output // self._peer.job.terms.epoch_outputs]
        if message.payload_bytes > len(message.content) or receiver not in receivers:
            return False
        return scheme.verify_share(*setting, receivers.index(receiver) + 1, message.content)

    def _recover_all(self, output: int, dealers: list[int]) -> Life:
        """Help to reconstruct the secrets that these dealers withhold.

        Each peer starts with a different dealer, so that a dealing with a single holder spreads quickly.
        """
        peer = self._peer
        if len(dealers) > peer.byzantine_bound:
            yield from peer.chain.sleep(peer.latest_s() - peer.env.now)
        for dealer in peer.shuffled(dealers, "recover", output):
            peer.also(self._recover(dealers.index(dealer), output, dealer))

    def _recover(self, number: int, output: int, dealer: int) -> Life:
        """Decrypt and send the own share of a secret; with a threshold of shares, submit the recovery."""
        peer, job, beacon = self._peer, self._peer.job, self._beacon
        is_kept = partial(peer.chain.storage.awaits_secret, output, dealer)
        epoch, position = divmod(output, job.terms.epoch_outputs)
        receivers = peer.history.receivers[epoch]
        if peer.index not in receivers or peer.index == dealer or not is_kept():
            return
        yield from beacon.get(epoch, dealer, peer.chain.when_s(peer.phase.deadline_s) + job.terms.pause_s)
        setting, dealt = beacon.setting(output, dealer), beacon.dealt_by(dealer, epoch)
        if setting is None or dealt is None:
            return
        assert isinstance(job.scheme, BeaconScheme)
        _, keys, threshold, transcript = setting
        slot, place = output * job.terms.n_peers + dealer, receivers.index(peer.index) + 1
        seed = peer.secrets.key("share", output, dealer)
        right = job.scheme.decrypt_share(*setting, place, beacon.secret_key, seed)
        share = peer.behaviour.opened_share(output, dealer, right)
        if share is not None and HEADER_BYTES + len(share) <= SHORT_BYTES:  # all would reject a larger one
            message = Message("SHARE", slot, peer.index, share, len(share), Traffic.BEACON)
            peer.transport.send_each(message, receivers)  # directly: Byzantine peers would not relay it
            if job.terms.pause_s:
                peer.also(self._repeat(message, receivers, is_kept))
        got = yield peer.inbox.collect("SHARE", slot, threshold)
        yield peer.spend("beacon", job.scheme.recover_exponentiations(threshold) * peer.device.group_exp_s)
        if is_kept():
            shares = {receivers.index(who) + 1: message.content for who, message in got.messages.items()}
            places = sorted(shares)[:threshold]
            call = (output, dealer, *dealt.proof(position), places, [shares[place] for place in places])
            own_gas = self._prices.recovery_gas_limit(len(keys), threshold, len(transcript))
            yield from peer.call_for_all(number, is_kept, peer.chain.gas_limit(more=own_gas), "recover", *call)

    def _repeat(self, share: Message, receivers: list[int], is_kept: Callable[[], bool]) -> Life:
        """Send a share again while its secret is missing: receivers that were offline have lost it."""
        peer = self._peer
        while True:
            yield peer.env.sleep(peer.job.terms.recover_s / 2.0)
            if peer.over.triggered or not is_kept():
                return
            if not peer.transport.is_offline:
                peer.transport.send_each(share, receivers)
