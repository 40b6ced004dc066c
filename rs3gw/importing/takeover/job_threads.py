"""Provides the reading threads and the counters of the jobs that end a takeover of MinIO's drives.

In a takeover, a node copies the objects from the drives of a stopped MinIO. It keeps a
`TakenVersion` for each object version, which records what has become of that version.

Two jobs use this module: the check, which verifies and repairs the copied objects, and the removal
of MinIO's files. Each is a `HealingJob` that a worker runs in time slices called "turns", while it
holds a lease on the job. Saving the job stores its progress and renews the lease.
"""

from collections.abc import Iterable

from replication.jobs.turns import Turn
from replication.models import HealingJob, TakenState, TakenVersion
from replication.regions.s3_endpoints.parallel_transfers import ParallelTransfers, window_of
from rs3gw.importing.objects.fetched_objects import Transfer

# The number of object keys that a job handles before it saves its position.
KEYS_PER_STEP = 100


class JobThreads:
    """Runs the reads of a takeover job in parallel threads, and counts the job's progress.

    While the threads read, the job keeps its lease. A pause or a stop interrupts the threads.

    Attributes:
        parallel: Its `run` calls a function for each of some items, in threads. The waiting caller
            runs `_poll` meanwhile.
        transfer: The threads read their bytes through it, so that setting its `halted` event
            aborts them. It has no limit on the bandwidth.
    """

    def __init__(self, turn: Turn[HealingJob]) -> None:
        self._turn = turn
        self.transfer = Transfer()
        # A window limits how many transfers run at once. Windows are looked up by the name of the
        # remote region (another cluster). MinIO's drives belong to none, so the name is empty.
        window = window_of(region="", is_upload=False)
        self.parallel = ParallelTransfers(window, poll=self._poll)

    def _poll(self) -> None:
        """Interrupt the reads if the job has to stop. `is_halted` also saves the job regularly."""
        if self._turn.is_halted():
            self.transfer.halted.set()

    def count_checked(self, records: Iterable[TakenVersion]) -> None:
        """Add checked versions to the job's counters, and save the job.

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
