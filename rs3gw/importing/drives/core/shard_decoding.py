"""Rebuilds one block of an object from the shards of MinIO's Reed-Solomon code.

`version_reads` calls `decode` for each block when rs3gw reads an object directly from the drives of
a MinIO server. Some drives may be missing or damaged.

MinIO cuts each block into `k` data shards, numbered 0 to `k` - 1, and computes parity shards with
the following numbers. It stores each shard, with a checksum, on a separate drive. For each byte
offset, the shards' bytes are values of one polynomial over the finite field GF(256): shard `n` has
the value at `n`. So any `k` shards determine all other shards by interpolation.

Damage is detected with a *spare*, one more shard than the `k` that are needed: the spare must equal
the shard that is computed from those `k`. This test is much faster than the shards' own checksums
(HighwayHash in pure Python), which are therefore only the last resort.
"""

from collections.abc import Iterable, Mapping
from functools import cache
from itertools import islice
from typing import NamedTuple

from rs3gw.importing.drives.core import highway_hash

# The modulus that defines multiplication in GF(256): x^8 + x^4 + x^3 + x^2 + 1.
_POLYNOMIAL = 0x11D
# Each byte except 0 is a power of 2 in this field. `_POWERS[e]` is 2 to the power of `e`, and
# `_LOGARITHMS` is the inverse table. They turn a multiplication into an addition of exponents. The
# powers repeat after 255 steps, so exponents are taken modulo 255.
_POWERS = [1]
for _ in range(254):
    # Double the last power. If that overflows a byte, reduce it by the modulus.
    _doubled = _POWERS[-1] << 1
    _POWERS.append(_doubled ^ _POLYNOMIAL if _doubled > 0xFF else _doubled)
_LOGARITHMS = {power: exponent for exponent, power in enumerate(_POWERS)}


class TooFewShards(ValueError):
    """So many drives are missing or damaged that a block cannot be rebuilt."""


class Shard(NamedTuple):
    """One drive's part of a block, with its stored checksum; `number` counts from 0."""

    number: int
    checksum: bytes
    data: bytes


def decode(shards: Iterable[Shard], k: int, *, is_strict: bool) -> bytes:
    """Return a block, including the padding that fills its last data shard.

    Args:
        shards: The available shards. Only the first `k` + 1 are consumed unless they disagree, so
            an iterator can save the reads of the others.
        k: The number of data shards.
        is_strict: What to do if exactly `k` shards are available, so that there is no spare. If
            True, their slow checksums are verified. If False, the shards are used unchecked, and
            the caller must verify the bytes by other means.

    Raises:
        TooFewShards: Fewer than `k` shards are intact.
    """
    unread = iter(shards)
    # Take `k` shards and, if there is one, a spare.
    chosen = list(islice(unread, k + 1))
    caller_verifies = len(chosen) == k and not is_strict
    are_usable = caller_verifies or _are_consistent(chosen, k)
    if not are_usable:
        chosen = _intact([*chosen, *unread], k)
    known = {shard.number: shard.data for shard in chosen[:k]}
    # The block is the concatenation of the data shards. Missing data shards are computed.
    return b"".join(known.get(number) or _value_at(number, known) for number in range(k))


def _intact(shards: list[Shard], k: int) -> list[Shard]:
    """Return at least `k` undamaged shards, or raise `TooFewShards`.

    With two spares, a single damaged shard is found by leaving out each shard in turn, until the
    others are consistent. With fewer spares or more damage, the checksums decide.
    """
    candidates = shards[: k + 2]
    has_two_spares = len(candidates) == k + 2
    if has_two_spares:
        for suspect in candidates:
            others = [shard for shard in candidates if shard is not suspect]
            if _are_consistent(others, k):
                return others
    # The generator is lazy, so no more checksums are computed once `k` shards have passed.
    verified = (shard for shard in shards if highway_hash.digest(shard.data) == shard.checksum)
    good = list(islice(verified, k))
    if len(good) < k:
        raise TooFewShards(f"only {len(good)} of the {k} shards that it needs are intact")
    return good


def _are_consistent(shards: list[Shard], k: int) -> bool:
    """Return whether there is a spare shard, and the first `k` shards predict its bytes."""
    if len(shards) <= k:
        return False
    known = {shard.number: shard.data for shard in shards[:k]}
    spare = shards[k]
    return _value_at(spare.number, known) == spare.data


def _value_at(x: int, known: Mapping[int, bytes]) -> bytes:
    """Compute shard `x` from the known shards, given by number, by Lagrange interpolation.

    The result is the sum of the known shards, each multiplied by a weight. The weight of the shard
    `number` is the product of `(x - other) / (number - other)` over all other known numbers.

    In this field, adding and subtracting are both XOR. For speed, a whole shard is multiplied with
    one `translate`, and added as one large integer.
    """
    total = 0
    for number, data in known.items():
        others = (other for other in known if other != number)
        # The weight's logarithm: the product becomes a sum, and each division a subtraction.
        weight_exponent = sum(
            _LOGARITHMS[x ^ other] - _LOGARITHMS[number ^ other] for other in others
        )
        weighted_shard = data.translate(_products(weight_exponent % 255))
        total ^= int.from_bytes(weighted_shard)
    shard_length = len(next(iter(known.values())))
    return total.to_bytes(shard_length)


@cache
def _products(exponent: int) -> bytes:
    """Return the table for `bytes.translate` that multiplies each byte by 2 to this power."""
    # The byte 0 has no logarithm, and its product is always 0.
    return bytes([0, *(_POWERS[(_LOGARITHMS[byte] + exponent) % 255] for byte in range(1, 256))])
