"""Decides which buckets are incomplete because an import has not copied all their objects yet.

An import is a background job that copies a bucket into this store, either from another S3 server or
directly from the drives of a stopped MinIO that this store replaces. Status reports and backups use
this module, so that they do not present an incomplete bucket as complete.

An import walks through its source in one or more passes. Its *state* says whether the job runs, is
paused or has ended, and its *phase* says how far the work has come.
"""

from collections.abc import Iterable
from dataclasses import dataclass

# The states of an import's job. A job is "open" until it is cancelled or done.
_OPEN_STATES = ("running", "paused")
_CANCELLED, _DONE = "cancelled", "done"
# The two phases in which an import waits after a complete pass. In "ready", it waits for a person's
# command to finish. In "protect", the final pass is over, and the import only waits until the
# copied objects have their redundancy. Then its state becomes "done".
_READY, _PROTECT = "ready", "protect"


@dataclass(frozen=True, slots=True, kw_only=True)
class ImportProgress:
    """How far the import of one bucket has come.

    Attributes:
        state: The state of the import's job: running, paused, cancelled or done.
        phase: "count", "copy", "ready", "last" (the final pass) or "protect"; "" before the job has
            begun.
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
        """Whether the import has ended a pass, and has no objects left that it should copy.

        Failures do not count in the phase "protect". An import gets there with failures only if a
        person has told it to finish, and so has given up those objects.
        """
        has_failures = bool(self.left)
        return self.phase == _PROTECT or (self.phase == _READY and not has_failures)


def buckets_lacking_objects(imports: Iterable[ImportProgress]) -> frozenset[str]:
    """Return the names of the buckets that still lack objects of one of these imports.

    A bucket lacks objects in two cases:

    - A running or paused import has not copied everything yet.
    - An import from MinIO's drives was cancelled before it had copied everything, and no later
      import of the bucket is done. The objects on those drives still belong to this store.

    A person who finishes an import, or cancels an import from an S3 server, gives up the remaining
    objects. The bucket then counts as complete.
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
