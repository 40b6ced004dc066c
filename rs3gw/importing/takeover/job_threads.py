"""Provides the reading threads and the counters of the jobs that end a takeover of MinIO's drives.

In a takeover, a node copies the objects from the drives of a stopped MinIO. Two background jobs
follow, and both use this module: the check (`recheck`), which verifies and repairs the copied
objects, and the removal of MinIO's files (`file_removal`).

Each job is a row of `HealingJob`. A worker runs the job in time slices, each a `Turn`, while it
holds a lease on the job. Saving the job stores its progress and renews the lease.
"""

from collections.abc import Iterable

from replication.jobs.turns import Turn
from replication.models import HealingJob, TakenState, TakenVersion
from replication.regions.s3_endpoints.parallel_transfers import ParallelTransfers, window_of
from rs3gw.importing.objects.fetched_objects import Transfer

# The number of object keys that the check or the removal handles before it saves its position.
KEYS_PER_STEP = 100


class JobThreads:
    """Runs the reads of a takeover job in parallel threads, and counts the job's progress.

    While the threads read, the job keeps its lease. A pause or a stop interrupts the threads.

    Attributes:
        parallel: The thread runner. `parallel.run(function, items)` calls the function for each
            item in threads, and calls `_poll` regularly while it waits for them.
        transfer: The object through which the threads read their bytes. Setting `transfer.halted`
            aborts all those reads. The bandwidth is not limited.
    """

    def __init__(self, turn: Turn[HealingJob]) -> None:
        self._turn = turn
        self.transfer = Transfer()
        # A window limits how many transfers run at once. `ParallelTransfers` also serves transfers
        # to and from remote regions, so there is a window for each region's name and direction.
        # MinIO's drives belong to no region, so the name is empty.
        window = window_of(region="", is_upload=False)
        self.parallel = ParallelTransfers(window, poll=self._poll)

    def _poll(self) -> None:
        """Keep the job's lease, and interrupt the reads if the job has to stop."""
        # `is_halted` also saves the job at regular intervals, which renews the lease.
        if self._turn.is_halted():
            self.transfer.halted.set()

    def count_checked(self, records: Iterable[TakenVersion]) -> None:
        """Add checked versions to the job's counters, and save the job.

        Each `TakenVersion` records the outcome of the check for one object version.

        The counters have general names, because all kinds of `HealingJob` share them. A version
        that was fetched again (`REPAIRED`) counts in `moved_bodies`, and one whose bytes are still
        wrong (`WRONG`) in `damaged_bodies`. Every version counts in `done_bytes`.
        """
        job = self._turn.job
        for record in records:
            job.done_bytes += record.size_bytes
            if record.state == TakenState.REPAIRED:
                job.moved_bodies += 1
                job.moved_bytes += record.size_bytes
            elif record.state == TakenState.WRONG:
                job.damaged_bodies += 1
        self._turn.save()
