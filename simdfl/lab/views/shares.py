"""The view of secret sharing: one dealing of each beacon output, in miniature.

Dealer, receivers, who withheld and whose shares reconstructed the secret are read from the run's chain. The
dealing is then made again by the scheme of the run (LDEI), in a group of 11 or 23 elements and with a low
threshold. Its numbers follow from the run's beacon output.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import count
from typing import Any, NamedTuple

from simdfl.crypto.groups.base import Point
from simdfl.crypto.hashing import digest
from simdfl.crypto.keys import public_key
from simdfl.crypto.sharing import opening
from simdfl.crypto.sharing.base import Setting
from simdfl.crypto.sharing.ldei import Ldei
from simdfl.crypto.sharing.polynomial import evaluate, lagrange_at
from simdfl.lab.settings import Settings
from simdfl.lab.views.observed import about
from simdfl.lab.views.small_group import Squares23, smallest_group
from simdfl.lab.what_if import scenario_to_run
from simdfl.results.replay.calls import told_blocks
from simdfl.results.replay.chronicle import Chronicle
from simdfl.results.replay.story import Step
from simdfl.results.replay.words import short
from simdfl.simulation import build
from simdfl.units import format_wei

THRESHOLDS = (2, 3, 4)
"""Of the miniature, as far as they are at most half of the receivers: above, a dealing packs several secrets."""
CONTEXT = b"simdfl lab"
WORKED = 2
"""The x for which the view works the proof, until a student picks another."""


def show(settings: Settings) -> dict[str, Any]:
    """Return, for each beacon output of a run, what happened on chain and a dealing in miniature."""
    world = build(scenario_to_run(settings))
    run = world.run()
    assert run.terms is not None
    assert world.chain is not None
    chronicle = Chronicle(run.terms)
    for block in told_blocks(run.blocks, run.terms.members):
        chronicle.take(block)
    helpers = {}
    for receipt in (receipt for block in run.blocks for receipt in block.receipts):
        if receipt.function == "recover" and not receipt.reason:
            call = world.chain.job.decode_call(receipt.sender, receipt.contract, receipt.calldata)
            output, dealer, *_, places, _ = call.args
            helpers[output, dealer] = sorted(places)
    steps = []
    for step in chronicle.steps:
        if step.output:
            output = step.number + 1
            receivers = list(world.chain.history.receivers[output // run.terms.epoch_outputs])
            dealer = step.withheld[0] if step.withheld else step.dealers[output % len(step.dealers)]
            steps.append(_step(step, dealer, receivers, helpers.get((output, dealer), [])))
    return about(run, settings.steps) | {"steps": steps}


def _step(step: Step, dealer: int, receivers: list[int], places: list[int]) -> dict[str, Any]:
    """Return one output; `places` number the receivers whose shares reconstructed the dealer's secret."""
    group, seed = smallest_group(len(receivers)), digest("simdfl/lab/shares", bytes.fromhex(step.output))
    others = [place for place, peer in enumerate(receivers, 1) if peer != dealer]
    holders = list(dict.fromkeys([*places, *others]))
    thresholds = [t for t in THRESHOLDS if Ldei().packing(len(receivers), t) == 1] or [1]
    return {
        "number": step.number,
        "output": short(step.output),
        "dealer": dealer,
        "receivers": receivers,
        "dealers": step.dealers,
        "withheld": step.withheld,
        "threshold": step.threshold,
        "helpers": [receivers[place - 1] for place in places],
        "fine": format_wei(step.fined_wei) if step.fined_wei else "",
        "group": {"modulus": group.modulus, "order": group.order, "g": group.g, "h": group.h},
        "dealings": {t: miniature(group, len(receivers), t, holders, seed) for t in thresholds},
    }


@dataclass
class _Cheating(Ldei):
    """A dealer that publishes the share of the receiver at `place` too large by one."""

    place: int

    def publish(self, setting: Setting, polynomials: Sequence[Sequence[int]]) -> list[list[Point]]:
        """Return the commitment and the encrypted shares, one of them wrong."""
        [points] = super().publish(setting, polynomials)
        points[self.place] = setting.group.add(points[self.place], setting.keys[self.place - 1])
        return [points]


def miniature(group: Squares23, n: int, threshold: int, holders: Sequence[int], seed: bytes) -> dict[str, Any]:
    """Return all numbers of one dealing, of its forgery, and of the reconstruction of its secret.

    Lists have an entry for each x from 0 to n; that of 0 belongs to the commitment.

    Parameters
    ----------
    group : Squares23
        Where the numbers live.
    n, threshold : int
        Receivers, and how many of their shares reconstruct the secret.
    holders : sequence of int
        The x of receivers that help, in the order in which they are asked.
    seed : bytes
        All numbers follow from it.
    """
    keys = sorted(range(1, group.order), key=lambda key: digest("key", seed, bytes([key])))[:n]  # no two alike
    setting = Setting(group, CONTEXT, tuple(public_key(group, key) for key in keys), threshold)
    place = holders[seed[0] % len(holders)]
    helping = sorted(holders[:threshold])
    # Students hand in the secret, so it is that of the first dealing, whichever is shown.
    secret = next(_dealings(setting, place, seed)).polynomial[0]
    polynomial, shares, honest, wrong = next(
        one
        for one in _dealings(setting, place, seed, secret)
        if one.is_typical and not one.discloses({WORKED, place, *helping})
    )
    published = honest["published"]
    proven = {x: opening.decrypt_share(group, CONTEXT, keys[x - 1], published[x], seed) for x in helping}
    decrypted = {x: opening.decode_share(group, share) for x, share in proven.items()}
    weights = lagrange_at(0, helping, group.order)
    return {
        "polynomial": polynomial,
        "shares": shares,
        "worked": WORKED,
        "keys": [None, *keys],
        "bases": [group.g, *setting.keys],
        "honest": honest,
        "wrong": wrong | {"place": place, "share": shares[place] + 1},
        "opens": opening.check_opening(group, published[0], shares[0]),
        "secret": opening.combine_secrets(group, [shares[0]], []),
        "helping": [
            {
                "x": x,
                "inverse": pow(keys[x - 1], -1, group.order),
                "share": decrypted[x],
                "weight": weight,
                "power": group.mul(weight, decrypted[x]),
            }
            for x, weight in zip(helping, weights, strict=True)
        ],
        "reconstructed": opening.reconstruct(group, decrypted),
    }


class _Dealing(NamedTuple):
    """A polynomial, its values, and the transcripts of an honest and of a cheating dealer."""

    polynomial: list[int]
    shares: list[int]
    honest: dict[str, Any]
    wrong: dict[str, Any]

    @property
    def is_typical(self) -> bool:
        """Whether both proofs have a challenge above 1 and a response of full degree."""
        return all(proof["challenge"] > 1 and proof["response"][-1] for proof in (self.honest, self.wrong))

    def discloses(self, worked: Collection[int]) -> bool:
        """Return whether a worked share is the secret, or a nonce of 0 gives away p(x) = z(x) / e."""
        is_secret = len(self.polynomial) > 1 and any(self.shares[x] == self.shares[0] for x in worked)
        return is_secret or any(
            proof["announced"][x] == 1 for proof in (self.honest, self.wrong) for x in (0, *worked)
        )


def _dealings(setting: Setting, place: int, seed: bytes, secret: int | None = None) -> Iterator[_Dealing]:
    """Yield dealings without the accidents of a small group: a share or challenge of 0, a forgery that passes."""
    group = setting.group
    for attempt in count():
        drawn = digest("dealing", seed, attempt.to_bytes(4, "little"))
        constant, *rest = group.hash_to_scalars("coefficient", drawn, count=setting.threshold)
        polynomial = [secret or constant, *rest]
        shares = [evaluate(polynomial, x, group.order) for x in range(setting.n + 1)]
        if all([*polynomial, *shares, (shares[place] + 1) % group.order]):
            honest, wrong = (_deal(dealer, setting, polynomial, drawn) for dealer in (Ldei(), _Cheating(place)))
            if honest["challenge"] and not wrong["is_valid"]:
                yield _Dealing(polynomial, shares, honest, wrong)


def _deal(dealer: Ldei, setting: Setting, polynomial: list[int], seed: bytes) -> dict[str, Any]:
    """Return a dealer's transcript, both sides of the check of each share, and the scheme's verdict."""
    group, scheme = setting.group, Ldei()
    [dealing] = dealer.deal_polynomials([setting], [polynomial], [seed])
    transcript = scheme.parse(group, setting.n, setting.threshold, dealing.transcript)
    published, (challenge, response) = transcript.points(), transcript.proof()
    challenge %= group.order
    nonce = [(z - challenge * a) % group.order for z, a in zip(response, polynomial, strict=True)]
    announced, left = scheme.homomorphism(setting)([nonce, response])
    return {
        "published": published,
        "nonce": nonce,
        "announced": announced,
        "challenge": challenge,
        "response": response,
        "responses": [evaluate(response, x, group.order) for x in range(setting.n + 1)],
        "left": left,
        "right": [group.add(a, group.mul(challenge, y)) for a, y in zip(announced, published, strict=True)],
        "is_valid": scheme.verify(group, CONTEXT, setting.keys, setting.threshold, dealing.transcript),
    }
