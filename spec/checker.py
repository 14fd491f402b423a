"""Derive the weights of a perceptron's portable run from its folder: ``python -m spec.checker spec/run``.

It is written from ``docs/reference/published-format.md`` and ``docs/reference/portable-format.md``. It computes
data, initial weights, beacon outputs and every update, and looks each result up among the commitments on chain.
It verifies no signature and executes no contract: that is level 0 of ``simdfl audit``. So it takes the included
updates of a step to be the largest set of committed ones that leads to the state named in the next. Give it only
folders that you trust. It cannot derive an accepted sum of invalid updates, which no honest peer has received.
"""

from __future__ import annotations

import gzip
import json
import re
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from hashlib import sha256
from importlib.util import find_spec
from itertools import combinations, pairwise
from pathlib import Path
from struct import pack, unpack_from
from typing import Any, NamedTuple

import numpy as np

from spec.augmentation import augment
from spec.encoding import (
    Stream,
    beacon_output,
    canonical_json,
    integers,
    merkle,
    recovered_point,
    secret_point,
    tagged,
    vector,
    words,
)
from spec.operations import F, add, div, exp, flush, mul, product, sqrt, sub, total
from spec.sums import checked_sum, first_sketch
from spec.updates import State, centered_clip, compress, decompress, left_to_right

COMMIT, ATTEST, REVEAL, RECOVER = (
    bytes.fromhex(text) for text in ("1cd98bce", "fc83ad07", "4ef47be8", "38e145ec")
)
MOST_EXCLUDED = 5
DEFAULTS: dict[str, Any] = {
    "seed": 1,
    "protocol.steps": 100,
    "protocol.clip_radius": 1.0,
    "beacon.scheme": "pvss_ldei",
    "beacon.group": "bls12_381",
    "chain.profile": "app_chain",
    "learning.dataset.name": "digits",
    "learning.model.name": "mlp",
    "learning.batch_size": 32,
    "learning.optimiser.name": "momentum",
    "learning.optimiser.learning_rate": 0.1,
    "learning.optimiser.schedule.name": "constant",
    "learning.local_steps.optimiser.name": "adamw",
    "learning.local_steps.optimiser.learning_rate": 0.001,
    "learning.compression.name": "none",
}
"""What a manifest of version 2 leaves out; one of version 3 states every setting."""
COVERED: dict[str, tuple[Any, ...]] = {
    "protocol.arithmetic.name": ("portable",),
    "protocol.anchoring.policy": (None, "step"),
    **dict.fromkeys(("protocol.canary_permille", "protocol.rollback_steps", "protocol.replay_steps"), (None, 0)),
    "beacon.scheme": ("pvss_ldei", "pvss_scrape", "pvss_schoenmakers"),
    "beacon.paired": (None, False),
    "learning.dataset.name": ("digits", "synthetic"),
    "learning.augmentation.name": (None, "crop_flip", "crop", "flip"),
    "learning.privacy.data": (None, "public"),
    "learning.model.name": ("mlp", "logistic"),
    "learning.model.params.activation": (None, "relu"),
    "learning.loss.name": (None, "cross_entropy"),
    "learning.loss.params": (None, {"label_smoothing": 0}),
    "learning.precision": (None, "float32"),
    "learning.optimiser.name": ("sgd", "momentum", "adam"),
    "learning.optimiser.schedule.name": ("constant", "cosine", "step"),
    "learning.local_steps.optimiser.name": ("sgd", "momentum", "adamw"),
    "learning.local_steps.optimiser.schedule.name": (None, "constant"),
    "learning.compression.name": ("none", "float16", "int8", "stochastic", "top_k", "plain_top_k"),
    **dict.fromkeys(("learning.partition", "learning.initial_weights", "learning.local_steps.epochs"), (None,)),
    "learning.compression.params.scale": (None,),
    **{f"learning.optimiser.params.{key}": (None, 0) for key in ("momentum", "weight_decay")},
    **{f"learning.local_steps.optimiser.params.{key}": (None, 0) for key in ("momentum", "nesterov", "decay")},
}


class NotDerived(Exception):
    """The folder does not follow from its settings, or needs more than this checker covers."""


class Derived(NamedTuple):
    """The weights; how many commitments were recomputed, met by published invalid updates, and not met."""

    weights: np.ndarray
    valid: int
    invalid: int
    unmet: int


def require(holds: object, otherwise: str) -> None:
    """Raise :class:`NotDerived` unless a condition holds."""
    if not holds:
        raise NotDerived(otherwise)


class Job:
    """What the manifest declares: data, model, and what a peer computes in a step."""

    def __init__(self, manifest: dict[str, Any]) -> None:
        self._configuration = manifest["configuration"]
        self.revision = [int(number) for number in re.findall(r"\d+", manifest.get("version", "0"))]
        self._keeps_powers = self.revision < [0, 10, 0, 3] or self["learning.local_steps.moments"] == "rescaled"
        for key, values in COVERED.items():
            require(self[key] in values, f"this checker does not cover {key}: {self[key]!r}")
        require(self["learning.batch_size"] != "full", "this checker does not cover learning.batch_size: full")
        self.x, self.y, tested, classes = self._data(**self["learning.dataset.params"] or {})
        leaves = [pack("<I", label) + vector(x) for x, label in zip(self.x, self.y, strict=True)]
        leaves = [(b"test" if at >= len(leaves) - tested else b"train") + leaf for at, leaf in enumerate(leaves)]
        require(merkle(leaves).hex() == manifest["dataset_root"], "the data are not those of the manifest")
        self.n_train = len(leaves) - tested
        is_deep = self["learning.model.name"] == "mlp"
        hidden = (self["learning.model.params"] or {}).get("hidden", [64] * is_deep)
        self.layers = list(pairwise([self.x.shape[1], *hidden, classes]))

    def __getitem__(self, key: str) -> Any:
        value = self._configuration
        for part in key.split("."):
            value = None if value is None else value.get(part)
        return DEFAULTS.get(key) if value is None else value

    def _data(self, **given: Any) -> tuple[np.ndarray, np.ndarray, int, int]:
        """Return samples and labels, those for training first; the number of test samples, and of classes."""
        stream = Stream(self["seed"], "dataset")
        if self["learning.dataset.name"] == "digits":
            package: Any = find_spec("sklearn")
            table = np.loadtxt(Path(package.origin).parent / "datasets/data/digits.csv.gz", delimiter=",")
            tested = round(len(table) * given.get("test_fraction", 1 / 3))
            table = table[np.roll(stream.permutation(len(table)), -tested)]
            return (table[:, :-1] / 16).astype(F), table[:, -1].astype(int), tested, 10
        given = {"n_train": 1000, "n_test": 500, "dim": 20, "n_classes": 4, "separation": 3.0} | given
        centres = stream.normal(given["n_classes"], given["dim"])
        centres = np.array([row * (given["separation"] / np.sqrt(left_to_right(row * row))) for row in centres])
        y = integers(stream.draw(given["n_train"] + given["n_test"]), len(centres))
        return (centres[y] + stream.normal(len(y), given["dim"])).astype(F), y, given["n_test"], len(centres)

    def initial_weights(self) -> np.ndarray:
        """Return He's weights and zero biases, layer by layer."""
        stream = Stream(self["seed"], "initial-weights")
        pieces = [(stream.normal(a * b) * np.sqrt(2 / a), np.zeros(b)) for a, b in self.layers]
        return np.concatenate([piece for pair in pieces for piece in pair]).astype(F)

    def samples(self, batch: np.ndarray, key: int) -> np.ndarray:
        """Return the samples of a batch as the model sees them; only the digits are images."""
        name, params = self["learning.augmentation.name"], self["learning.augmentation.params"] or {}
        if name is None:
            return self.x[batch]
        return augment(self.x[batch].reshape(-1, 8, 8, 1), key, name, **params).reshape(len(batch), -1)

    def gradient(self, weights: np.ndarray, batch: np.ndarray, key: int = 0) -> np.ndarray:
        """Return the gradient of the mean cross-entropy of these samples."""
        pieces = np.split(flush(weights), np.cumsum([size for a, b in self.layers for size in (a * b, b)]))
        z, passed = flush(self.samples(batch, key)), []
        for at, shape in enumerate(self.layers):
            h, matrix = np.maximum(z, 0) if at else z, pieces[2 * at].reshape(shape)
            passed.append((h, matrix))
            z = add(product(h, matrix), pieces[2 * at + 1])
        e = exp(sub(z, z.max(axis=1, keepdims=True)))
        onehot = np.eye(z.shape[1], dtype=F)[self.y[batch]]
        dz, found = mul(sub(div(e, total(e, 1)[:, None]), onehot), div(1, len(batch))), []
        for h, matrix in reversed(passed):
            found += [total(dz, 0), product(h.T, dz).ravel()]
            dz = np.where(h > 0, product(dz, matrix.T), F(0))
        return flush(np.concatenate(found[::-1]))

    def update(self, weights: np.ndarray, seed: bytes) -> np.ndarray:
        """Return the gradient of a batch seed, or how far its local steps go."""
        size, count = self["learning.batch_size"], self["learning.local_steps.count"]
        batches = integers(words(size * (count or 1), "simdfl.batch", seed), self.n_train).reshape(-1, size)
        batch_keys = words(len(batches), "simdfl.dropout", seed)
        if self["learning.local_steps"] is None:
            return self.gradient(weights, batches[0], batch_keys[0])
        key = "learning.local_steps.optimiser"
        given = {"beta": 0.9, "b1": 0.9, "b2": 0.95, "eps": 1e-8, "weight_decay": 0.0}
        beta, b1, b2, eps, decay = ((self[f"{key}.params"] or {}).get(*each) for each in given.items())
        y, m, v = flush(weights), np.zeros_like(weights), np.zeros_like(weights)
        p = q = flush(int(self._keeps_powers))
        s = before = np.zeros_like(weights)
        for number, batch in enumerate(batches, 1):
            g = self.gradient(y, batch, batch_keys[number - 1])
            if mu := self["learning.local_steps.proximal"]:
                g = add(g, mul(mu, sub(y, flush(weights))))
            if decay and self[f"{key}.name"] != "adamw":
                g = add(g, mul(decay, y))
            if self[f"{key}.name"] == "momentum":
                g = m = add(mul(beta, m), g)
            elif self[f"{key}.name"] == "adamw":
                m, v = add(mul(b1, m), mul(1 - b1, g)), add(mul(b2, v), mul(1 - b2, mul(g, g)))
                p, q = mul(p, b1), mul(q, b2)
                if not self._keeps_powers:
                    p, q = add(p, 1 - b1), add(q, 1 - b2)
                of_m, of_v = (sub(1, p), sub(1, q)) if self._keeps_powers else (p, q)
                u = mul(v, div(1, of_v))
                if self["learning.local_steps.moments"] == "rescaled":
                    s = add(s, mul(1 / (1 - b1), m) if number == count else m)
                    whole = div(s, add(sqrt(add(u, mul(0.1 / len(u), total(u, 0)))), eps))
                    g, before, s = sub(whole, before), whole, flush(s)
                else:
                    g = div(mul(m, div(1, of_m)), add(sqrt(u), eps))
                g = add(g, mul(decay, y))
            y, m = flush(add(y, mul(-self[f"{key}.learning_rate"], g))), flush(m)
        return flush(sub(flush(weights), y))

    def step(self, state: State, aggregate: np.ndarray) -> State:
        """Return the state after a step along an aggregate."""
        key = "learning.optimiser"
        params = {"steps": self["protocol.steps"]} | (self[f"{key}.schedule.params"] or {})
        schedule = {
            "name": self[f"{key}.schedule.name"],
            "initial": self[f"{key}.learning_rate"],
            "params": params,
        }
        rule = self[f"{key}.name"], self[f"{key}.params"] or {}, schedule
        ahead = (state.step(state.ahead[1], *rule).x, aggregate) if state.ahead else ()
        return state.step(aggregate, *rule)._replace(ahead=ahead)

    def digest(self, state: State) -> bytes:
        """Return the digest by which peers name a state."""
        return tagged("simdfl/state", vector(state.x), state.optimiser_bin(self["learning.optimiser.name"]))


def calls(folder: Path) -> Iterator[tuple[bytes, list[bytes]]]:
    """Yield the selector and the words of every transaction."""
    for line in gzip.decompress((folder / "chain.jsonl.gz").read_bytes()).splitlines():
        for raw in map(bytes.fromhex, json.loads(line)["calls"]):
            data = raw[101 + unpack_from("<I", raw, 97)[0] + 36 :]
            yield data[:4], [data[at : at + 32] for at in range(4, len(data), 32)]


def shares_in(arguments: list[bytes]) -> dict[int, bytes]:
    """Return the beginnings of the shares in the words of a ``recover``, by receiver."""
    numbers = list(map(int.from_bytes, arguments))
    receivers, shares = numbers[5] // 32 + 1, numbers[6] // 32 + 1
    starts = (shares + offset // 32 + 1 for offset in numbers[shares : shares + numbers[shares - 1]])
    return {numbers[receivers + k]: arguments[at] + arguments[at + 1] for k, at in enumerate(starts)}


def records(path: Path, size: int) -> dict[tuple[int, ...], bytes]:
    """Return the records of a file by step and peer."""
    raw = path.read_bytes() if path.exists() else b""
    return {unpack_from("<QI", raw, at): raw[at + 12 : at + 12 + size] for at in range(0, len(raw), 12 + size)}


def name_run(manifest: dict[str, Any], deployment: dict[str, Any], profile: str) -> bytes:
    """Return the 32 bytes on which all draws and commitments depend."""
    if manifest["format"] == "simdfl.manifest.v2":
        reduced = {key: manifest[key] for key in manifest.keys() - {"version", "arithmetic", "code"}}
        draws = tagged("simdfl/manifest", canonical_json(reduced))
    else:
        draws = bytes.fromhex(manifest["draws"])
    owner, *members = map(bytes.fromhex, [deployment["owner"], *deployment["members"]])
    late = b"".join(pack("<I", peer) for peer in deployment["latecomers"])
    address = tagged("simdfl/contract", owner, late, *members)[-20:]
    return tagged("simdfl/run", draws, profile.encode(), address)


def possible_aggregates(job: Job, output: bytes, rows: list[np.ndarray]) -> Iterator[np.ndarray]:
    """Yield the aggregates of ever smaller sets of a step's updates, by each exchange that the job has."""
    radius = float(job["protocol.clip_radius"])
    sizes = range(len(rows), max(0, len(rows) - MOST_EXCLUDED - 1), -1)
    for included in (np.array(chosen) for size in sizes for chosen in combinations(rows, size)):
        if job["protocol.exchange"] == "partitioned":
            yield checked_sum(output, included, radius)
        yield centered_clip(included, radius)


def derive(folder: Path) -> Derived:
    """Compute all steps of a run again, or raise :class:`NotDerived`."""
    manifest, deployment = (json.loads((folder / f"{n}.json").read_text()) for n in ("manifest", "deployment"))
    job = Job(manifest)
    run = name_run(manifest, deployment, job["chain.profile"] if job.revision < [0, 11] else "")
    roots, named, secrets = defaultdict(set), defaultdict[int, Counter[bytes]](Counter), defaultdict(set)
    group, recovered = job["beacon.group"], defaultdict(set)
    is_unpacked = job["contracts.absence"] == "pause" or (job["beacon.threshold_percent"] or 100) <= 50
    for selector, arguments in calls(folder):
        if selector == RECOVER:
            require(is_unpacked, "this checker does not cover packed secrets that are recovered from shares")
            recovered[int.from_bytes(arguments[0])].add(recovered_point(group, shares_in(arguments)))
        if selector in (COMMIT, ATTEST):
            named[int.from_bytes(arguments[0])][arguments[2]] += 1
        if selector == COMMIT:
            roots[int.from_bytes(arguments[0])].add(arguments[1])
        if selector == REVEAL:
            secrets[int.from_bytes(arguments[0])].add(int.from_bytes(arguments[1]))

    x, aggregates = job.initial_weights(), b""
    zeros, outputs = np.zeros_like(x), list[bytes]()
    state = State(x, zeros, zeros, ahead=(x, zeros) if job["protocol.overlap"] else ())
    require(job.digest(state).hex() == manifest["genesis"], "the seed gives other initial weights")
    how = {"name": job["learning.compression.name"]} | (job["learning.compression.params"] or {})
    feedback = job["learning.compression.error_feedback"]
    feedback = 0.95 * (how["name"] == "top_k") if feedback is None else feedback
    message, residual = compress(x, b"", feedback, **how)  # for their lengths
    has_sums = job["protocol.exchange"] == "partitioned"
    exceptions = records(folder / "exceptions.bin", len(message) + 32 * bool(residual) + 32 * has_sums)
    path_bytes = 32 + 32 * has_sums
    published = records(folder / "remainders.bin", path_bytes + len(residual))
    require(
        not records(folder / "sketches.bin", 8192 + 32), "this checker does not cover sums of invalid updates"
    )
    residuals, met = defaultdict[int, list[bytes]](lambda: [b""]), Counter[str]()

    for step in range(job["protocol.steps"]):
        require(named[step + 1], f"the chain ends in step {step}")
        # A dealer that comes back may reveal a secret that has been recovered.
        points = recovered[step] and recovered[step] - {secret_point(group, secret) for secret in secrets[step]}
        output, rows = beacon_output(group, run, step, sum(secrets[step]), points), []
        outputs.append(output)
        start, seeding = (state.ahead[0], outputs[max(0, step - 1)]) if state.ahead else (state.x, output)
        for peer in range(len(deployment["members"])):
            place = pack("<Q", step), pack("<I", peer)
            update = job.update(start, tagged("seed", seeding, *place))
            candidates = [("valid", old, *compress(update, old, feedback, **how)) for old in residuals[peer]]
            if (step, peer) in exceptions:
                invalid = exceptions[step, peer][: len(message)], published.get((step, peer), b"")[path_bytes:]
                candidates.append(("invalid", residuals[peer][0], *invalid))
            for kind, before, sent, left in candidates:
                pieces = [left[at : at + 2**20] for at in range(0, len(left), 2**20)]
                parts = [sent, merkle(pieces)] if left else [sent]
                if has_sums:
                    parts.append(sha256(first_sketch(output, decompress(sent, len(x), **how))).digest())
                root = merkle([b"".join([run, b"part", *place, pack("<I", k), p]) for k, p in enumerate(parts)])
                if root in roots[step]:
                    roots[step].remove(root)
                    rows.append(decompress(sent, len(x), **how))
                    residuals[peer] = [left, before]  # the commitment may have come too late to count
                    met[kind] += 1
        met["unmet"] += len(roots[step])
        [(wanted, _)] = named[step + 1].most_common(1)
        if wanted == job.digest(state):  # the update was skipped
            continue
        for aggregate in possible_aggregates(job, output, rows):
            if job.digest(reached := job.step(state, aggregate)) == wanted:
                state, aggregates = reached, aggregates + vector(aggregate)
                break
        require(
            job.digest(state) == wanted, f"the updates of step {step} do not lead to the state that peers named"
        )

    files = {"aggregates.f32": aggregates, "optimiser.bin": state.optimiser_bin(job["learning.optimiser.name"])}
    for name, content in files.items():
        require((folder / name).read_bytes() == content, f"{name} holds other numbers")
    require(np.load(folder / "model.npy").tobytes() == vector(state.x), "model.npy holds other weights")
    return Derived(state.x, met["valid"], met["invalid"], met["unmet"])


def main(arguments: list[str]) -> int:
    """Check the folder that the command line names; return the exit status."""
    try:
        require(len(arguments) == 1, "give the folder of one run: python -m spec.checker FOLDER")
        weights, valid, invalid, unmet = derive(Path(arguments[0]))
    except (NotDerived, OSError, EOFError, ValueError, LookupError) as error:
        print(f"Not derived: {error}", file=sys.stderr)
        return 2
    print(f"Derived {len(weights)} weights, SHA-256 {sha256(vector(weights)).hexdigest()}")
    print(f"Commitments: {valid} recomputed, {invalid} met by published invalid updates, {unmet} not met")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
