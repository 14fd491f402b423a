"""Beacon: random outputs that nobody can foresee or bend (Pavlova et al. 2025; SCRAPE and ALBATROSS).

Secrets are *dealt* long before they are needed: each peer shares one for every output of an epoch among all who
have a seat, and posts one Merkle root over its dealings. The transcripts travel beside the chain. Dealings count
when more receivers have *confirmed* them than there can be liars: so an honest one has got them and found them
right, and gives them to any peer that lacks them. A wrong one is shown in a dispute (EthDKG's pattern: a hash on
chain, one proof of fraud). When an output is *locked*, all that it decides over is fixed, and only then are the
secrets *opened*. What a dealer withholds, others *recover* from their shares, so the output is the same.

Other beacons, which treat withheld secrets otherwise, are in :mod:`contracts_model.other_beacons`.
"""

from __future__ import annotations

from typing import Protocol

from contracts_model.abi import Bytes, Bytes32, Bytes32s, BytesList, Uint, Uints
from contracts_model.formats import WORD_BITS, WORD_BYTES, dealing_context, dealing_leaf, mask_bytes, read_words
from contracts_model.host import Host
from contracts_model.merkle import verify_path
from contracts_model.registry import Registry
from contracts_model.runtime import Context, Contract, external, linked, require
from contracts_model.storage import Machine, Mapping, PeerSet, PeerSets, Variable, in_more_than, members
from contracts_model.terms import Phase, Terms, Withheld

RECOVERY_GAS, SHARE_GAS = 100_000, 75_000
"""What a recovery costs its caller at least: a call, and each share in it."""

READING_GAS, COUNTING_GAS = 800, 180
"""What it costs to read what a receiver has confirmed, and to add it to one digit of all counts."""

MOST_CHANCES = 8
"""So often the time for dealing begins anew while too few dealings count."""


class _Ledger(Protocol):
    """What the beacon calls of the ledger."""

    def phase(self) -> Phase: ...
    def after_opening(self, ctx: Context, missing: int, left: int) -> None: ...
    def end_recovery(self, ctx: Context) -> None: ...


class Beacon(Contract):
    """Dealings by epoch, and the secrets of the output that is being opened."""

    dealing = Variable()  # the epoch that is being dealt, plus 1
    since_s = Variable()  # when its dealing began
    chances = Mapping()  # epoch -> how often it has begun anew
    receivers = PeerSets()  # epoch -> to whom secrets are dealt
    dealt = PeerSets()  # epoch -> whose dealings count
    roots = Mapping(keys=2, empty=b"")  # epoch, dealer -> root over its dealings
    confirmed = PeerSets(keys=2)  # epoch, receiver -> whose dealings it has found right

    next = Variable()  # the first output that is not locked yet
    awaited = PeerSet()  # dealers whose secrets are closed
    blamed = PeerSet()  # dealers who pay for not opening their secrets in time
    sum = Variable()  # of the opened secrets
    recovered = Variable()  # how many secrets were recovered
    secrets = Mapping(keys=2, empty=b"")  # position, half -> recovered secret
    outputs = Mapping(empty=b"")
    ledger: _Ledger

    def __init__(self, name: str, machine: Machine, terms: Terms, registry: Registry) -> None:
        super().__init__(name, machine, terms)
        self.registry = registry

    # ---- dealing, one epoch ahead

    @linked
    def open_epoch(self, ctx: Context, epoch: int) -> bool:
        """Let everybody deal for an epoch; return whether there is anything to deal."""
        receivers = self.registry.receivers()
        self.receivers[epoch].write(receivers)
        self.dealing = epoch + 1
        self.since_s = ctx.timestamp_s
        until = ctx.timestamp_s + self.terms.deal_s // 2
        self.log(ctx, "EpochOpened", epoch=epoch, receivers=mask_bytes(receivers), until=until)
        return True

    @external
    def deal(self, ctx: Context, epoch: Uint, root: Bytes32) -> None:
        """Post the Merkle root over one's dealings for `epoch`, once, before that epoch begins.

        Peers check what is posted in the first half of the dealing time. A later root waits for the next chance.
        """
        dealer = self.registry.may_deal(ctx)
        require(self.dealing == epoch + 1, "this epoch is not being dealt")
        require(self.next <= epoch * self.terms.epoch_outputs, "this epoch has begun")
        require(not self.roots[epoch, dealer] and root != bytes(32), "already dealt, or an empty root")
        self.roots[epoch, dealer] = root
        self.log(ctx, "Dealt", epoch=epoch, dealer=dealer, root=root)

    @linked
    def is_dealing(self, peer: int) -> bool:
        """Return whether a peer has posted a root for an epoch that has not begun."""
        epoch = self.dealing - 1
        return epoch >= 0 and self.next <= epoch * self.terms.epoch_outputs and bool(self.roots[epoch, peer])

    @external
    def confirm(self, ctx: Context, epoch: Uint, dealers: Uints) -> None:
        """Say whose dealings one has got and found right. One call names them all, and the last one counts."""
        receiver = self.registry.member(ctx)
        require(self.dealing == epoch + 1, "this epoch is not being dealt")
        right = self._read_peers(dealers)
        self.confirmed[epoch, receiver].write(right)
        self.log(ctx, "Confirmed", epoch=epoch, receiver=receiver, dealers=mask_bytes(right))

    def _read_peers(self, words: Uints) -> int:
        """Return a set of peers as a bit mask, without needless words: all peers are sent what is logged."""
        return read_words(words[: (self.terms.n_peers + WORD_BITS - 1) // WORD_BITS])

    def _count_dealers(self, ctx: Context, epoch: int, liars: int) -> int:
        """Return whose dealings count: more than `liars` receivers with a seat have found them right.

        All others get theirs only later, and nobody counts them yet among those who may be liars.
        """
        receivers = self.receivers[epoch].mask() & self.registry.seated_peers()
        ctx.meter.charge(receivers.bit_count() * (READING_GAS + liars.bit_length() * COUNTING_GAS))
        found_right = (self.confirmed[epoch, receiver].mask() for receiver in members(receivers))
        return in_more_than(liars, found_right)

    @external
    def dispute(
        self, ctx: Context, output: Uint, dealer: Uint, transcript: Bytes, commitment: Bytes, path: Bytes32s
    ) -> None:
        """Prove that a posted dealing is invalid: its dealer is banned. Reverts if it is valid.

        Nobody pays for a second proof: many of them would fill the blocks.
        """
        reporter = self.registry.member(ctx)
        require(output + 1 >= self.next, "this output is complete")
        require(not self.registry.banned_peers() >> dealer & 1, "its dealer is banned")
        self._require_dealt(ctx, output, dealer, ctx.sha256(transcript), commitment, path)
        require(not self._is_valid(ctx, output, dealer, transcript, commitment), "the dealing is valid")
        self.registry.ban(ctx, dealer, "invalid dealing", reporter)

    def _is_valid(self, ctx: Context, output: int, dealer: int, transcript: bytes, commitment: bytes) -> bool:
        keys, threshold = self._receivers_of(output)
        context, coordinate = self.place_of(output, dealer)
        ctx.consult(ctx.host.dealing_gas(len(keys), threshold))
        return ctx.host.verify_dealing(context, keys, threshold, transcript, commitment, coordinate)

    def _receivers_of(self, output: int) -> tuple[list[bytes], int]:
        """Return the keys to which an output's secrets were dealt, and how many shares recover one."""
        keys = self.registry.keys_of(self.receivers[output // self.terms.epoch_outputs].mask())
        return keys, self.terms.threshold(len(keys))

    def place_of(self, output: int, dealer: int) -> tuple[bytes, int]:
        """Return the context of the dealing that serves an output, and which of its secrets does."""
        coordinate = 0
        if self.terms.can_pack:  # else it costs less not to read how many receivers there are
            receivers = self.receivers[output // self.terms.epoch_outputs].mask().bit_count()
            coordinate = self.terms.coordinate(output, receivers)
        return dealing_context(self.terms.run, output - coordinate, dealer), coordinate

    def _require_dealt(
        self, ctx: Context, output: int, dealer: int, digest: bytes, commitment: bytes, path: Bytes32s
    ) -> None:
        """Revert unless this is what the dealer posted for an output."""
        require(output <= self.terms.steps and dealer < self.terms.n_peers, "no such dealing")
        require(ctx.open_path(*self._in_root(output, dealer, digest, commitment), path), "not in the posted root")

    def _in_root(
        self, output: int, dealer: int, digest: bytes, commitment: bytes
    ) -> tuple[bytes, bytes, int, int]:
        """Return the posted root, the leaf of a dealing, its position, and how many leaves there are."""
        epoch, position = divmod(output, self.terms.epoch_outputs)
        leaf = dealing_leaf(dealing_context(self.terms.run, output, dealer), digest, commitment)
        return self.roots[epoch, dealer], leaf, position, len(self.terms.outputs_of(epoch))

    def has_dealt(
        self, host: Host, output: int, dealer: int, secret: int, digest: bytes, commitment: bytes, path: Bytes32s
    ) -> bool:
        """Return whether a dealer could open this secret for an output (a view)."""
        is_posted = len(digest) == WORD_BYTES and verify_path(
            *self._in_root(output, dealer, digest, commitment), path
        )
        return is_posted and host.check_opening(self.place_of(output, dealer)[0], commitment, secret)

    # ---- locking and opening

    @linked
    def checked_at_s(self, ctx: Context) -> int:
        """Fix whose dealings count, if their time is over; return when the next epoch can begin.

        Who is missing gets a second chance: liars may have held up its messages. There are more chances while
        more are missing than the job withstands liars, or liars may have made half of those that count. Somebody
        may have filled all blocks then: to choose the dealers, it must pay again.
        """
        epoch, now_s, deal_s = self.dealing - 1, ctx.timestamp_s, self.terms.deal_s
        if now_s >= self.since_s + deal_s:
            liars = self.registry.liars()
            dealers = self._count_dealers(ctx, epoch, liars)
            self.dealt[epoch].write(dealers)
            missing = self.registry.seated_peers() & ~dealers
            are_too_few = dealers.bit_count() <= 2 * liars or missing.bit_count() > self.terms.byzantine
            chances = self.chances[epoch]
            is_missing = not chances and (missing or self._lacks_newcomer(epoch, dealers))
            if (are_too_few or is_missing) and chances < MOST_CHANCES:
                self.chances[epoch] = chances + 1
                self.since_s = now_s
                self.log(ctx, "DealingReopened", epoch=epoch, until=now_s + deal_s // 2)
        return int(self.since_s) + deal_s

    def _lacks_newcomer(self, epoch: int, dealers: int) -> bool:
        """Return whether a posted root does not count yet. A newcomer that has posted none may be gone."""
        others = self.receivers[epoch].mask() & ~dealers & ~self.registry.banned_peers()
        return any(self.roots[epoch, peer] for peer in members(others))

    @linked
    def begin_epoch(self, ctx: Context, output: int) -> None:
        """Let the epoch begin whose first output is about to be locked."""
        self.registry.begin_epoch(ctx, self.dealt[output // self.terms.epoch_outputs].mask(), output)

    @linked
    def lock(self, ctx: Context, output: int, acted: int, at_work: int, liars: int) -> int:
        """Fix whose secrets make an output: those who acted in this step. Return them as a bit mask.

        If no more than b of these have dealt, all who are at work open theirs. If these are still too few,
        resting peers open theirs too.
        """
        dealt = self.dealt[output // self.terms.epoch_outputs].mask()
        dealers = dealt & acted if (dealt & acted).bit_count() > liars else dealt & at_work
        if dealers.bit_count() <= liars:
            dealers |= dealt & self.registry.seated_peers()
        self.next = output + 1
        self.sum = 0
        self.recovered = 0
        self.awaited.write(dealers)
        return dealers

    @external
    def reveal(
        self,
        ctx: Context,
        output: Uint,
        secret: Uint,
        missing: Uints,
        transcript_digest: Bytes32,
        commitment: Bytes,
        path: Bytes32s,
    ) -> None:
        """Open one's secret of an output, and name the contributors whose gradients one did not get.

        A peer that comes too late can still open it while others recover it: output and price are the same.
        """
        dealer = self._require_awaited(ctx, output)
        self._require_dealt(ctx, output, dealer, transcript_digest, commitment, path)
        context, _ = self.place_of(output, dealer)
        self._open(ctx, output, dealer, secret, missing, context, commitment)

    def _require_awaited(self, ctx: Context, output: int) -> int:
        """Return the caller if this output waits for it."""
        dealer = self.registry.number(ctx)
        phase, can_recover = self.ledger.phase(), self.terms.withheld == Withheld.RECOVER
        require(phase == Phase.REVEAL or (phase == Phase.RECOVER and can_recover), "no secrets are opened now")
        require(output + 1 == self.next, "not the output being opened")
        require(dealer in self.awaited, "not awaited")
        return dealer

    def _open(
        self,
        ctx: Context,
        output: int,
        dealer: int,
        secret: int,
        missing: Uints,
        context: bytes,
        commitment: bytes,
    ) -> None:
        ctx.consult(ctx.host.opening_gas())
        require(ctx.host.check_opening(context, commitment, secret), "the secret does not open the commitment")
        self.awaited.discard(dealer)
        self.sum = ctx.host.add_secrets(self.sum, secret)
        lacks = self._read_peers(missing)
        self.log(ctx, "Revealed", output=output, dealer=dealer, secret=secret, missing=mask_bytes(lacks))
        if self.ledger.phase() == Phase.REVEAL:
            self.ledger.after_opening(ctx, lacks, self.awaited.mask().bit_count())
        else:
            self._end_withholding(ctx, dealer, 0)

    def _end_withholding(self, ctx: Context, dealer: int, gas: int) -> None:
        """Let a dealer pay whose secret is open at last, and go on if it was the last one."""
        if dealer in self.blamed:
            self.registry.withheld(ctx, dealer)
        self.registry.treasury.refund(ctx, gas)
        if not self.awaited.mask():
            self.ledger.end_recovery(ctx)

    @linked
    def closed(self) -> int:
        """Return how many secrets of the present output are not open."""
        return self.awaited.mask().bit_count()

    # ---- what is not opened

    @linked
    def end_reveal(self, ctx: Context, liars: int) -> Phase:
        """End the time for opening; return the phase that follows: COMMIT if the output is complete.

        More than `liars` who did not open cannot all be liars: then nobody pays for it.
        """
        withheld = self.awaited.mask()
        if not withheld:
            return Phase.COMMIT
        self.blamed.write(withheld if withheld.bit_count() <= liars else 0)
        self.log(ctx, "Withheld", output=self.next - 1, dealers=mask_bytes(withheld))
        return Phase.RECOVER

    @external
    def recover(
        self,
        ctx: Context,
        output: Uint,
        dealer: Uint,
        transcript: Bytes,
        commitment: Bytes,
        path: Bytes32s,
        receivers: Uints,
        shares: BytesList,
    ) -> None:
        """Open a withheld secret with t proven shares; `receivers` are their places 1..n among the epoch's keys.

        The output is what it would have been. The withholder pays for the work.
        """
        self.registry.member(ctx)
        require(self.ledger.phase() == Phase.RECOVER, "not in the recover phase")
        require(output + 1 == self.next, "not the output being opened")
        require(dealer in self.awaited, "not awaited")
        self._require_dealt(ctx, output, dealer, ctx.sha256(transcript), commitment, path)
        keys, threshold = self._receivers_of(output)
        places = set(receivers)
        are_right = len(shares) == len(receivers) == len(places) == threshold
        require(are_right and all(1 <= place <= len(keys) for place in places), "t distinct shares needed")
        context, coordinate = self.place_of(output, dealer)
        ctx.consult(ctx.host.recovery_gas(len(keys), threshold))
        numbered = list(zip(receivers, shares))
        secret = ctx.host.recover_secret(context, keys, threshold, transcript, numbered, coordinate)
        require(secret is not None, "a share is wrong")
        position = self.recovered
        self.secrets[position, 0], self.secrets[position, 1] = (secret or b"")[:32], (secret or b"")[32:]
        self.recovered = position + 1
        self.awaited.discard(dealer)
        self.log(ctx, "Recovered", output=output, dealer=dealer)
        self._end_withholding(ctx, dealer, RECOVERY_GAS + threshold * SHARE_GAS)

    @linked
    def end_recovery(self, ctx: Context) -> Phase:
        """End the time for recovering; return the phase that follows.

        A secret that is still closed ends the job, and costs as much as one that was recovered. Else a liar could
        end it for nothing when it sees that it will be checked.
        """
        withheld = self.awaited.mask()
        if not withheld:
            return Phase.COMMIT
        for dealer in members(withheld & self.blamed.mask()):
            self.registry.withheld(ctx, dealer)
        return Phase.ABORTED

    # ---- the output

    @linked
    def finish(self, ctx: Context) -> bytes:
        """Combine all secrets into the output and return it."""
        output = self.next - 1
        secrets = [self.secrets[place, 0] + self.secrets[place, 1] for place in range(self.recovered)]
        ctx.consult(ctx.host.output_gas(len(secrets)))
        value = ctx.host.beacon_output(self.terms.run, output, self.sum, secrets)
        self.outputs[output] = value
        self.log(ctx, "Output", output=output, value=value)
        return value

    @linked
    def output(self, number: int) -> bytes:
        """Return an output, or nothing if it is not open yet."""
        return bytes(self.outputs[number])
