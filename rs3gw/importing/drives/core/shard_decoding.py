"""Computes a block of an object from the shards of MinIO's erasure code.

Byte by byte, shard `n` is the value at `n` of one polynomial over GF(256). The first `k` shards are
the block itself, so any `k` shards give all others, and one more shows whether they are intact.
"""

from collections.abc import Iterable, Mapping
from functools import cache
from itertools import islice
from typing import NamedTuple

from rs3gw.importing.drives.core import highway_hash

_POLYNOMIAL = 0x11D
_POWERS = [1]
for _ in range(254):
    _POWERS.append(_POWERS[-1] << 1 ^ (_POLYNOMIAL if _POWERS[-1] & 0x80 else 0))
_LOGARITHMS = {power: exponent for exponent, power in enumerate(_POWERS)}


class TooFewShards(ValueError):
    """More drives are missing or damaged than the code can bear."""


class Shard(NamedTuple):
    """What one drive has of a block; `number` counts from 0."""

    number: int
    checksum: bytes
    data: bytes


def decode(shards: Iterable[Shard], k: int, *, is_strict: bool) -> bytes:
    """Return a block with its padding, and take no more of `shards` than needed.

    Args:
        is_strict: Without a spare shard, verify the slow checksums. Otherwise the caller must check
            the bytes.

    Raises:
        TooFewShards: Fewer than `k` are intact.
    """
    rest = iter(shards)
    taken = list(islice(rest, k + 1))
    if not (_are_consistent(taken, k) or (len(taken) == k and not is_strict)):
        taken = _intact([*taken, *rest], k)
    known = {shard.number: shard.data for shard in taken[:k]}
    return b"".join(known.get(number) or _value_at(number, known) for number in range(k))


def _intact(shards: list[Shard], k: int) -> list[Shard]:
    first = shards[: k + 2]
    for suspect in first if len(first) == k + 2 else ():
        if _are_consistent(others := [one for one in first if one is not suspect], k):
            return others
    good = list(islice((one for one in shards if highway_hash.digest(one.data) == one.checksum), k))
    if len(good) < k:
        raise TooFewShards(f"only {len(good)} of the {k} shards that it needs are intact")
    return good


def _are_consistent(shards: list[Shard], k: int) -> bool:
    if len(shards) <= k:
        return False
    known, spare = {shard.number: shard.data for shard in shards[:k]}, shards[k]
    return _value_at(spare.number, known) == spare.data


def _value_at(x: int, known: Mapping[int, bytes]) -> bytes:
    """Interpolate as Lagrange does; in this field, adding and subtracting are XOR."""
    total = 0
    for number, data in known.items():
        others = (other for other in known if other != number)
        exponent = sum(_LOGARITHMS[x ^ other] - _LOGARITHMS[number ^ other] for other in others)
        total ^= int.from_bytes(data.translate(_products(exponent % 255)))
    return total.to_bytes(len(next(iter(known.values()))))


@cache
def _products(exponent: int) -> bytes:
    return bytes([0, *(_POWERS[(_LOGARITHMS[byte] + exponent) % 255] for byte in range(1, 256))])
