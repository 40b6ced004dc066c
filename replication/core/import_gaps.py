"""Decides which buckets are incomplete because an import has not copied all their objects yet.

An import is a background job that copies a bucket into this store, either from another S3 server or
directly from the drives of a stopped MinIO. It makes repeated passes over its source. Status
reports and backups use this module, so that they do not present such a bucket as complete.
"""

from collections.abc import Iterable
from dataclasses import dataclass

# The states of an import's job. A job is "open" until it is cancelled or done.
_OPEN_STATES = ("running", "paused")
_CANCELLED, _DONE = "cancelled", "done"
# The phases that follow the copying. In "ready", the import waits for a person to finish it. In
# "protect", it waits until the copied objects have their redundancy.
_READY, _PROTECT = "ready", "protect"


@dataclass(frozen=True, slots=True, kw_only=True)
class ImportProgress:
    """How far the import of one bucket has come.

    Attributes:
        state: The state of the import's job: running, paused, cancelled or done.
        phase: The phase of the job; empty before the job has begun.
        left: The number of objects that the current or last pass has failed to copy. Objects that
            the pass has not reached yet do not count.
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
        """Whether the bucket has every object that the source had at the import's last pass."""
        has_failures = bool(self.left)
        return self.phase == _PROTECT or (self.phase == _READY and not has_failures)


def buckets_lacking_objects(imports: Iterable[ImportProgress]) -> frozenset[str]:
    """Return the names of the buckets that still lack objects of one of these imports.

    A bucket lacks objects while a running or paused import has not copied everything. A person who
    finishes an import, or cancels an import from an S3 server, gives up the remaining objects, so
    the bucket no longer counts. Objects on MinIO's drives are different, because they belong to the
    store that this node has taken over. They are still missing after their import was cancelled,
    until a later import of the same bucket is done.
    """
    # The buckets with an open import that has not copied everything.
    being_copied: set[str] = set()
    # The buckets whose import from drives was cancelled, and which no later import has completed.
    abandoned: set[str] = set()
    for job in sorted(imports, key=lambda job: job.started_at):
        if job.state == _DONE:
            abandoned.discard(job.bucket)
        elif job.has_copied_all:
            # This import leaves no gap, even if it was cancelled afterwards.
            continue
        elif job.state in _OPEN_STATES:
            being_copied.add(job.bucket)
        elif job.state == _CANCELLED and job.is_from_drives:
            abandoned.add(job.bucket)
    return frozenset(being_copied | abandoned)
