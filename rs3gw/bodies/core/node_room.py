"""What a node's free space may be used for."""

from dataclasses import dataclass
from functools import cached_property

# Rebuilds and moves leave this part of a node to clients.
CLIENT_SHARE = 0.05
CLIENT_SHARE_BESIDE_PIECES = 0.025
UNREPORTED_SHARE = 0.005
UNREPORTED_BYTES_MIN = 128 * 1024


def client_share(k: int) -> float:
    """Return the fraction of a disk that background work must leave free for clients' writes.

    Args:
        k: 1 if the work makes a whole copy, and more if it makes a piece of an erasure code.
    """
    return CLIENT_SHARE if k == 1 else CLIENT_SHARE_BESIDE_PIECES


@dataclass(frozen=True)
class Room:
    """The space of one node; `free_bytes` is what it still takes, so without its reserve."""

    free_bytes: int
    total_bytes: int

    @cached_property
    def rebuild_bytes(self) -> int:
        return max(0, self.free_bytes - int(CLIENT_SHARE * self.total_bytes))

    @cached_property
    def coding_bytes(self) -> int:
        """Coding frees room in the end, so it goes on where copies have used up theirs."""
        return max(0, self.free_bytes - int(CLIENT_SHARE_BESIDE_PIECES * self.total_bytes))

    @cached_property
    def certain_bytes(self) -> int:
        """What another node can count on: small changes are not reported, and start no sweep."""
        unreported_bytes = max(UNREPORTED_BYTES_MIN, int(UNREPORTED_SHARE * self.total_bytes))
        return (1 << max(0, self.rebuild_bytes - unreported_bytes).bit_length()) >> 1


# Of a node that stores its bodies at an S3 endpoint, or has not reported yet.
UNLIMITED = Room(2**60, 2**60)
