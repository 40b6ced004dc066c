"""Computes HighwayHash-256 with MinIO's fixed key, in pure Python.

MinIO splits an object into shards, one for each drive, and stores this checksum before each block
of a shard, to detect bit rot. The import from MinIO's drives calls `digest` to verify such a block.
This implementation hashes only a few megabytes a second, so the import uses it only where no faster
check can tell which shard is damaged.

The state consists of four vectors (`v0`, `v1`, `mul0`, `mul1`) of four 64-bit "lanes" each, and the
input is mixed in as "packets" of 32 bytes. The names, the constants and the order of operations are
prescribed by the HighwayHash algorithm. Only the key is MinIO's choice.
"""

import struct
from collections.abc import Sequence

DIGEST_BYTES = 32
# Converts between 32 bytes and four little-endian lanes, for packets and vectors alike.
_PACKET = struct.Struct("<4Q")
_KEY = bytes.fromhex("4be734fa8e238acd263e83e6bb968552040f935da39f441497e09d1322de36a0")
# The initial values of the vectors `mul0` and `mul1`.
_MUL0 = (0xDBE6D5D5FE4CCE2F, 0xA4093822299F31D0, 0x13198A2E03707344, 0x243F6A8885A308D3)
_MUL1 = (0x3BD39E10CB0EF593, 0xC0ACF169B5F18A8C, 0xBE5466CF34E90C6C, 0x452821E638D01377)
# The algorithm's "zipper merge": a permutation of the 16 bytes of two lanes. `_SHUFFLE` applies it
# to both halves of a vector.
_ZIPPER = (3, 12, 2, 5, 14, 1, 15, 0, 11, 4, 10, 13, 9, 6, 8, 7)
_SHUFFLE = bytes(half + place for half in (0, 16) for place in _ZIPPER)
# Extends a vector to the 256 bytes that `bytes.translate` requires of its table.
_TABLE_PADDING = bytes(256 - _PACKET.size)
_FINAL_ROUNDS = 10
# Masks that keep the lowest bits of a number.
_32_BITS = (1 << 32) - 1
_64_BITS = (1 << 64) - 1
_126_BITS = (1 << 126) - 1
_128_BITS = (1 << 128) - 1
_LANES = range(4)


class _State:
    """The state of one hash computation."""

    def __init__(self) -> None:
        key = _PACKET.unpack(_KEY)
        self.mul0, self.mul1 = list(_MUL0), list(_MUL1)
        self.v0 = [_MUL0[n] ^ key[n] for n in _LANES]
        self.v1 = [_MUL1[n] ^ _swap_halves(key[n]) for n in _LANES]

    def update(self, packet: Sequence[int]) -> None:
        """Mix one packet, given as four 64-bit numbers, into the state."""
        v0, v1, mul0, mul1 = self.v0, self.v1, self.mul0, self.mul1
        for n in _LANES:
            v1[n] = new_v1 = (v1[n] + mul0[n] + packet[n]) & _64_BITS
            mul0[n] ^= (new_v1 & _32_BITS) * (v0[n] >> 32)
            v0[n] = new_v0 = (v0[n] + mul1[n]) & _64_BITS
            mul1[n] ^= (new_v0 & _32_BITS) * (new_v1 >> 32)
        # Add the shuffled `v1` to `v0`, and then the shuffled new `v0` to `v1`.
        for target, source in ((v0, v1), (v1, v0)):
            # `translate` serves as a fast permutation: byte i of its result is
            # `table[_SHUFFLE[i]]`, and the table begins with the 32 bytes of `source`.
            table = _PACKET.pack(*source) + _TABLE_PADDING
            shuffled = _PACKET.unpack(_SHUFFLE.translate(table))
            for n in _LANES:
                target[n] = (target[n] + shuffled[n]) & _64_BITS

    def update_with_rest(self, rest: bytes) -> None:
        """Pad the last 1 to 31 bytes of the input to a packet, and mix it and its length in."""
        size = len(rest)
        # The number of bytes in complete words of four bytes.
        whole_bytes = size - size % 4
        self.v0 = [(lane + (size << 32) + size) & _64_BITS for lane in self.v0]
        # Rotate the upper and the lower 32 bits of each lane separately, by `size` bits.
        self.v1 = [(_rotate(lane >> 32, size) << 32) | _rotate(lane, size) for lane in self.v1]
        packet = bytearray(rest[:whole_bytes].ljust(_PACKET.size, b"\0"))
        leftover = rest[whole_bytes:]
        # The algorithm prescribes these places for the 0 to 3 bytes of an incomplete last word. It
        # repeats some bytes on purpose.
        if size >= 16:
            packet[28:] = rest[-4:]
        elif leftover:
            packet[16:19] = leftover[0], leftover[len(leftover) // 2], leftover[-1]
        self.update(_PACKET.unpack(packet))

    def finish(self) -> bytes:
        """Run the final rounds, and return the 32 bytes of the digest."""
        for _ in range(_FINAL_ROUNDS):
            # Each round mixes in a permutation of `v0` as its packet.
            self.update([_swap_halves(self.v0[n]) for n in (2, 3, 0, 1)])
        return self._reduce(0) + self._reduce(2)

    def _reduce(self, first: int) -> bytes:
        """Return half of the digest: the modular reduction of the lanes `first` and `first + 1`."""
        low = _add_two_lanes(self.v0, self.mul0, first)
        high = _add_two_lanes(self.v1, self.mul1, first) & _126_BITS
        # Read the bits as the coefficients of polynomials over GF(2), where addition is XOR. The
        # result is (`high` * x^128 + `low`) modulo (x^128 + x^2 + x).
        return ((low ^ (high << 1) ^ (high << 2)) & _128_BITS).to_bytes(16, "little")


def digest(data: bytes) -> bytes:
    """Return the checksum that MinIO would store for these bytes."""
    state = _State()
    # The number of bytes in complete packets.
    whole_bytes = len(data) - len(data) % _PACKET.size
    for packet in _PACKET.iter_unpack(data[:whole_bytes]):
        state.update(packet)
    if rest := data[whole_bytes:]:
        state.update_with_rest(rest)
    return state.finish()


def _add_two_lanes(one: Sequence[int], other: Sequence[int], first: int) -> int:
    """Add the lanes `first` and `first + 1` of two vectors, and join the sums into 128 bits."""
    lower = (one[first] + other[first]) & _64_BITS
    upper = (one[first + 1] + other[first + 1]) & _64_BITS
    return (upper << 64) | lower


def _swap_halves(lane: int) -> int:
    """Exchange the upper and the lower 32 bits of a lane."""
    return (lane >> 32 | lane << 32) & _64_BITS


def _rotate(half: int, bits: int) -> int:
    """Rotate the lower 32 bits of a number to the left."""
    half &= _32_BITS
    return (half << bits | half >> (32 - bits)) & _32_BITS
