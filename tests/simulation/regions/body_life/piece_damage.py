"""Stores objects as 2+2 pieces, and damages their files."""

import contextlib
from unittest.mock import patch

from rs3gw.storage.core import erasure_code


@contextlib.contextmanager
def wrong_parity(which=0, *, after_bytes=0):
    """The code flips a bit in the first or second parity block, once it has coded so many bytes."""
    encode, coded_bytes = erasure_code.encode, []

    def encode_wrongly(k, stripe, numbers):
        blocks = encode(k, stripe, numbers)
        if k > 1 and k + which in blocks and sum(coded_bytes) >= after_bytes:
            right = bytes(blocks[k + which])
            blocks[k + which] = bytes([right[0] ^ 1]) + right[1:]
        coded_bytes.append(len(stripe))
        return blocks

    with patch.object(erasure_code, "encode", encode_wrongly):
        yield


def flip(path, position):
    data = bytearray(path.read_bytes())
    data[position] ^= 1
    path.write_bytes(data)


def put_coded(region, count=1):
    keys = [region.put() for _ in range(count)]
    region.wait_for_forms(large={2: 4}, small={})
    region.wait()
    return keys
