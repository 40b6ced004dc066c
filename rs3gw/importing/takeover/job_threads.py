"""Provides the reading threads and the counters of the jobs that end a takeover of MinIO's drives.

Two jobs use them: the check, which verifies and repairs the objects copied from MinIO, and the
removal of MinIO's files. Each is a `HealingJob` that a worker runs in time slices called "turns",
while it holds a lease on the job.
"""

from collections.abc import Iterable

from replication.jobs.turns import Turn
from replication.models import HealingJob, TakenState, TakenVersion
from replication.regions.s3_endpoints.parallel_transfers import ParallelTransfers, window_of
from rs3gw.importing.objects.fetched_objects import Transfer

# The number of keys that a job handles before it saves its position.
KEYS_PER_STEP = 100


class JobThreads:
    """Runs the reads of a takeover job in parallel threads, and counts the job's progress.

    While the threads read, the job keeps its lease. A pause or a stop interrupts the threads.
    """

    def __init__(self, turn: Turn[HealingJob]) -> None:
        self._turn = turn
        self.transfer = Transfer()
        # A window limits the parallel transfers with one region. MinIO's drives are no region, so
        # they use the window of the empty name.
        window = window_of("", is_upload=False)
        self.parallel = ParallelTransfers(window, poll=self._poll)

    def _poll(self) -> None:
        """Interrupt the reads if the job has to stop. `is_halted` also saves the job regularly."""
        if self._turn.is_halted():
            self.transfer.halted.set()

    def count_checked(self, records: Iterable[TakenVersion]) -> None:
        """Add checked versions to the job's counters, and save the job.

        Repaired versions count as moved, and wrong versions as damaged.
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
