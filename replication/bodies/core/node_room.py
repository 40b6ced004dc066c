"""What a node's free space may be used for."""

from dataclasses import dataclass

# Rebuilds and moves leave this part of a node to clients.
CLIENT_SHARE = 0.05


@dataclass(frozen=True, slots=True)
class Room:
    """The space of one node; `free_bytes` is what it still takes, so without its reserve."""

    free_bytes: int
    total_bytes: int

    @property
    def rebuild_bytes(self) -> int:
        return max(0, self.free_bytes - int(CLIENT_SHARE * self.total_bytes))


# Of a node that stores its bodies at an S3 endpoint, or has not reported yet.
UNLIMITED = Room(2**60, 2**60)
