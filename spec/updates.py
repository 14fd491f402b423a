"""Compression, error feedback, CenteredClip and optimisers, as the specification has them."""

from __future__ import annotations

from functools import reduce
from hashlib import sha256, shake_128
from math import floor, pi
from operator import add
from struct import pack, unpack_from
from typing import Any, NamedTuple

import numpy as np

from spec import operations as op
from spec.encoding import framed, vector

F = np.float32


def left_to_right(terms: np.ndarray) -> float:
    """Return a float64 sum in the order of its terms."""
    return float(reduce(add, terms.tolist()))


def bounded(values: np.ndarray) -> np.ndarray:
    """Return values within ±10^9, with 0 for NaN."""
    return np.asarray(np.clip(np.where(np.isnan(values), F(0), values), F(-1e9), F(1e9)))


def compress(update: np.ndarray, residual: bytes, feedback: float, **how: Any) -> tuple[bytes, bytes]:
    """Return the message and the new residual of an update."""
    values = bounded(update)
    if residual:
        carried = F(feedback) * decompress(residual, len(values), "int8")
        own, length = (F(np.sqrt(left_to_right(each.astype(float) ** 2))) for each in (values, carried))
        limit = own / F(1 - feedback)
        values = values + (carried if length <= limit else carried * (limit / length))
    message = encode(values, **how)
    return message, encode(values - decompress(message, len(values), **how), "int8") if feedback else b""


def encode(values: np.ndarray, name: str, **how: Any) -> bytes:
    """Return the message of some values."""
    return _round_at_random(values, **how) if name == "stochastic" else _encode(values, name, **how)


def decompress(message: bytes, size: int, name: str, **how: Any) -> Any:
    """Return the values that a message stands for."""
    return _read_levels(message, size, **how) if name == "stochastic" else _decompress(message, size, name, **how)


def _round_at_random(values: np.ndarray, bits: int = 3, chunk: int = 128) -> bytes:
    stream = shake_128(framed("simdfl/stochastic", sha256(vector(values)).digest())).digest(2 * len(values))
    top, scales, codes = 2 ** (bits - 1) - 1, b"", ""
    for at, value in enumerate(values.tolist()):
        if at % chunk == 0:
            [peak] = unpack_from("<I", pack("<f", abs(values[at : at + chunk]).max()))
            scales += pack("<H", -(-peak // 2**16))
        width = unpack_from("<f", bytes(2) + scales[-2:])[0] / top
        [draw] = unpack_from("<H", stream, 2 * at)
        codes += f"{floor(value / (width or 1) + (draw + 0.5) / 2**16) + top:0{bits}b}"
    return scales + np.packbits([int(bit) for bit in codes]).tobytes()


def _read_levels(message: bytes, size: int, bits: int = 3, chunk: int = 128) -> np.ndarray:
    top, values = 2 ** (bits - 1) - 1, np.zeros(size)
    codes = "".join(f"{byte:08b}" for byte in message[2 * -(-size // chunk) :])
    for at in range(size):
        [scale] = unpack_from("<f", bytes(2) + message[2 * (at // chunk) :][:2])
        values[at] = (int(codes[at * bits : (at + 1) * bits], 2) - top) * (scale / top)
    return bounded(values.astype(F))


def _encode(
    values: np.ndarray, name: str, chunk: int = 4096, keep: int = 64, bits: int = 2, share: float = 0.01
) -> bytes:
    if name == "none":
        return vector(values)
    if name == "float16":
        return bytes(np.clip(values, -65504, 65504).astype("<f2"))
    if name == "plain_top_k":
        count, length = _kept(len(values), share)
        kept = np.sort(np.argsort(-abs(values), kind="stable")[:count])
        places = "".join(f"{place:0{length}b}" for place in kept.tolist())
        return vector(values[kept]) + np.packbits([int(bit) for bit in places]).tobytes()
    rows = np.append(values, np.zeros(-len(values) % chunk, F)).reshape(-1, chunk)
    if name == "int8":
        scales = abs(rows).max(axis=1, keepdims=True) / F(127)
        levels = np.rint(rows / np.where(scales > 0, scales, F(1))).astype(int).ravel()[: len(values)]
        return vector(scales) + bytes((levels % 256).tolist())
    ranges, codes = b"", ""
    for row in rows:
        kept = np.sort(np.argsort(-abs(row), kind="stable")[:keep])
        ranges += b"".join(pack("<f", end)[2:] for end in (abs(row[kept]).min(), abs(row[kept]).max()))
        low, width = _range(ranges[-4:], bits)
        for place in kept.tolist():
            level = int(min(np.floor((abs(row[place]) - low) / (width or F(1))), 2 ** (bits - 1) - 1))
            code = place << bits | level << 1 | int(row[place] < 0)
            codes += f"{code:0{(chunk - 1).bit_length() + bits}b}"
    return ranges + np.packbits([int(bit) for bit in codes]).tobytes()


def _decompress(
    message: bytes, size: int, name: str, chunk: int = 4096, keep: int = 64, bits: int = 2, share: float = 0.01
) -> Any:
    if name == "plain_top_k":
        (count, length), values = _kept(size, share), np.zeros(size, F)
        places = "".join(f"{byte:08b}" for byte in message[4 * count :])
        for at, value in enumerate(np.frombuffer(message, "<f4", count)):
            values[min(int(places[at * length : (at + 1) * length], 2), size - 1)] = value
        return bounded(values)
    chunks = -(-size // chunk)
    if name in ("none", "float16"):
        return bounded(np.frombuffer(message, "<f4" if name == "none" else "<f2").astype(F))
    if name == "int8":
        scales = np.repeat(np.frombuffer(message, "<f4", chunks), chunk)[:size]
        return bounded(np.frombuffer(message[4 * chunks :], np.int8) * scales)
    rows, length = np.zeros((chunks, chunk), F), (chunk - 1).bit_length() + bits
    codes = "".join(f"{byte:08b}" for byte in message[4 * chunks :])
    for at in range(chunks * keep):
        low, width = _range(message[4 * (at // keep) :], bits)
        place, rest = divmod(int(codes[at * length : (at + 1) * length], 2), 2**bits)
        rows[at // keep, min(place, chunk - 1)] = (low + F(rest // 2 + 0.5) * width) * F(-1 if rest % 2 else 1)
    return bounded(rows.ravel()[:size])


def _kept(size: int, share: float) -> tuple[int, int]:
    """Return how many values plain top-k sends, and the bits of a place."""
    return max(1, round(share * size)), max(1, (size - 1).bit_length())


def _range(raw: bytes, bits: int) -> tuple[np.float32, np.float32]:
    """Return the lower end of a chunk's magnitudes, and the width of a level."""
    low, high = (np.uint32(half << 16).view(F) for half in unpack_from("<HH", raw))
    return low, (high - low) / F(2 ** (bits - 1))


def fold(rows: np.ndarray) -> Any:
    """Return the sum of rows: the second half is added to the first, and an odd last row to row 0."""
    while len(rows) > 1:
        half = len(rows) // 2
        folded = rows[:half] + rows[half : 2 * half]
        if len(rows) % 2:
            folded[0] += rows[-1]
        rows = folded
    return rows[0]


def centered_clip(rows: np.ndarray, radius: float) -> np.ndarray:
    """Return the aggregate of rows (n, d) with d up to 2^23."""
    factors, _ = clip_factors(rows, radius)
    return np.asarray(fold(rows.astype(float) * (factors / fold(factors))[:, None]), F)


def clip_factors(rows: np.ndarray, radius: float) -> tuple[np.ndarray, np.ndarray]:
    """Return the pulls of the last iteration, and the lengths of the rounded rows."""
    rows = rows.astype(float)
    units = np.ldexp(1.0, np.frexp(abs(rows).max(axis=1))[1] - 15)
    whole = np.rint(rows / units[:, None]).astype(np.int64)
    gram = whole @ whole.T * units * units[:, None]
    squares, shares = gram.diagonal(), np.zeros(len(rows))
    distances = np.sqrt(squares)
    for _ in range(500):
        pulls = np.minimum(1, radius / np.maximum(distances, 1e-30))
        before, shares = shares, pulls / fold(pulls)
        if (abs(shares - before) <= 1e-6 * shares).all():
            break
        images = fold(gram * shares[:, None])
        distances = np.sqrt(np.maximum(squares - 2 * images + fold(images * shares), 0))
    return pulls, np.sqrt(squares)


# ---- the optimiser of the protocol's steps


def learning_rate(t: int, name: str, initial: float, params: dict[str, Any]) -> Any:
    """Return the rate after t steps."""
    if name == "cosine":
        steps, final = params["steps"], params.get("final", 0.0)
        return op.add(final, op.mul((initial - final) / 2, op.add(1, op.cos(op.mul(pi / steps, min(t, steps))))))
    if name == "step":
        return op.mul(initial, op.power(F(params.get("factor", 0.1)), np.floor(op.div(t, params["every"]))))
    return initial


class State(NamedTuple):
    """Weights, the optimiser's moments, and its number of steps; with overlap, forecast and last aggregate."""

    x: np.ndarray
    m: np.ndarray
    v: np.ndarray
    t: int = 0
    ahead: tuple[np.ndarray, ...] = ()

    def step(self, g: np.ndarray, name: str, params: dict[str, Any], schedule: dict[str, Any]) -> State:
        """Return the state after a step along g."""
        (x, m, v, t, _), g = self._replace(x=op.flush(self.x)), op.flush(g)
        if name == "momentum":
            beta, g = params.get("beta", 0.9), op.add(g, op.mul(params.get("decay", 0.0), x))
            m = op.add(g, op.mul(beta, m))
            g = op.add(g, op.mul(beta, m)) if params.get("nesterov") else m
        elif name == "adam":
            b1, b2 = params.get("b1", 0.9), params.get("b2", 0.999)
            m, v = op.add(op.mul(b1, m), op.mul(1 - b1, g)), op.add(op.mul(b2, v), op.mul(1 - b2, op.mul(g, g)))
            mean, square = (op.div(each, op.sub(1, op.power(F(b), F(t + 1)))) for each, b in [(m, b1), (v, b2)])
            g = op.div(mean, op.add(op.sqrt(square), params.get("eps", 1e-3)))
        x = op.add(x, op.mul(-learning_rate(t, **schedule), g))
        return State(op.flush(x), op.flush(m), op.flush(v), t + 1)

    def optimiser_bin(self, name: str) -> bytes:
        """Return the bytes of the optimiser's state."""
        count = pack("<cBQi", b"i", 4, 1, self.t)
        m, v, *ahead = (pack("<cBQ", b"f", 4, len(each)) + vector(each) for each in (self.m, self.v, *self.ahead))
        moments = {"sgd": b"", "momentum": m, "adam": count + m + v}[name]
        return b"".join([b"simdfl.opt.v1", *ahead, moments, count])
