"""A set of the rows of a block: a number with a bit for each row."""

import base64
from collections.abc import Iterable, Iterator

import zstandard


def to_text(bits: int) -> str:
    plain = bits.to_bytes(-(-bits.bit_length() // 8), "little")
    return base64.b64encode(zstandard.compress(plain, 1)).decode() if bits else ""


def from_text(text: str) -> int:
    return int.from_bytes(zstandard.decompress(base64.b64decode(text)), "little") if text else 0


def positions(bits: int) -> Iterator[int]:
    digits, position = f"{bits:b}"[::-1], -1
    while (position := digits.find("1", position + 1)) >= 0:
        yield position


def without[T](rows: Iterable[T], bits: int) -> list[T]:
    left_out = set(positions(bits))
    return [row for position, row in enumerate(rows) if position not in left_out]
