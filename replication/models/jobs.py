"""Jobs: long-running work that can be paused, and resumes after a restart."""

from typing import Any, ClassVar

from django.conf import settings
from django.db import models

from replication.core.job_state import percent_done, seconds_left
from rs3gw.common import clock
from rs3gw.storage.fields import KeyField

# A job counts as stalled if it has finished no body for `STALLED_SECONDS`, plus the time that its
# average body takes at `SLOW_BYTES_PER_SECOND`, or at its bandwidth limit if that is lower.
STALLED_SECONDS = 30.0
SLOW_BYTES_PER_SECOND = 5 * 2**20
SAMPLE_MAX = 20


class JobState(models.TextChoices):
    WAITING = "waiting", "Waiting"
    RUNNING = "running", "Running"
    PAUSED = "paused", "Paused"
    CANCELLED = "cancelled", "Cancelled"
    DONE = "done", "Done"
    FAILED = "failed", "Failed"


RUNNABLE_STATES = (JobState.WAITING, JobState.RUNNING)
OPEN_STATES = (*RUNNABLE_STATES, JobState.PAUSED)


class JobOutcome(models.TextChoices):
    """What a job has achieved. The state `done` says only that it has ended."""

    COMPLETE = "complete", "Done"
    INCOMPLETE = "incomplete", "Incomplete"
    NOTHING_DONE = "nothing_done", "Nothing done"
    DIFFERENCES_LEFT = "differences_left", "Done, differences left"
    DAMAGE_FOUND = "damage_found", "Done, damage found"


STATE_TONES: dict[str, str] = {
    JobState.WAITING: "off",
    JobState.RUNNING: "info",
    JobState.PAUSED: "warn",
    JobState.CANCELLED: "off",
    JobState.DONE: "ok",
    JobState.FAILED: "bad",
}


class Job(models.Model):
    """The fields of all jobs; `replication.jobs` controls and runs them.

    The process that works on a job writes its `lease_token` into the row, and nobody else takes the
    job before `lease_until`.

    Attributes:
        PROGRESS: The fields that say how far the job is. Only the process that works on it writes
            them.
        AMOUNTS: The fields that say how much is done, and how much there is to do.
        LEASE_SECONDS: How long nobody takes over a job whose process has not saved its progress.
    """

    kind: Any
    PROGRESS: ClassVar[tuple[str, ...]]
    AMOUNTS: ClassVar[tuple[str, str]]
    LEASE_SECONDS: ClassVar[float] = 60.0

    state = models.CharField(max_length=9, choices=JobState.choices, default=JobState.RUNNING)
    changed_by = models.CharField(max_length=150, blank=True, default="")
    last_error = models.TextField(blank=True, default="")
    worked_seconds = models.FloatField(default=0.0, db_default=0.0)
    worked_at = models.DateTimeField(null=True, blank=True)
    finished_at = models.DateTimeField(null=True, blank=True)
    lease_until = models.DateTimeField(null=True, blank=True)
    lease_token = models.CharField(max_length=32, blank=True, default="", db_default="")

    class Meta:
        abstract = True

    @property
    def is_open(self) -> bool:
        return self.state in OPEN_STATES

    @property
    def outcome(self) -> str:
        """Empty until the state is done.

        Then complete, incomplete, nothing_done, differences_left or damage_found.
        """
        return self.final_outcome().value if self.state == JobState.DONE else ""

    def final_outcome(self) -> JobOutcome:
        return JobOutcome.INCOMPLETE if self.last_error else JobOutcome.COMPLETE

    @property
    def status_label(self) -> str:
        """What pages show instead of the state."""
        return str(JobOutcome(self.outcome).label if self.outcome else JobState(self.state).label)

    @property
    def status_tone(self) -> str:
        return STATE_TONES[self.state] if self.outcome in ("", JobOutcome.COMPLETE) else "warn"

    @property
    def explanation(self) -> str:
        """Why the job does not advance, or why its outcome is not complete."""
        return self.last_error

    @property
    def percent(self) -> int:
        done, total = (getattr(self, name) for name in self.AMOUNTS)
        return percent_done(done, total, is_over=self.state == JobState.DONE)

    @property
    def seconds_left(self) -> float | None:
        """The remaining time at the average rate; None when the job has ended or has no rate."""
        done, total = (getattr(self, name) for name in self.AMOUNTS)
        return seconds_left(done, total, self.worked_seconds) if self.is_open else None


class DifferingKeys(models.Model):
    """Why keys differ, for jobs that compare: how many by cause, and some of them."""

    causes = models.JSONField(default=dict, blank=True)
    sample = models.JSONField(default=list, blank=True)

    class Meta:
        abstract = True

    def note_difference(self, cause: str, bucket: str, key: str) -> None:
        self.causes = {**self.causes, cause: self.causes.get(cause, 0) + 1}
        if len(self.sample) < SAMPLE_MAX:
            self.sample = [*self.sample, {"bucket": bucket, "key": key, "cause": cause}]


class JobKind(models.TextChoices):
    """What a job of one node does with its bodies."""

    AUDIT = "audit", "Check where all objects are"
    REBUILD = "rebuild", "Copy again what a lost node had"
    REPAIR = "repair", "Fetch missing objects"
    DRAIN = "drain", "Copy objects to other nodes before leaving"
    SCRUB = "scrub", "Check all objects for damage"
    TIERS = "tiers", "Move objects to their storage class"
    REFILL = "refill", "Copy again what a failed disk had"
    UNLOAD = "unload", "Drain a disk"
    SPREAD = "spread", "Move objects to a new disk"
    RECHECK = "recheck", "Check the objects from MinIO"
    REMOVAL = "removal", "Remove MinIO's files"


# The jobs that end a takeover of MinIO's drives. They count keys or versions, not bodies.
TAKEOVER_KINDS = (JobKind.RECHECK, JobKind.REMOVAL)


# Fields ask for their choices by functions, so that a new kind needs no migration.
def healing_kinds() -> list[tuple[str, str]]:
    return JobKind.choices


def copy_kinds() -> list[tuple[str, str]]:
    return CopyKind.choices


class HealingJob(Job):
    """One pass over this node's bodies.

    `done_*` of `total_*` were looked at; `moved_*` were fetched or sent, `dropped_*` deleted here
    because the nodes where they belong have them, `damaged_bodies` found damaged. A job about one
    `disk` may have a limit of its own; 0 means `RS3GW_HEAL_BYTES_PER_SECOND`.
    """

    PROGRESS = (
        *("phase", "cursor", "total_bodies", "total_bytes", "done_bodies", "done_bytes"),
        *("moved_bodies", "moved_bytes", "dropped_bodies", "dropped_bytes", "damaged_bodies"),
        *("worked_seconds", "last_error", "budget_used"),
    )
    AMOUNTS = ("done_bodies", "total_bodies")

    kind = models.CharField(max_length=7, choices=healing_kinds)
    reason = models.CharField(max_length=255, blank=True, default="")
    plan_key = models.TextField(blank=True, default="")
    given_up = models.JSONField(default=list, blank=True)
    disk = models.CharField(max_length=16, blank=True, default="", db_default="")
    limit_bytes_per_second = models.BigIntegerField("limit", default=0, db_default=0)
    phase = models.PositiveSmallIntegerField(default=0)
    cursor = models.TextField(blank=True, default="")
    total_bodies = models.BigIntegerField(default=0)
    total_bytes = models.BigIntegerField(default=0)
    done_bodies = models.BigIntegerField(default=0)
    done_bytes = models.BigIntegerField(default=0)
    moved_bodies = models.BigIntegerField(default=0)
    moved_bytes = models.BigIntegerField(default=0)
    dropped_bodies = models.BigIntegerField(default=0)
    dropped_bytes = models.BigIntegerField(default=0)
    damaged_bodies = models.BigIntegerField(default=0)
    # Of a scrub: the day and the amount, for each disk and for the database.
    budget_used = models.JSONField(default=dict, db_default={}, editable=False)
    started_at = models.DateTimeField()
    # When the queue last finished a body for this job.
    advanced_at = models.DateTimeField(null=True, editable=False)

    class Meta:
        ordering = ["-id"]
        indexes = [models.Index(fields=["state", "kind"], name="replication_job_state")]

    def __str__(self) -> str:
        return f"{self.get_kind_display()}, {self.started_at:%Y-%m-%d %H:%M}"

    def final_outcome(self) -> JobOutcome:
        is_damaged = self.damaged_bodies and not self.last_error
        return JobOutcome.DAMAGE_FOUND if is_damaged else super().final_outcome()

    @property
    def percent(self) -> int:
        if not (self.disk and self.total_bytes):
            return super().percent
        # Count bytes, because a disk's many small files are done long before its large files.
        return percent_done(self.done_bytes, self.total_bytes, is_over=self.state == JobState.DONE)

    @property
    def is_advancing(self) -> bool:
        """Whether the job has made progress lately. Only then are a rate and a time left shown."""
        # These kinds do not use the repair queue, and each of their turns reads something.
        has_turns = self.kind in (JobKind.SCRUB, *TAKEOVER_KINDS)
        moment = self.worked_at if has_turns else self.advanced_at
        if self.state != JobState.RUNNING or moment is None:
            return False
        if self.disk and self.last_error:
            # The job has done what it can, and its error says what it waits for.
            return False
        limit = self.limit_bytes_per_second or settings.RS3GW_HEAL_BYTES_PER_SECOND
        rate = min(limit or SLOW_BYTES_PER_SECOND, SLOW_BYTES_PER_SECOND)
        body_seconds: float = self.total_bytes / max(1, self.total_bodies) / rate
        return (clock.utcnow() - moment).total_seconds() < STALLED_SECONDS + body_seconds

    @property
    def seconds_left(self) -> float | None:
        """The remaining time at the average rate; None unless the job is making progress."""
        return super().seconds_left if self.is_advancing else None

    @property
    def rate_bytes_per_second(self) -> float:
        """The average rate at which the job has fetched or sent data; 0 if it has stalled."""
        is_moving = self.is_advancing and self.worked_seconds > 0
        return self.moved_bytes / self.worked_seconds if is_moving else 0.0


class Comparison(DifferingKeys, Job):
    """One comparison of this node's index with another node's, requested or scheduled."""

    kind = "compare"
    PROGRESS = (
        *("started_at", "done", "total", "is_control_equal", "keys_differing", "keys_in_flight"),
        *("keys_repaired", "keys_left", "causes", "sample", "worked_seconds", "last_error"),
    )
    AMOUNTS = ("done", "total")
    # A single step may wait for a peer that computes its sums.
    LEASE_SECONDS = 3600.0

    peer = models.CharField(max_length=63)
    bucket = models.CharField(max_length=63, blank=True, default="", help_text="Empty for all.")
    state = models.CharField(max_length=9, choices=JobState.choices, default=JobState.WAITING)
    is_dry_run = models.BooleanField("dry run", default=False)
    created_at = models.DateTimeField()
    started_at = models.DateTimeField(null=True, blank=True)
    done = models.PositiveIntegerField("buckets done", default=0)
    total = models.PositiveIntegerField("buckets", default=0)
    is_control_equal = models.BooleanField("settings are equal", default=True)
    keys_differing = models.BigIntegerField(default=0)
    keys_in_flight = models.BigIntegerField(default=0)
    keys_repaired = models.BigIntegerField(default=0)
    keys_left = models.BigIntegerField(default=0)
    # When it was last found that neither side has changed since.
    confirmed_at = models.DateTimeField(null=True, blank=True, db_default=None, editable=False)

    class Meta:
        ordering = ["-id"]
        indexes = [models.Index(fields=["state"], name="replication_comparing")]

    def __str__(self) -> str:
        return f"Compare {self.bucket or 'all buckets'} with {self.peer}"

    def final_outcome(self) -> JobOutcome:
        if self.bucket and not (self.total or self.keys_differing):
            return JobOutcome.NOTHING_DONE
        return super().final_outcome() if self.is_clean else JobOutcome.DIFFERENCES_LEFT

    @property
    def explanation(self) -> str:
        if self.outcome == JobOutcome.NOTHING_DONE:
            return f"This node has no bucket {self.bucket}. Check its name."
        return self.last_error

    @property
    def is_equal(self) -> bool:
        """Whether both nodes were found to hold the same."""
        return self.state == JobState.DONE and self.is_control_equal and not self.keys_differing

    @property
    def is_clean(self) -> bool:
        """Whether both nodes hold the same now: nothing differed, or all of it was repaired."""
        is_repaired = self.is_control_equal and self.keys_repaired == self.keys_differing
        return self.state == JobState.DONE and is_repaired


class CopyKind(models.TextChoices):
    """What a job of the region does."""

    BACKFILL = "backfill", "Copy the objects of a rule"
    RESYNC = "resync", "Copy what a region missed"
    OBJECT = "object", "Copy one object"
    DELETED = "deleted", "Copy objects that were deleted before they were sent"
    VERIFY = "verify", "Compare a bucket with its copy"
    LEAVE = "leave", "Remove copies that no rule matches"
    IMPORT = "import", "Import a bucket"
    EMPTY = "empty", "Empty a bucket"
    RESTORE = "restore", "Restore objects of a bucket"
    MOVE = "move", "Move objects"
    DELETE = "delete", "Delete objects"
    REWRAP = "rewrap", "Wrap the versions of an encryption key again"


OBJECT_KINDS = (CopyKind.EMPTY, CopyKind.RESTORE, CopyKind.MOVE, CopyKind.DELETE)
_COMPARING_KINDS = (CopyKind.BACKFILL, CopyKind.RESYNC, CopyKind.VERIFY)
# Phases of a comparison that has gone through only a part of some bucket.
FIRST_PASS, LATER_PASS = "first", "later"
# The option of a job that has ended with its rule. Its value says what happened to the rule.
STOPPED = "stopped"
_RESTORE_NOTES = {
    "unchanged": "Already there: {:,}.",
    "changed": "Changed since, and not replaced: {:,}.",
    "made_at": "The backup is of {} UTC.",
}


class CopyJob(DifferingKeys, Job):
    """A job of the whole region, such as copying a bucket to another one.

    Every node has the row, and one of them works on it. Two registers of its name replicate the
    operators' request and the progress. Repeating a request restarts the job, and `run` counts how
    often that happened.

    `cursor_*` is the last bucket and key that was done. `differing` keys differed, `repaired` of
    them were settled, `left` could not be, or were only looked for. `former` are the rules whose
    copies are removed, as they were before they were edited. `options` and `phase` depend on the
    kind. `compared_at` and `is_equal` stay from the last run that was completed.
    """

    # These are also sent to other nodes, which ignore those that they do not know.
    PROGRESS = (
        *("node", "phase", "cursor_bucket", "cursor_key", "total_objects", "total_bytes"),
        *("done_objects", "done_bytes", "sent_objects", "sent_bytes", "differing", "repaired"),
        *("left", "causes", "sample", "worked_seconds", "last_error", "tally"),
    )
    AMOUNTS = ("done_objects", "total_objects")

    name = models.CharField(max_length=255, unique=True)
    kind = models.CharField(max_length=8, choices=copy_kinds)
    region = models.CharField(max_length=63)
    bucket = models.CharField(max_length=63, blank=True, default="", help_text="Empty for all.")
    key = KeyField(blank=True, default="", help_text="Empty for all.")
    rule = models.CharField(max_length=63, blank=True, default="", help_text="Empty for all.")
    former = models.JSONField(default=list, blank=True)
    options = models.JSONField(default=dict, blank=True)
    is_dry_run = models.BooleanField("dry run", default=False)
    wish = models.CharField(max_length=6, default="run")
    run = models.PositiveIntegerField(default=1)
    reason = models.CharField(max_length=255, blank=True, default="")
    node = models.CharField(max_length=63, blank=True, default="")
    phase = models.CharField(max_length=8, blank=True, default="")
    cursor_bucket = models.CharField(max_length=63, blank=True, default="")
    cursor_key = KeyField(blank=True, default="")
    total_objects = models.BigIntegerField(default=0)
    total_bytes = models.BigIntegerField(default=0)
    done_objects = models.BigIntegerField(default=0)
    done_bytes = models.BigIntegerField(default=0)
    sent_objects = models.BigIntegerField(default=0)
    sent_bytes = models.BigIntegerField(default=0)
    differing = models.BigIntegerField(default=0)
    repaired = models.BigIntegerField(default=0)
    left = models.BigIntegerField(default=0)
    # What the region has answered about `cursor_bucket` so far, for its receipt.
    # A restore from a backup keeps its choice and its counts here.
    tally = models.JSONField(default=dict, db_default={}, editable=False)
    started_at = models.DateTimeField()
    compared_at = models.DateTimeField(null=True, blank=True)
    is_equal = models.BooleanField("was equal", default=False)
    # When it was last found that neither side has changed since.
    confirmed_at = models.DateTimeField(null=True, blank=True, db_default=None, editable=False)

    class Meta:
        verbose_name = "job between regions"
        verbose_name_plural = "jobs between regions"
        ordering = ["-started_at", "name"]
        indexes = [
            models.Index(fields=["state"], name="replication_copying"),
            models.Index(fields=["kind", "state"], name="replication_copy_kind"),
            models.Index(fields=["bucket"], name="replication_copy_bucket"),
        ]

    def __str__(self) -> str:
        what = self.rule or "/".join(filter(None, [self.region, self.bucket, self.key]))
        is_folder = self.kind == CopyKind.EMPTY and self.key
        return f"{'Empty a folder' if is_folder else self.get_kind_display()}: {what}"

    def final_outcome(self) -> JobOutcome:
        if self.left and self.kind in _COMPARING_KINDS:
            return JobOutcome.DIFFERENCES_LEFT
        if self.left or self.last_error or (self.kind in OBJECT_KINDS and self.differing):
            return JobOutcome.INCOMPLETE
        return JobOutcome.NOTHING_DONE if self._why_nothing_done() else JobOutcome.COMPLETE

    def _why_nothing_done(self) -> str:
        """Return "" if the job found objects, or if finding none is as good."""
        if self.kind == CopyKind.RESTORE and not (self.sent_objects or self.repaired):
            if self.tally.keys() & {"unchanged", "changed"}:
                return "No object of that backup is missing."
            source = "backup" if "backup" in self.options else "time"
            return f"The job found nothing to restore. Check the path, or try an earlier {source}."
        if self.done_objects or self.sent_objects:
            return ""
        is_folder = self.kind == CopyKind.EMPTY and self.key
        if is_folder or self.kind in (CopyKind.MOVE, CopyKind.DELETE):
            return "The job found no such objects. Check the prefix and the names."
        if self.kind == CopyKind.IMPORT and not (
            self.total_objects or self.options.get("is_exact")
        ):
            return "The source has no objects. Check the name of its bucket."
        if self.kind == CopyKind.VERIFY and self.changed_by and not self.cursor_bucket:
            return f"The job found no objects that a rule sends to {self.region}."
        return ""

    @property
    def explanation(self) -> str:
        has_tally = self.kind == CopyKind.RESTORE and self.outcome
        tally = self.tally if has_tally else {}
        notes = [text.format(tally[name]) for name, text in _RESTORE_NOTES.items() if name in tally]
        if self._has_stopped_at_budget():
            notes.append(
                f"{self.done_objects:,} of {self.total_objects:,} versions are compared so far. "
                "The next comparison goes on from there, within RS3GW_COMPARE_VERSIONS_MAX."
            )
        return " ".join(filter(None, [self._problem(), *notes]))

    @property
    def is_stopped(self) -> bool:
        """Whether it was cancelled because its rule was deleted or switched off."""
        return self.state == JobState.CANCELLED and STOPPED in self.options

    @property
    def status_label(self) -> str:
        if self.is_stopped:
            return "Stopped"
        return "Partly done" if self._is_partly_done() else super().status_label

    @property
    def status_tone(self) -> str:
        return STATE_TONES[JobState.RUNNING] if self._is_partly_done() else super().status_tone

    def _is_partly_done(self) -> bool:
        return self._has_stopped_at_budget() and self.outcome == JobOutcome.COMPLETE

    def _has_stopped_at_budget(self) -> bool:
        is_part = self.kind == CopyKind.VERIFY and self.phase and self.state == JobState.DONE
        return bool(is_part) and self.done_objects < self.total_objects

    def _how_far_it_got(self) -> str:
        if self.kind == CopyKind.LEAVE:
            return f"Copies that the job had removed: {self.repaired:,}. The others stay."
        if not self.total_objects:
            return f"The job had not begun, so {self.region} may lack the existing objects."
        return (
            f"The job had got through {self._versions_done():,} of {self.total_objects:,} "
            f"versions. {self.region} may lack the others."
        )

    def _versions_done(self) -> int:
        # A page counts as done only when all of it has been sent.
        return min(self.total_objects, max(self.done_objects, self.sent_objects))

    def _problem(self) -> str:
        if self.is_stopped:
            return f"Stopped because {self.options[STOPPED]}. {self._how_far_it_got()}"
        if self.outcome == JobOutcome.NOTHING_DONE:
            return self._why_nothing_done()
        if self.outcome == JobOutcome.INCOMPLETE and not self.last_error:
            return f"Objects that the job skipped: {self.left or self.differing:,}."
        return self.last_error

    @property
    def percent(self) -> int:
        """An import that has left objects behind stays below 100."""
        if self._has_stopped_at_budget():
            return percent_done(self.done_objects, self.total_objects, is_over=False)
        if self.is_stopped:
            return percent_done(self._versions_done(), self.total_objects, is_over=False)
        is_incomplete = self.kind == CopyKind.IMPORT and self.left > 0
        return min(super().percent, 99) if is_incomplete else super().percent

    def note_difference(self, cause: str, bucket: str, key: str) -> None:
        self.differing += 1
        super().note_difference(cause, bucket, key)
