# pragma version 0.4.3
"""
@title The verifier that registry and beacon call on a real chain
@notice Connects them to pvss_bls12381.vy, for sharings of one secret.
@dev That contract takes the y coordinate of every element as a hint, and transactions carry compressed elements
    alone. So each y is computed here, by a modular square root for about 37,000 gas. The gas model does not charge
    that; it matters for registrations and recoveries only. Fraud proofs for dealings are not connected.
"""

import bits
import pvss_bls12381 as pvss

exports: (pvss.possession, pvss.opening, pvss.recovery, pvss.output)

interface Pvss:
    def possession(context: Bytes[128], key: Bytes[48], y: uint256[2], proof: Bytes[64]) -> bool: view
    def opening(commitment: Bytes[48], secret: uint256) -> bool: view
    def recovery(
        context: Bytes[128],
        n: uint256,
        receivers: DynArray[uint256, 64],
        keys: Bytes[3072],
        key_ys: DynArray[uint256[2], 64],
        transcript: Bytes[16384],
        encrypted_ys: DynArray[uint256[2], 64],
        shares: Bytes[7168],
        share_ys: DynArray[uint256[2], 64],
    ) -> (bool, Bytes[48]): view
    def output(
        run: bytes32, index: uint256, secret_sum: uint256, recovered: DynArray[Bytes[48], 16],
        ys: DynArray[uint256[2], 16]
    ) -> bytes32: view

interface Registry:
    def keys(peer: uint256, half: uint256) -> bytes32: view

interface Beacon:
    def receivers(epoch: uint256) -> uint256: view

# (p + 1) / 4, the exponent of a square root in the field.
ROOT: constant(Bytes[48]) = x"0680447a8e5ff9a692c6e9ed90d2eb35d91dd2e13ce144afd9cc34a83dac3d8907aaffffac54ffffee7fbfffffffeaab"

EPOCH_OUTPUTS: immutable(uint256)
REGISTRY: immutable(address)
BEACON: immutable(address)


@deploy
def __init__(epoch_outputs: uint256, registry: address, beacon: address):
    """
    @notice Link the contracts that know the receivers of a dealing, and their keys.
    """
    EPOCH_OUTPUTS = epoch_outputs
    REGISTRY = registry
    BEACON = beacon


@internal
@view
def _y(element: Bytes[48]) -> uint256[2]:
    """
    @notice Return the y of a compressed element. If there is none, the precompiles reject the result.
    """
    first: uint256 = convert(extract32(element, 0), uint256)
    cube: uint256[2] = pvss._power([(first >> 128) & pvss.HI_MASK, convert(extract32(element, 16), uint256)], 0x03)
    low: uint256 = unsafe_add(cube[1], 4)
    root: Bytes[48] = raw_call(pvss.MODEXP, concat(
        convert(48, bytes32), convert(48, bytes32), convert(48, bytes32),
        convert(convert(cube[0] + convert(low < 4, uint256), uint128), bytes16), convert(low, bytes32), ROOT,
        convert(convert(pvss.FIELD_HI, uint128), bytes16), convert(pvss.FIELD_LO, bytes32)),
        max_outsize=48, is_static_call=True)
    y: uint256[2] = [convert(extract32(root, 0), uint256) >> 128, convert(extract32(root, 16), uint256)]
    if pvss._is_larger(y) == (first >> 253) & 1:
        return y
    return [pvss.FIELD_HI - y[0] - convert(y[1] > pvss.FIELD_LO, uint256), unsafe_sub(pvss.FIELD_LO, y[1])]


@internal
@pure
def _element(high: bytes32, low: bytes32) -> Bytes[48]:
    """
    @notice Return an element from the two words in which contracts store it.
    """
    return concat(high, slice(low, 0, 16))


@internal
@view
def _key(receivers: uint256, number: uint256) -> Bytes[48]:
    """
    @notice Return the key of a receiver, numbered from 1 among those of a bit mask.
    """
    rest: uint256 = receivers
    for _: uint256 in range(number - 1, bound=64):
        rest &= rest - 1
    peer: uint256 = bits.position(rest & unsafe_sub(0, rest))
    return self._element(staticcall Registry(REGISTRY).keys(peer, 0), staticcall Registry(REGISTRY).keys(peer, 1))


@external
@view
def verify_possession(context: Bytes[52], key: Bytes[48], proof: Bytes[64]) -> bool:
    """
    @notice Return whether a proof shows that the secret behind a key is known.
    """
    return staticcall Pvss(self).possession(context, key, self._y(key), proof)


@external
@view
def check_opening(context: Bytes[52], commitment: Bytes[48], secret: uint256) -> bool:
    """
    @notice Return whether a secret opens its commitment.
    """
    return staticcall Pvss(self).opening(commitment, secret)


@external
@view
def recover_secret(
    context: Bytes[52],
    keys_digest: bytes32,
    n_keys: uint256,
    threshold: uint256,
    transcript: Bytes[16384],
    receivers: DynArray[uint256, 64],
    shares: DynArray[Bytes[112], 64],
    coordinate: uint256,
) -> (bytes32, bytes32):
    """
    @notice Return the secret that proven shares recover, in two words; zeros if one of them is wrong.
    """
    assert coordinate == 0, "packed sharings are not verified"
    output: uint256 = bits.reverse(convert(convert(slice(context, 36, 8), bytes32), uint256))
    dealt_to: uint256 = staticcall Beacon(BEACON).receivers(output // EPOCH_OUTPUTS)
    keys: Bytes[3072] = b""
    joined: Bytes[7168] = b""
    key_ys: DynArray[uint256[2], 64] = []
    encrypted_ys: DynArray[uint256[2], 64] = []
    share_ys: DynArray[uint256[2], 64] = []
    for k: uint256 in range(threshold, bound=64):
        key: Bytes[48] = self._key(dealt_to, receivers[k])
        keys = concat(convert(keys, Bytes[3024]), key)
        joined = concat(convert(joined, Bytes[7056]), shares[k])
        key_ys.append(self._y(key))
        encrypted_ys.append(self._y(slice(transcript, 48 * receivers[k], 48)))
        share_ys.append(self._y(slice(shares[k], 0, 48)))
    is_right: bool = False
    secret: Bytes[48] = b""
    is_right, secret = staticcall Pvss(self).recovery(
        context, n_keys, receivers, keys, key_ys, transcript, encrypted_ys, joined, share_ys)
    if not is_right:
        return empty(bytes32), empty(bytes32)
    return extract32(secret, 0), convert(slice(secret, 32, 16), bytes32)


@external
@view
def beacon_output(run: bytes32, output: uint256, secret_sum: uint256, recovered: DynArray[bytes32, 32]) -> bytes32:
    """
    @notice Return an output of the beacon from the sum of the revealed secrets and up to 16 recovered ones.
    """
    secrets: DynArray[Bytes[48], 16] = []
    ys: DynArray[uint256[2], 16] = []
    for k: uint256 in range(len(recovered) // 2, bound=16):
        secrets.append(self._element(recovered[2 * k], recovered[2 * k + 1]))
        ys.append(self._y(secrets[k]))
    return staticcall Pvss(self).output(run, output, secret_sum, secrets, ys)
