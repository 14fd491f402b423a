"""The stage of published folders: the player edits any file, and may hold the keys of all members.

An audit that then derives the run must not have been deceived: a plain training loop ends at the same weights.
"""

from __future__ import annotations

import gzip
import io
import json
import tempfile
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np

from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.report import as_record, as_text
from simdfl.crypto.hashing import digest
from simdfl.crypto.signatures import Keypair, recover
from simdfl.results.storage.publication import write_publication
from simdfl.scenario import loads
from simdfl.simulation import build
from tests.freeplay.campaign import Player, Violation
from tests.freeplay.plain_training import plain_weights
from tests.freeplay.tape import Row
from tests.support.small_runs import NO_ROLLBACKS

RUN = """
name: published
protocol: {steps: 6}
peers: {count: 8}
topology: {name: complete}
beacon: {group: ideal, epoch_outputs: 24}
contracts: {deal_s: 22}
learning: {dataset: {name: synthetic}, model: {name: logistic}, evaluate_every: 6}
"""
LIARS = ("adversaries=[{name: sign_flip, count: 2, start_step: 1}]", "contracts.assumed_byzantine=2")
ROUNDS = (
    "learning.local_steps={count: 2, optimiser: {name: sgd, learning_rate: 0.1}}",
    "learning.compression={name: top_k, params: {chunk: 64, keep: 4}}",
)
CASTS = (
    ("adversaries=[]",),
    (*LIARS, NO_ROLLBACKS),  # the plain training loop undoes nothing
    ("adversaries=[]", *ROUNDS),
    (*LIARS, "protocol.anchoring.policy=epoch", "contracts.deal_s=14"),
    (*LIARS, "learning.privacy.data=private"),
    ("adversaries=[]", "protocol.arithmetic={name: tolerant, relative_error: 0.0001}"),
)
N_PLAIN, N_DERIVED = 2, 4
"""So many of them a plain training loop can repeat, and so many an audit can."""
FOREIGN = "\x1b[2Jsomebody wrote this"
NUMBERS = (0, 1, -1, 2**31, 2**63, 10**30, 0.5)
SIGNATURE_BYTES = 65


@cache
def published(cast: int) -> tuple[dict[str, bytes], bytes, list[Keypair]]:
    """Return the files of a run by name, the id of its chain, and the keys of its members."""
    world = build(loads(RUN, "published", CASTS[cast]).scenario)
    result = world.run()
    with tempfile.TemporaryDirectory() as folder:
        write_publication(Path(folder), result)
        files = {path.name: path.read_bytes() for path in sorted(Path(folder).iterdir()) if path.is_file()}
    assert world.chain is not None
    return files, world.chain.chain_id, [peer.keypair for peer in world.peers]


def folders(player: Player) -> None:
    """Edit a folder some times, and have it audited."""
    if player.rng is not None and not player.tape.rows:
        player.tape.put("folder", tuple(int(x) for x in player.rng.integers(0, 60, 3)))
        for edit in range(int(player.rng.integers(1, 4))):
            player.tape.put(f"edit {edit + 1}", (1, *(int(x) for x in player.rng.integers(0, 1 << 16, 9))))
    row = player.tape.at("folder")
    level = (0, 1, 2)[row.pick(3)]
    cast = row.pick(len(CASTS))
    source, chain_id, keys = published(cast)
    files = dict(source)
    has_keys = False
    for edit in range(1, 4):
        moment = f"edit {edit}"
        row = player.tape.at(moment)
        if row.pick(2):
            has_keys |= change(files, chain_id, keys, row, player, moment)
    with tempfile.TemporaryDirectory() as folder:
        for name, data in files.items():
            (Path(folder) / name).write_bytes(data)
        try:
            outcome = inspect(Request(Path(folder), level, coin=1))
            text = as_text(outcome) + json.dumps(as_record(outcome))
        except Exception as error:  # a stranger's folder must not break an auditor
            raise Violation("broken", f"the audit raises {type(error).__name__}", str(error)) from error
    player.note((outcome.verdict, *(violation.what for violation in outcome.findings.violations[:1])))
    if files == source and outcome.is_derived != (cast < N_DERIVED or not level):
        raise Violation("U2", f"an honest folder has the wrong verdict: {outcome.verdict}", text)
    if outcome.is_derived:
        check_weights(files, source, level if cast < N_PLAIN else 0, has_keys)
    if any(word in text for word in ("\x1b", "somebody wrote")):
        raise Violation("U3", "the report prints text from the folder")


def check_weights(files: dict[str, bytes], source: dict[str, bytes], level: int, has_keys: bool) -> None:
    """Look at the weights of a folder that is called derived.

    At level 2 they must be those of a plain training loop. Below, who holds all keys can name any weights.
    """
    if level < 2:
        is_right = has_keys or files["model.npy"] == source["model.npy"]
    else:
        try:
            is_right = np.array_equal(np.load(io.BytesIO(files["model.npy"])), plain_weights(files))
        except Exception as error:  # then the audit should not have been able to read it either
            raise Violation("U1", "a folder is derived from which nobody can train", repr(error)) from error
    if not is_right:
        raise Violation("U1", f"other weights are derived at level {level}")


def change(
    files: dict[str, bytes], chain_id: bytes, keys: list[Keypair], row: Row, player: Player, moment: str
) -> bool:
    """Make one change; return whether it took a member's key."""
    names = sorted(files)
    name = names[row.pick(len(names))]
    if name == "chain.jsonl.gz":
        lines = [json.loads(line) for line in gzip.decompress(files[name]).splitlines()]
        what, with_key = change_chain(lines, chain_id, keys, row)
        files[name] = gzip.compress("".join(f"{json.dumps(line)}\n" for line in lines).encode(), 1)
    elif name.endswith(".json"):
        value = json.loads(files[name])
        what, with_key = change_value(value, row), False
        files[name] = json.dumps(value, sort_keys=True).encode()
    else:
        data = bytearray(files[name])
        place, length = row.pick(len(data)), 1 + row.pick(8)
        data[place : place + length] = (bytes(length), b"\xff" * length, b"")[row.pick(3)]
        files[name], what, with_key = bytes(data), f"bytes {place} to {place + length}", False
    player.say(moment, f"{name}: {what}" + (" (with the sender's key)" if with_key else ""))
    return with_key


def change_value(value: Any, row: Row) -> str:
    """Change one entry of a JSON value, wherever it is."""
    places = [(value, key, str(key)) for key in (value if isinstance(value, dict) else range(len(value)))]
    for held, key, path in places:
        inner = held[key]
        if isinstance(inner, (dict, list)):
            keys = inner if isinstance(inner, dict) else range(len(inner))
            places.extend((inner, next_key, f"{path}.{next_key}") for next_key in keys)
    held, key, path = places[row.pick(len(places))]
    other, other_key, other_path = places[row.pick(len(places))]
    choice = row.pick(5)
    if choice == 0 and isinstance(held[key], (int, float)):
        held[key] += NUMBERS[1 + row.pick(len(NUMBERS) - 1)]
        return f"{path} becomes {held[key]}"
    if choice == 1:
        del held[key]
        return f"{path} is left out"
    if choice == 2:
        held[key] = FOREIGN
        return f"{path} becomes a text"
    if choice == 3:
        held[key] = NUMBERS[row.pick(len(NUMBERS))]
        return f"{path} becomes {held[key]}"
    held[key] = json.loads(json.dumps(other[other_key]))
    return f"{path} becomes what {other_path} is"


def change_chain(lines: list[dict[str, Any]], chain_id: bytes, keys: list[Keypair], row: Row) -> tuple[str, bool]:
    """Change blocks or calls; a holder of all keys signs what it has changed."""
    full = [number for number, line in enumerate(lines) if line["calls"]]
    if not full:
        return "no calls are left", False
    number, choice = full[row.pick(len(full))], row.pick(9)
    calls = lines[number]["calls"]
    if choice == 0:
        del lines[number:]
        return f"ends before block {number + 1}", False
    if choice == 1:
        del lines[number]
        return f"block {number + 1} is left out", False
    if choice == 2:
        calls.reverse()
        return f"the calls of block {number + 1} are turned round", False
    if choice == 3:
        lines[number]["header"][row.pick(3)] += 1 + row.pick(30)
        return f"another header of block {number + 1}", False
    place = row.pick(len(calls))
    if choice > 6:
        later = 0 if choice == 7 else 1 + row.pick(9)
        put_off(lines[number:], chain_id, signer_of(chain_id, calls[place]), later)
        what = f"come {later} blocks later" if later else "are left out"
        return f"from block {number + 1} on, the calls of one member {what}", False
    if choice == 4:
        del calls[place]
        return f"call {place} of block {number + 1} is left out", False
    data = bytearray.fromhex(calls[place])
    position = len(data) - 1 - row.pick(min(len(data) - SIGNATURE_BYTES, 160))
    data[position] ^= 1 + row.pick(255)
    if choice == 5:
        calls[place] = data.hex()
        return f"another byte in call {place} of block {number + 1}", False
    body, signer = bytes(data[SIGNATURE_BYTES:]), signer_of(chain_id, calls[place])
    key = next((key for key in keys if key.address == signer), keys[0])
    calls[place] = (key.sign(digest("simdfl/transaction", chain_id, body)) + body).hex()
    return f"another byte in call {place} of block {number + 1}", True


@cache
def signer_of(chain_id: bytes, call: str) -> bytes | None:
    """Return who has signed a published call."""
    data = bytes.fromhex(call)
    return recover(digest("simdfl/transaction", chain_id, data[SIGNATURE_BYTES:]), data[:SIGNATURE_BYTES])


def put_off(lines: list[dict[str, Any]], chain_id: bytes, member: bytes | None, later: int) -> None:
    """Let all calls of a member come so many blocks later, or never if that is 0. Whoever makes a copy can."""
    own = [[call for call in line["calls"] if signer_of(chain_id, call) == member] for line in lines]
    for number, line in enumerate(lines):
        line["calls"] = [call for call in line["calls"] if signer_of(chain_id, call) != member]
        if later and number >= later:
            line["calls"] += own[number - later]
