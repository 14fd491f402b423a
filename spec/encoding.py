"""Bytes, hashes, the beacon's output and random streams, as the specification has them."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from hashlib import sha256, shake_128
from math import factorial, prod
from struct import pack
from typing import Any

import numpy as np

IDEAL_ORDER, IDEAL_H = 2**31 - 1, 0x77847A6A
# The field of BLS12-381, and the order and the second generator h of its group G1.
P = 0x1A0111EA397FE69A4B1BA7B6434BACD764774B84F38512BF6730D2A0F6B0F6241EABFFFEB153FFFFB9FEFFFFFFFFAAAB
ORDER = 0x73EDA753299D7D483339D80809A1D80553BDA402FFFE5BFEFFFFFFFF00000001
H = (
    0x151726270C6987F5067D9693498890CC0FC1E7CAAFB250969D58B18B2770FA304A0922C85E70CAF9432194261C008569,
    0x0D0D8702CFB5BDF721A4293D01FA7D80D3442B5457C8A9E4D2520AB1F4D6BF28D6D2704312587208FD09D4AD29285480,
)


def framed(tag: str, *parts: bytes) -> bytes:
    """Return tag and parts, each behind its length."""
    return b"".join(pack("<Q", len(part)) + part for part in (tag.encode(), *parts))


def tagged(tag: str, *parts: bytes) -> bytes:
    """Return H(tag, parts)."""
    return sha256(framed(tag, *parts)).digest()


def words(count: int, tag: str, *parts: bytes) -> list[int]:
    """Return the first 64-bit words of X(tag, parts)."""
    return list(np.frombuffer(shake_128(framed(tag, *parts)).digest(8 * count), "<u8").tolist())


def integers(drawn: list[int], bound: int) -> np.ndarray:
    """Return an integer below the bound for each word."""
    return np.array([word * bound >> 64 for word in drawn])


def vector(values: np.ndarray) -> bytes:
    """Return float32 numbers without -0."""
    return (values.astype("<f4") + np.float32(0)).tobytes()


def canonical_json(value: Any) -> bytes:
    """Return JSON with sorted keys and no spaces."""
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()


def merkle(leaves: list[bytes]) -> bytes:
    """Return the Merkle root, which also binds the number of leaves."""
    level = [sha256(b"\0" + leaf).digest() for leaf in leaves]
    while len(level) > 1:
        pairs = [level[at : at + 2] for at in range(0, len(level), 2)]
        level = [sha256(b"\1" + b"".join(pair)).digest() if len(pair) == 2 else pair[0] for pair in pairs]
    return sha256(b"\2" + pack("<Q", len(leaves)) + level[0]).digest()


def beacon_output(group: str, run: bytes, number: int, secret: int, recovered: Iterable[bytes] = ()) -> bytes:
    """Return an output from the sum of the secrets that were revealed for it, and the recovered points."""
    terms = [(1, point) for point in (secret_point(group, secret), *recovered)]
    return tagged("BEACON", run, pack("<Q", number), _combine(group, terms))


def secret_point(group: str, secret: int) -> bytes:
    """Return secret · h."""
    return _combine(group, [(secret, IDEAL_H.to_bytes(4) if group == "ideal" else _compressed(H))])


def recovered_point(group: str, shares: Mapping[int, bytes]) -> bytes:
    """Return the point of an unpacked secret: the interpolation at 0 of its shares, given by receiver."""
    order = IDEAL_ORDER if group == "ideal" else ORDER
    weights = (prod(j * pow(j - i, -1, order) for j in shares if j != i) % order for i in shares)
    return _combine(group, zip(weights, shares.values(), strict=True))


def _combine(group: str, terms: Iterable[tuple[int, bytes]]) -> bytes:
    """Return the sum of multiples of encoded points."""
    if group == "ideal":
        return (sum(factor * int.from_bytes(raw[:4]) for factor, raw in terms) % IDEAL_ORDER).to_bytes(4) * 12
    total = None
    for factor, raw in terms:
        x = int.from_bytes(raw[:48]) % (1 << 381)
        y = pow(x**3 + 4, (P + 1) // 4, P)
        point = x, y if (2 * y > P) == bool(raw[0] & 32) else P - y
        for bit in reversed(f"{factor:b}" if x else ""):  # double and add
            if bit == "1":
                total = _add_points(*total, *point) if total else point
            point = _add_points(*point, *point)
    return _compressed(total)


def _compressed(point: tuple[int, int] | None) -> bytes:
    return (3 << 382 if point is None else 1 << 383 | (2 * point[1] > P) << 381 | point[0]).to_bytes(48)


def _add_points(x: int, y: int, u: int, v: int) -> tuple[int, int]:
    slope = 3 * x * x * pow(2 * y, -1, P) if x == u else (v - y) * pow(u - x, -1, P)
    third = (slope * slope - x - u) % P
    return third, (slope * (x - third) - y) % P


def log64(x: np.ndarray) -> np.ndarray:
    """Return the logarithm in float64."""
    exponent = np.frexp(x)[1] - (np.frexp(x)[0] < 0.75)
    m = np.ldexp(x, -exponent)
    s, series = (m - 1) / (m + 1), np.zeros(len(x))
    for k in reversed(range(12)):
        series = series * (s * s) + 2 / (2 * k + 1)
    return np.asarray(exponent * 0.6931471805599453 + s * series)


def exp64(x: np.ndarray) -> np.ndarray:
    """Return e^x in float64."""
    k, series = np.rint(x / 0.6931471803691238), np.zeros(len(x))
    r = x - k * 0.6931471803691238 - k * 1.9082149292705877e-10
    for n in reversed(range(14)):
        series = series * r + 1 / factorial(n)
    return np.asarray(np.ldexp(series, k.astype(int)))


class Stream:
    """The draws of one name under a run's seed."""

    def __init__(self, seed: int, name: str) -> None:
        self._key = sha256(f"simdfl.rng.v1{seed}/s".encode() + pack("<I", len(name)) + name.encode()).digest()
        self._draws = 0

    def draw(self, count: int) -> list[int]:
        """Return the first words of the next draw."""
        self._draws += 1
        return words(count, "simdfl.stream", self._key, pack("<Q", self._draws - 1))

    def uniform(self, count: int) -> np.ndarray:
        """Return numbers in [0, 1)."""
        return np.array([(word >> 11) / 2**53 for word in self.draw(count)])

    def permutation(self, count: int) -> list[int]:
        """Return the integers below a count, sorted by their words."""
        return sorted(range(count), key=self.draw(count).__getitem__)

    def normal(self, *shape: int) -> np.ndarray:
        """Return normal numbers by the polar method."""
        u, v = (2 * self.uniform(2 * prod(shape) + 200) - 1).reshape(-1, 2).T
        s = u * u + v * v
        u, v, s = (each[(s > 0) & (s < 1)] for each in (u, v, s))
        factor = np.sqrt(-2 * log64(s) / s)
        return np.stack([u * factor, v * factor], axis=1).ravel()[: prod(shape)].reshape(shape)

    def dirichlet(self, alpha: np.ndarray) -> np.ndarray:
        """Return Dirichlet shares, from gamma variables by Marsaglia and Tsang's method."""
        logs, waiting = np.zeros(len(alpha)), np.arange(len(alpha))
        while len(waiting):
            d = alpha[waiting] + 1 - 1 / 3
            x, u = self.normal(len(d)), 1 - self.uniform(len(d))
            c = 1 + x / (3 * np.sqrt(d))
            v = c * c * c
            log_v = log64(np.where(v > 0, v, 1))
            logs[waiting] = log64(d) + log_v
            waiting = waiting[(v <= 0) | (log64(u) >= x * x / 2 + d * (1 - v + log_v))]
        logs = logs + log64(1 - self.uniform(len(alpha))) / alpha
        weights = exp64(np.maximum(logs - logs.max(), -700))
        return np.asarray(weights / np.cumsum(weights)[-1])
