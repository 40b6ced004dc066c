"""Remembers which addresses of other regions have just accepted a batch of replicated changes.

If a region has several addresses, the sender pings them to choose one, which costs a round trip
before each batch. An address that has just accepted a batch from this process needs no ping. If a
batch to that address fails, the address is forgotten, and the next attempt pings again.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from cluster.connections import IDLE_SECONDS_MAX
from cluster.errors import PeerError
from rs3gw.common import clock, process_state

# The time at which each address last accepted a batch, in seconds of `clock.monotonic`.
worked_at: dict[str, float] = process_state.resettable({})


@contextmanager
def recording_outcome(address: str) -> Iterator[None]:
    """Wrap the sending of a batch, and record whether the address has accepted it.

    If the block raises `PeerError`, the address is forgotten and the error is raised again.
    """
    try:
        yield
    except PeerError:
        worked_at.pop(address, None)
        raise
    worked_at[address] = clock.monotonic()


def has_just_worked(address: str) -> bool:
    """Return whether an address accepted its last batch so recently that no ping is needed.

    The limit is the time for which an idle connection is kept open.
    """
    last = worked_at.get(address)
    return last is not None and clock.monotonic() - last < IDLE_SECONDS_MAX
