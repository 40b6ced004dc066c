"""The promises that this node has given and holds, in memory that its web processes share."""

import ctypes
import hashlib
import math
import mmap
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from cluster import selectors as cluster_selectors
from cluster.core.node import Liveness, NodeInfo
from cluster.transport import PeerClient
from replication.log.core.promises import (
    SHARDS_MAX,
    GivenPromise,
    HeldPromise,
    KnownWriter,
    Note,
    OwnNumbers,
    Promise,
)
from rs3gw.common import clock, process_state, shared_state

# Only the rows in use take memory.
MEMBERS_MAX = 1024


class _Table(ctypes.Structure):
    """`names` has a hash of the node id of each row; `own` is complete for `loaded_actor`.

    `held_version` grows after each change of the numbers in `held` that a member has reported.
    """

    _fields_ = (
        ("loaded_actor", ctypes.c_int64),
        ("held_version", ctypes.c_int64),
        ("own", OwnNumbers * SHARDS_MAX),
        ("names", ctypes.c_int64 * MEMBERS_MAX),
        ("given", GivenPromise * MEMBERS_MAX),
        ("held", HeldPromise * MEMBERS_MAX),
    )


@dataclass(frozen=True, slots=True)
class Member:
    """Another member and its rows; `client` is for requests that must not wait for a disk."""

    node: NodeInfo
    client: PeerClient
    given: GivenPromise
    held: HeldPromise
    writers: Sequence[KnownWriter]

    @property
    def is_alive(self) -> bool:
        return self.node.liveness == Liveness.ALIVE

    def record_notes(self, notes: Iterable[Note]) -> None:
        with lock:
            for note in notes:
                self.held.record_note(note)
            table.held_version += 1

    def record_promise(self, promise: Promise, asked_at: float) -> None:
        with lock:
            self.held.record_promise(promise, asked_at, clock.monotonic())
            table.held_version += 1

    def record_extra_promise(self, promise: Promise, asked_at: float) -> None:
        with lock:
            self.held.record_extra_promise(promise, asked_at, clock.monotonic())
            table.held_version += 1

    def is_up(self, now: float, wait_seconds: float) -> bool:
        return self.held.is_up(now, is_alive=self.is_alive, wait_seconds=wait_seconds)


_memory = mmap.mmap(-1, ctypes.sizeof(_Table))
table = _Table.from_buffer(_memory)
lock = shared_state.ProcessLock()
_known: tuple[object, Sequence[Member]] = (None, ())
# The members and the `held_version` that were last checked, and until when nothing is missing.
_checked: tuple[object, int, float] = (None, 0, 0.0)


@process_state.on_reset
def _reset() -> None:
    global _known, _checked
    _known, _checked = (None, ()), (None, 0, 0.0)
    _memory.madvise(mmap.MADV_REMOVE)


def members() -> Sequence[Member]:
    """Return the other members that are not too old for promises, by node id."""
    global _known
    nodes = cluster_selectors.snapshot().members
    known = _known
    if known[0] is not nodes:
        peers = {
            _hash_of(node.node_id): node
            for node in nodes[:MEMBERS_MAX]
            if not node.is_self and not node.is_too_old
        }
        known = _known = nodes, [_member(node, _row_of(n, peers)) for n, node in peers.items()]
    return known[1]


def has_all_changes(of: Sequence[Member]) -> bool:
    """Return True only if this node has every change that these members have acknowledged.

    While nobody writes, it takes the same time for any number of members.
    """
    global _checked
    checked, version = _checked, table.held_version
    if checked[0] is not of or checked[1] != version:
        checked = _checked = of, version, _complete_until(of)
    return clock.monotonic() <= checked[2]


def _complete_until(of: Sequence[Member]) -> float:
    until = math.inf
    for member in of:
        # The time is read first, because it is set after the numbers that it vouches for.
        until = min(until, member.held.until)
        if not all(map(KnownWriter.is_all_here, member.writers)):
            return 0.0
    return until


def find_member(node_id: str) -> Member | None:
    return next((member for member in members() if member.node.node_id == node_id), None)


def _member(node: NodeInfo, row: int) -> Member:
    client = PeerClient(node.address, node_id=node.node_id, waits_for_sync=False, level=node.level)
    return Member(node, client, table.given[row], table.held[row], tuple(table.held[row].writers))


def _hash_of(node_id: str) -> int:
    return int.from_bytes(hashlib.sha256(node_id.encode()).digest()[:7]) | 1


def _row_of(name: int, current_names: Collection[int]) -> int:
    """Return a member's row. A new member gets an empty one, or else that of a former member."""
    with lock:
        names: list[int] = table.names[:]
        if name in names:
            return names.index(name)
        _, row = min((one, row) for row, one in enumerate(names) if one not in current_names)
        if names[row]:
            table.given[row], table.held[row] = GivenPromise(), HeldPromise()
        table.names[row] = name
        return row
