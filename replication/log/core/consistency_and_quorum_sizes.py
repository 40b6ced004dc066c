"""Consistency levels: the acknowledgements that writes need, and the quorum of reads.

A majority is counted over the *registered* members, not over the reachable ones. Otherwise each
side of a network partition would have a majority.
"""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from cluster.core.config import ReplicationMode
from rs3gw.common.errors import Rs3gwError

DEGRADE_SECONDS_MAX = 7 * 24 * 3600


class ReadMode(StrEnum):
    LATEST = "latest"
    LOCAL = "local"
    QUORUM = "quorum"


class BadConsistency(Rs3gwError):
    code = "InvalidRequest"


@dataclass(frozen=True, slots=True, kw_only=True)
class Consistency:
    """The consistency settings of a bucket.

    Attributes:
        write: Who must confirm a write; None for the cluster's default.
        read: `latest` sees what any reachable member has acknowledged, `local` only what has
            arrived here. `quorum` is `latest`, and also needs the answers of a majority.
        degrade_after_seconds: If a member has been down for this long, a synchronous bucket takes
            writes asynchronously until all members are back; 0 for never.
    """

    write: ReplicationMode | None = None
    read: ReadMode = ReadMode.LATEST
    degrade_after_seconds: int = 0

    def to_fields(self) -> dict[str, object]:
        return {
            "write": str(self.write or ""),
            "read": str(self.read),
            "degrade_after_seconds": self.degrade_after_seconds,
        }

    def to_text(self) -> str:
        """Return the stored form, in which the default is `local`, as before 807d75d1."""
        value = self.to_fields()
        if self.read == ReadMode.LATEST:
            value["read"] = str(ReadMode.LOCAL)
        elif self.read == ReadMode.LOCAL:
            value["only_local"] = True
        return json.dumps(value, separators=(",", ":"))


DEFAULT = Consistency()


def make_consistency(
    write: str = "", read: str = "latest", degrade_after_seconds: int = 0
) -> Consistency:
    """Validate and return consistency settings from a form or a request.

    Raises:
        BadConsistency: A value is invalid; the message names the valid ones.
    """
    try:
        mode = ReplicationMode(write) if write else None
    except ValueError:
        raise BadConsistency(
            f"There is no write mode {write!r}: use async, quorum or sync, or leave it empty."
        ) from None
    try:
        read_mode = ReadMode(read)
    except ValueError:
        raise BadConsistency(
            f"There is no read mode {read!r}: use latest, local or quorum."
        ) from None
    if not 0 <= degrade_after_seconds <= DEGRADE_SECONDS_MAX:
        raise BadConsistency(f"degrade_after_seconds must be 0 to {DEGRADE_SECONDS_MAX}.")
    if degrade_after_seconds and mode != ReplicationMode.SYNCHRONOUS:
        raise BadConsistency("degrade_after_seconds needs the write mode sync.")
    return Consistency(write=mode, read=read_mode, degrade_after_seconds=degrade_after_seconds)


def parse(text: str) -> Consistency:
    """Read what `to_text` wrote; raise `BadConsistency` for anything else."""
    try:
        value = json.loads(text)
        is_default = value["read"] == ReadMode.LOCAL and not value.get("only_local")
        read = ReadMode.LATEST if is_default else str(value["read"])
        return make_consistency(str(value["write"]), read, int(value["degrade_after_seconds"]))
    except ValueError, KeyError, TypeError:
        raise BadConsistency("The consistency of a bucket must be a JSON object.") from None


def is_degraded(wanted: Consistency, silences_seconds: Iterable[float]) -> bool:
    """Return whether a bucket accepts writes without the members that must confirm them.

    Args:
        silences_seconds: For how long each unreachable member has been silent.
    """
    after = wanted.degrade_after_seconds
    return after > 0 and any(silence >= after for silence in silences_seconds)


def effective_write_mode(
    wanted: Consistency, default: ReplicationMode, silences_seconds: Iterable[float]
) -> ReplicationMode:
    if is_degraded(wanted, silences_seconds):
        return ReplicationMode.ASYNCHRONOUS
    return wanted.write or default


def acks_needed(mode: ReplicationMode, members: int) -> int:
    """Return how many of the members must have an entry, the writer's node included."""
    if mode == ReplicationMode.ASYNCHRONOUS:
        return 1
    return members if mode == ReplicationMode.SYNCHRONOUS else members // 2 + 1


class AckTracker:
    """Counts which members have confirmed a write; each counts once."""

    def __init__(self, *, needed: int, members: Iterable[str]) -> None:
        self.needed = needed
        self.members = frozenset(members)
        self._awaited = set(self.members)
        self._acked: set[str] = set()

    @property
    def acked_count(self) -> int:
        return len(self._acked)

    @property
    def state(self) -> str:
        """`reached`, `impossible` if too few members are left, else `pending`."""
        if len(self._acked) >= self.needed:
            return "reached"
        return "pending" if len(self._acked) + len(self._awaited) >= self.needed else "impossible"

    def ack(self, node_id: str) -> None:
        """Count a confirmation; nodes that are not members do not count."""
        if node_id in self._awaited:
            self._awaited.discard(node_id)
            self._acked.add(node_id)

    def fail(self, node_id: str) -> None:
        self._awaited.discard(node_id)

    def revoke_ack(self, node_id: str) -> None:
        """Revoke a member's acknowledgement, because it has lost its disk."""
        self._awaited.discard(node_id)
        self._acked.discard(node_id)
