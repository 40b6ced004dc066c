"""Keeps the place at which a scheduled comparison has left a bucket, for the next one."""

from dataclasses import dataclass

from django.db.models import QuerySet

from replication.models import ComparisonCursor, CopyJob, CopyKind, JobState
from replication.models.jobs import FIRST_PASS, LATER_PASS
from replication.regions.agreed import receipts
from replication.regions.copying import receipt_tally
from rs3gw.common import clock
from rs3gw.storage.models import Bucket

# The option of a job that keeps to `RS3GW_COMPARE_VERSIONS_MAX`.
SCHEDULED = "is_scheduled"


def discard(region: str, buckets: set[str]) -> None:
    """Forget the places and the findings in buckets that have turned out equal."""
    rows = ComparisonCursor.objects.filter(region=region, bucket__name__in=buckets)
    if rows.exists():
        rows.delete()


@dataclass(frozen=True, slots=True)
class SavedPass:
    """A job's pass over a bucket; it begins anew when `basis` changes."""

    job: CopyJob
    bucket: Bucket
    basis: str

    def resume(self) -> None:
        """Give the job the place and the counts at which the last one has stopped."""
        job, saved = self.job, self._load()
        if saved and saved.tally:
            job.cursor_key, job.tally = saved.key, {**saved.tally, "read": 0}
            job.done_objects += saved.tally["objects"]
            job.done_bytes += saved.tally["bytes"]
            self._count_earlier_differences(saved.tally["left"])
            job.phase = job.phase or LATER_PASS

    def pause(self) -> None:
        job, saved = self.job, self._load()
        left_before = saved.left_before if saved else None
        # What the last pass has left may lie ahead.
        self._count_earlier_differences(max(0, (left_before or 0) - job.tally["left"]))
        job.phase = FIRST_PASS if left_before is None else job.phase or LATER_PASS
        receipt_tally.report_differences_so_far(job)
        fields = {"key": job.cursor_key, "tally": job.tally, "left_before": left_before}
        ComparisonCursor.objects.update_or_create(
            bucket=self.bucket,
            region=job.region,
            defaults={**fields, "basis": self.basis, "saved_at": clock.utcnow()},
        )

    def finish(self) -> None:
        rows = self._rows()
        if rows.exists():
            rows.update(
                key="", tally={}, left_before=self.job.tally["left"], saved_at=clock.utcnow()
            )

    def _count_earlier_differences(self, count: int) -> None:
        self.job.differing += count
        self.job.left += count

    def _rows(self) -> QuerySet[ComparisonCursor]:
        rows = ComparisonCursor.objects.filter(bucket=self.bucket, region=self.job.region)
        return rows.filter(basis=self.basis)

    def _load(self) -> ComparisonCursor | None:
        saved = self._rows().first()
        if saved and (left := self._left_by_later_jobs(saved)):
            saved.tally, saved.left_before = {}, max(left)
        return saved

    def _left_by_later_jobs(self, saved: ComparisonCursor) -> list[int]:
        """Others may have gone through the whole bucket since, which outdates the saved counts."""
        jobs = CopyJob.objects.filter(
            kind__in=[CopyKind.VERIFY, CopyKind.RESYNC],
            region=self.job.region,
            bucket=self.bucket.name,
            state=JobState.DONE,
            finished_at__gt=saved.saved_at,
        )
        stored = map(receipts.read, self.job.tally["bases"])
        later = [one.differing for one in stored if clock.from_ms(one.at_ms) > saved.saved_at]
        return [*jobs.values_list("left", flat=True), *later]
