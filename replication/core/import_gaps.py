"""Decides which buckets lack objects that an import has not copied yet."""

from collections.abc import Iterable
from dataclasses import dataclass

_OPEN_STATES = ("running", "paused")
_CANCELLED, _DONE = "cancelled", "done"
# An import waits for a person in the phase "ready", and for protection in the phase "protect".
_READY, _PROTECT = "ready", "protect"


@dataclass(frozen=True, slots=True, kw_only=True)
class ImportProgress:
    """How far the import of one bucket has come.

    Attributes:
        state: The state of the import's job: running, paused, cancelled or done.
        phase: The phase of the job; empty before the job has begun.
        left: The number of objects that the current or last pass could not copy.
        is_from_drives: Whether the source is the drives of a stopped MinIO.
        started_at: When the import was started, in Unix seconds.
    """

    bucket: str
    state: str
    phase: str
    left: int
    is_from_drives: bool
    started_at: float

    @property
    def has_copied_all(self) -> bool:
        """Whether the bucket has all that the source had at the import's last pass."""
        return self.phase == _PROTECT or (self.phase == _READY and not self.left)


def buckets_lacking_objects(imports: Iterable[ImportProgress]) -> frozenset[str]:
    """Return the buckets for which one of these imports still has objects to copy.

    A person who finishes an import, or cancels one over S3, gives up the remaining objects. The
    objects on MinIO's drives belong to the store that the node has taken over. So they are still
    missing after their import was cancelled, until a later import of the bucket is done.
    """
    lacking: set[str] = set()
    abandoned: set[str] = set()
    for one in sorted(imports, key=lambda one: one.started_at):
        if one.state == _DONE:
            abandoned.discard(one.bucket)
        elif one.has_copied_all:
            continue
        elif one.state in _OPEN_STATES:
            lacking.add(one.bucket)
        elif one.state == _CANCELLED and one.is_from_drives:
            abandoned.add(one.bucket)
    return frozenset(lacking | abandoned)
