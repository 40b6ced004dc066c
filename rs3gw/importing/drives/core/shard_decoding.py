"""Rebuilds one block of an object from the shards of MinIO's Reed-Solomon code.

MinIO cuts each block into `k` data shards, computes further parity shards, and stores each shard
with a checksum on another drive. Byte by byte, shard `n` is the value at `n` of one polynomial over
the finite field GF(256). So any `k` shards give all others.

A spare shard beyond those `k` shows whether they are intact: it must equal the value computed from
them. That test is much faster than the shards' own checksums (HighwayHash in pure Python), which
are therefore only the last resort.
"""

from collections.abc import Iterable, Mapping
from functools import cache
from itertools import islice
from typing import NamedTuple

from rs3gw.importing.drives.core import highway_hash

# The polynomial that defines the field. The tables of the powers of 2 and of their logarithms turn
# a multiplication in the field into an addition of exponents.
_POLYNOMIAL = 0x11D
_POWERS = [1]
for _ in range(254):
    _POWERS.append(_POWERS[-1] << 1 ^ (_POLYNOMIAL if _POWERS[-1] & 0x80 else 0))
_LOGARITHMS = {power: exponent for exponent, power in enumerate(_POWERS)}


class TooFewShards(ValueError):
    """So many drives are missing or damaged that a block cannot be rebuilt."""


class Shard(NamedTuple):
    """One drive's share of a block, with its stored checksum; `number` counts from 0."""

    number: int
    checksum: bytes
    data: bytes


def decode(shards: Iterable[Shard], k: int, *, is_strict: bool) -> bytes:
    """Return a block, including the padding that fills its last data shard.

    Args:
        shards: The available shards. No more are consumed than needed, so they can be read lazily.
        k: The number of data shards.
        is_strict: Whether to verify the slow checksums if there is no spare shard. If False, the
            caller must verify the bytes by other means.

    Raises:
        TooFewShards: Fewer than `k` shards are intact.
    """
    rest = iter(shards)
    taken = list(islice(rest, k + 1))
    is_left_to_caller = len(taken) == k and not is_strict
    if not is_left_to_caller and not _are_consistent(taken, k):
        taken = _intact([*taken, *rest], k)
    known = {shard.number: shard.data for shard in taken[:k]}
    return b"".join(known.get(number) or _value_at(number, known) for number in range(k))


def _intact(shards: list[Shard], k: int) -> list[Shard]:
    """Return at least `k` undamaged shards, or raise `TooFewShards`.

    With two spare shards, a single damaged shard is found by leaving out each shard in turn.
    Otherwise the checksums decide.
    """
    first = shards[: k + 2]
    if len(first) == k + 2:
        for suspect in first:
            others = [shard for shard in first if shard is not suspect]
            if _are_consistent(others, k):
                return others
    good = list(islice((one for one in shards if highway_hash.digest(one.data) == one.checksum), k))
    if len(good) < k:
        raise TooFewShards(f"only {len(good)} of the {k} shards that it needs are intact")
    return good


def _are_consistent(shards: list[Shard], k: int) -> bool:
    """Return whether there is a spare shard, and the first `k` shards predict its bytes."""
    if len(shards) <= k:
        return False
    known, spare = {shard.number: shard.data for shard in shards[:k]}, shards[k]
    return _value_at(spare.number, known) == spare.data


def _value_at(x: int, known: Mapping[int, bytes]) -> bytes:
    """Compute shard `x` from the known shards, given by number, by Lagrange interpolation.

    In this field, adding and subtracting are both XOR. For speed, a whole shard is multiplied with
    one `translate`, and added as one large integer.
    """
    total = 0
    for number, data in known.items():
        others = (other for other in known if other != number)
        exponent = sum(_LOGARITHMS[x ^ other] - _LOGARITHMS[number ^ other] for other in others)
        total ^= int.from_bytes(data.translate(_products(exponent % 255)))
    return total.to_bytes(len(next(iter(known.values()))))


@cache
def _products(exponent: int) -> bytes:
    """Return the table for `bytes.translate` that multiplies each byte by 2 to this power."""
    return bytes([0, *(_POWERS[(_LOGARITHMS[byte] + exponent) % 255] for byte in range(1, 256))])
