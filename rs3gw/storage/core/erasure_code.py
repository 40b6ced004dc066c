"""Encodes and decodes one stripe at a time with ISA-L's Reed-Solomon code, through pyeclib.

A *stripe* is a section of an object's bytes. The code splits it into `k` data blocks, numbered from
0, and computes parity blocks with the numbers from `k` on. Any `k` blocks restore the stripe.

The library decodes damaged blocks without an error, so give it only blocks that were checked.
"""

import hashlib
from collections.abc import Collection, Mapping
from functools import cache, lru_cache
from itertools import combinations
from typing import Any

from rs3gw.storage.core.pieces import K_MAX, PARITY_MAX, Block

# Before each of the library's fragments. It names the library's version, so it is not stored.
_HEADER_BYTES = 80
_TEST_STRIPE = hashlib.shake_128(b"rs3gw").digest(4099)
_TEST_DIGEST = "02f93964e5cf31550268a91700a1296b3b66611c21cf140560742551fdc4c8e4"


class CodeBroken(OSError):
    """The library is missing, or computes other bytes than the format has."""


def encode(k: int, stripe: bytes, numbers: Collection[int]) -> dict[int, Block]:
    """Return the blocks of these pieces."""
    if k == 1:
        return dict.fromkeys(numbers, stripe)
    self_test()
    return _encode(k, stripe, numbers)


def encode_checked(k: int, stripe: bytes, numbers: Collection[int]) -> dict[int, Block]:
    """Encode a stripe like `encode`, and verify each parity block by decoding the stripe again.

    Raises:
        CodeBroken: The parity blocks do not restore the stripe.
    """
    size_bytes = -(-len(stripe) // k)
    padded = memoryview(stripe.ljust(k * size_bytes, b"\0"))
    blocks: dict[int, Block] = {n: padded[n * size_bytes : (n + 1) * size_bytes] for n in range(k)}
    parity = [number for number in numbers if number >= k]
    blocks |= encode(k, stripe, parity) if parity else {}
    for first in range(0, len(parity), k):
        # Decode from up to k parity blocks at a time, filled up to k with data blocks.
        chosen = [*parity[first : first + k], *range(k)][:k]
        if decode(k, {number: blocks[number] for number in chosen}, len(stripe)) != stripe:
            raise CodeBroken(
                "The parity that was just computed does not give the data back. Test the memory "
                "of this machine."
            )
    return {number: blocks[number] for number in numbers}


def decode(k: int, blocks: Mapping[int, Block], stripe_bytes: int) -> bytes:
    """Return a stripe from the blocks of at least k pieces, by their numbers."""
    self_test()
    return _decode(k, blocks, stripe_bytes)


@cache
def self_test() -> None:
    """Raise `CodeBroken` unless this machine codes a known stripe to the known pieces, and back."""
    digest, is_decoded = hashlib.sha256(), True
    try:
        for k in range(2, K_MAX + 1):
            blocks = _encode(k, _TEST_STRIPE, range(k + PARITY_MAX))
            digest.update(b"".join(blocks.values()))
            for numbers in combinations([*range(k + 2), max(blocks)], k):
                some = {number: blocks[number] for number in numbers}
                is_decoded &= _decode(k, some, len(_TEST_STRIPE)) == _TEST_STRIPE
    except ModuleNotFoundError as error:
        raise CodeBroken(_advice("is not installed")) from error
    except Exception as error:
        raise CodeBroken(_advice(f"does not work ({error})")) from error
    if not is_decoded or digest.hexdigest() != _TEST_DIGEST:
        raise CodeBroken(_advice("computes wrong bytes"))


def works() -> bool:
    """Return whether the library is installed and passes its self-test."""
    try:
        self_test()
    except CodeBroken:
        return False
    return True


def _advice(problem: str) -> str:
    return f"The library for erasure coding {problem}. Install pyeclib from its wheel."


def _encode(k: int, stripe: bytes, numbers: Collection[int]) -> dict[int, Block]:
    fragments = _driver(k, _parity_for(k, numbers)).encode(stripe)
    return {number: memoryview(fragments[number])[_HEADER_BYTES:] for number in numbers}


def _decode(k: int, blocks: Mapping[int, Block], stripe_bytes: int) -> bytes:
    numbers = sorted(blocks)[:k]
    parity = _parity_for(k, numbers)
    headers = _headers(k, parity, stripe_bytes)
    return bytes(_driver(k, parity).decode([headers[n] + blocks[n] for n in numbers]))


def _parity_for(k: int, numbers: Collection[int]) -> int:
    """A piece is the same however many others there are."""
    return max(1, max(numbers) + 1 - k)


@lru_cache(maxsize=64)
def _headers(k: int, parity: int, stripe_bytes: int) -> list[bytes]:
    return [one[:_HEADER_BYTES] for one in _driver(k, parity).encode(bytes(stripe_bytes))]


@cache
def _driver(k: int, parity: int) -> Any:
    from pyeclib.ec_iface import ECDriver

    return ECDriver(k=k, m=parity, ec_type="isa_l_rs_cauchy")
