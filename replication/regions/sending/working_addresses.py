"""Remembers which nodes of other regions have just taken a batch from this process.

A region with several addresses is pinged to choose one, which costs a round trip before each write.
A node that has just taken a batch needs no ping. If it fails, the next attempt pings again.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from cluster.connections import IDLE_SECONDS_MAX
from cluster.errors import PeerError
from rs3gw.common import clock, process_state

# When each address last took a batch, by `clock.monotonic`.
worked_at: dict[str, float] = process_state.resettable({})


@contextmanager
def recording_outcome(address: str) -> Iterator[None]:
    """Record whether the batch that the block sends to this address was taken."""
    try:
        yield
    except PeerError:
        worked_at.pop(address, None)
        raise
    worked_at[address] = clock.monotonic()


def has_just_worked(address: str) -> bool:
    """Return whether the last batch to an address was taken, and its connection is still kept."""
    last = worked_at.get(address)
    return last is not None and clock.monotonic() - last < IDLE_SECONDS_MAX
