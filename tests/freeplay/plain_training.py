"""The weights of a published folder by a plain training loop, which shares no code with the audit.

The contracts are executed again for the random outputs and for whose gradients count. The rest is what anybody
would write: batches, gradients, CenteredClip, the optimiser.
"""

from __future__ import annotations

import gzip
import json
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from contracts_model import Event, Job, Terms
from contracts_model.formats import gradient_root, read_mask
from simdfl.aggregation.same_bits import clip_to_same_bits
from simdfl.chain.host import ChainHost
from simdfl.crypto.beacon import make_beacon
from simdfl.crypto.hashing import digest
from simdfl.crypto.signatures import recover
from simdfl.learning.datasets import load_dataset
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.models import make_model
from simdfl.learning.optimisation.optimisers import make_optimiser
from simdfl.rng import Rng
from simdfl.scenario.contract_terms import make_terms, name_manifest, name_run
from simdfl.scenario.manifest_settings import complete
from simdfl.support.canonical_bytes import Reader

FUNDS_WEI = 10**24


def plain_weights(files: Mapping[str, bytes]) -> np.ndarray:
    """Return the weights (d,) to which the published calls lead.

    Where a gradient that counted is neither the one that was owed nor published, the published aggregate is
    taken.
    """
    manifest, deployment = json.loads(files["manifest.json"]), json.loads(files["deployment.json"])
    settings = complete(manifest["configuration"])
    owner, invited = bytes.fromhex(deployment["owner"]), [bytes.fromhex(m) for m in deployment["members"]]
    late = deployment["latecomers"]
    run = name_run(bytes.fromhex(manifest["draws"]), owner, invited, late)
    terms = make_terms(settings, run, owner, invited, late)
    outputs: dict[int, bytes] = {}
    counted: dict[int, list[int]] = {}
    roots: dict[int, dict[int, bytes]] = defaultdict(dict)
    for event in _events(files, terms, settings):
        if event.name == "StepOpened":
            outputs[event.fields["step"]] = event.fields["randomness"]
        elif event.name == "Committed":
            roots[event.fields["step"]][event.fields["peer"]] = event.fields["root"]
        elif event.name == "Counted":
            counted[event.fields["step"]] = read_mask(event.fields["counted"])

    section, rng, size = settings.learning, Rng(settings.seed), 4 * manifest["n_parameters"]
    data = load_dataset(section.dataset.name, section.dataset.params, rng.stream("dataset"))
    model = make_model(section.model.name, section.model.params, data.input_shape, data.n_classes)
    engine = GradientEngine(model, data, section.batch_size)
    rate = section.optimiser.schedule.model_dump() | {"initial": section.optimiser.learning_rate}
    optimiser = make_optimiser(section.optimiser.name, section.optimiser.params, rate)
    exceptions = _exceptions(files["exceptions.bin"], size)
    aggregates = np.frombuffer(files["aggregates.f32"], "<f4").reshape(-1, size // 4)
    weights = model.init(rng.stream("initial-weights"))
    state = optimiser.init(weights)
    for place, step in enumerate(step for step in sorted(counted) if counted[step]):
        handle, rows = engine.put(weights), []
        for maker in counted[step]:
            seed = digest("seed", outputs[step], step.to_bytes(8, "little"), maker.to_bytes(4, "little"))
            owed = engine.request(handle, seed).value()
            for row in (owed, exceptions.get((step, maker), owed)):
                if gradient_root(run, step, maker, [row.astype("<f4").tobytes()]) == roots[step][maker]:
                    rows.append(row)
                    break
        aggregate = aggregates[place]
        if len(rows) == len(counted[step]):
            aggregate = clip_to_same_bits(np.stack(rows), settings.protocol.clip_radius)
        weights, state = optimiser.update(weights, state, aggregate)
    return weights


def _exceptions(data: bytes, size: int) -> dict[tuple[int, int], np.ndarray]:
    """Return published gradients (d,) by step and maker."""
    rows = [data[at : at + 12 + size] for at in range(0, len(data), 12 + size)]
    slots = [(int.from_bytes(row[:8], "little"), int.from_bytes(row[8:12], "little")) for row in rows]
    return {slot: np.frombuffer(row[12:], "<f4") for slot, row in zip(slots, rows)}


def _events(files: Mapping[str, bytes], terms: Terms, settings: Any) -> Iterator[Event]:
    """Execute the published calls; yield what happens."""
    host = ChainHost(make_beacon(settings.beacon.scheme, settings.beacon.group))
    job = Job(terms, host, dict.fromkeys((*terms.members, terms.owner), FUNDS_WEI))
    manifest = name_manifest(json.loads(files["manifest.json"]))
    chain_id = digest("simdfl/chain", b"chain", terms.run, manifest)
    for line in map(json.loads, gzip.decompress(files["chain.jsonl.gz"]).splitlines()):
        _, time_s, base_fee_wei, *_ = line["header"]
        for signed in map(bytes.fromhex, line["calls"]):
            sender = recover(digest("simdfl/transaction", chain_id, signed[65:]), signed[:65])
            reader = Reader(signed[65:])
            _, gas_limit, _, _ = (reader.u64() for _ in range(4))
            contract, value_wei = reader.var().decode(), int.from_bytes(reader.raw(32), "little")
            calldata = reader.var()
            assert sender is not None
            call = job.decode_call(sender, contract, calldata, value_wei)
            yield from job.execute(call, time_s, gas_limit, calldata, base_fee_wei).events
