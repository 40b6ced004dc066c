"""Remembers which addresses of other regions have just worked, so that they need no ping.

A node replicates changes in batches to other regions (other clusters). If a region has several
addresses, the node pings them to choose one, which costs a round trip before each batch.

So `region_sender` records the outcome of each batch here, and `region_routes` skips the pings if
the region's first address `has_just_worked`. After a failed batch the address is forgotten, and the
next attempt pings again. Each process keeps its own records, in memory.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from cluster.connections import IDLE_SECONDS_MAX
from cluster.errors import PeerError
from rs3gw.common import clock, process_state

# The time at which each address last accepted a batch, in seconds of `clock.monotonic`.
# `resettable` only registers the dictionary, so that tests can empty it.
worked_at: dict[str, float] = process_state.resettable({})


@contextmanager
def recording_outcome(address: str) -> Iterator[None]:
    """Wrap the sending of a batch, and record whether the address has accepted it.

    If the block raises `PeerError`, which means that the call to the other node has failed, the
    address is forgotten and the error is raised again.
    """
    try:
        yield
    except PeerError:
        worked_at.pop(address, None)
        raise
    worked_at[address] = clock.monotonic()


def has_just_worked(address: str) -> bool:
    """Return whether an address accepted its last batch so recently that no ping is needed.

    "Recently" means within `IDLE_SECONDS_MAX`, the time for which an idle connection is kept open.
    """
    last = worked_at.get(address)
    return last is not None and clock.monotonic() - last < IDLE_SECONDS_MAX
