"""Reports on a takeover of MinIO's drives, and starts a new check of the copied versions.

In a takeover, a node copies the objects on the drives of a stopped MinIO into this cluster
("here"). Each of MinIO's object versions gets a `TakenVersion` record with a state. A version is
*settled* if MinIO's files of it are no longer needed: its copy is verified or repaired, or a client
has deleted or overwritten it here. The *check* is a background job that verifies the unsettled
versions, and copies them again where needed. It goes bucket by bucket, and keeps its progress in
a `TakenBucket` row for each. A later *removal* deletes MinIO's settled files.

The REST API and the admin page call `current` for the report, and `start_check` for the check.
"""

from dataclasses import dataclass
from enum import StrEnum

from replication.jobs import controls
from replication.log.errors import ControlError
from replication.models import HealingJob, JobState, TakenBucket, TakenState, TakenVersion
from replication.models.takeover import SETTLED_STATES
from rs3gw.importing.drives import taken_versions, takeover_status
from rs3gw.importing.takeover import recheck, removal_plan

# The report's stage on a node that has no takeover to report.
NO_TAKEOVER = "none"
# The maximum number of versions of each state that one report lists.
LISTED_MAX = 1000


class Decision(StrEnum):
    """An admin's decision about the versions in the state `unexplained`.

    These versions are on MinIO's drives but not here: either the import of release 0.5.0 has missed
    them, or clients have deleted them. That release kept no `TakenVersion` records that could tell.
    `FETCH` copies the versions, and `DROP` counts them as deleted.
    """

    FETCH = "fetch"
    DROP = "drop"


@dataclass(frozen=True, slots=True, kw_only=True)
class VersionCount:
    """How many versions are in one state."""

    state: str
    # The end of the sentence "These versions ...", such as "could not be copied".
    meaning: str
    count: int


@dataclass(frozen=True, slots=True, kw_only=True)
class VersionState:
    """A version, and what has become of it."""

    state: str
    bucket: str
    key: str
    version_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class TakeoverReport:
    """The state of this node's takeover of MinIO's drives.

    Attributes:
        stage: A value of `takeover_status.Stage`, such as "copying", or `NO_TAKEOVER`.
        headline: A line that describes the stage to the operator.
        advice: What the operator should do next; may be empty.
        counts: The number of versions in each state that has any.
        unsettled: One page of the versions that still need MinIO's files.
        repaired: One page of the versions that were wrong or missing, and were copied again.
        left_count: How many of MinIO's files were still on the drives after the last removal.
        left_files: The paths of the first few of those files.
    """

    stage: str
    headline: str
    advice: str
    counts: list[VersionCount]
    unsettled: list[VersionState]
    repaired: list[VersionState]
    left_count: int
    left_files: list[str]


def current(offset: int = 0) -> TakeoverReport:
    """Return the report on this node's takeover.

    The report lists only unsettled and repaired versions, up to `LISTED_MAX` for each state.

    Args:
        offset: The number of versions to skip in each state, for paging through those lists.
    """
    # `takeover` is None if this node has no takeover to report.
    takeover = takeover_status.current()
    left_by_removal = removal_plan.files_left()
    queryset_by_state = {state: taken_versions.in_state(state) for state in TakenState}
    counts = [
        VersionCount(state=state.value, meaning=str(state.label), count=rows.count())
        for state, rows in queryset_by_state.items()
    ]

    def page(state: TakenState) -> list[VersionState]:
        rows = queryset_by_state[state].order_by("bucket", "key", "pk")[
            offset : offset + LISTED_MAX
        ]
        return list(map(_version_state_of, rows))

    unsettled_states = [state for state in TakenState if state not in SETTLED_STATES]
    # `NO_FILES` is the sentence that this node has no files of MinIO. Headlines have no full stop.
    no_takeover_headline = removal_plan.NO_FILES.rstrip(".")
    return TakeoverReport(
        stage=takeover.stage.value if takeover else NO_TAKEOVER,
        headline=takeover.headline if takeover else no_takeover_headline,
        advice=takeover.advice if takeover else "",
        counts=[entry for entry in counts if entry.count],
        unsettled=[version for state in unsettled_states for version in page(state)],
        repaired=page(TakenState.REPAIRED),
        left_count=left_by_removal.count,
        left_files=left_by_removal.names,
    )


def _version_state_of(record: TakenVersion) -> VersionState:
    return VersionState(
        state=record.state, bucket=record.bucket, key=record.key, version_id=record.version_id
    )


def start_check(*, unexplained: Decision | None, author: str) -> HealingJob:
    """Start or resume the check of the unsettled versions, and return its job.

    Args:
        unexplained: What to do with the versions in the state `unexplained`. None leaves them
            undecided.
        author: Who starts or resumes the job.

    Raises:
        ControlError: This node has taken over nothing.
    """
    # An import by release 0.5.0 kept no records. Give each bucket without records a `TakenBucket`
    # row, which marks the bucket as unchecked.
    recheck.adopt_unrecorded_imports()
    has_decision = unexplained is not None
    if has_decision:
        recheck.decide_unexplained(should_fetch=unexplained is Decision.FETCH)
    if has_decision or not takeover_status.unchecked_buckets():
        # After a decision, or if the previous check is complete, check all buckets again. Otherwise
        # the unfinished check just continues.
        recheck.check_again()
    has_taken_over_buckets = TakenBucket.objects.exists()
    # `start_if_needed` returns the unfinished check job, or else starts one for unchecked buckets.
    job = recheck.start_if_needed(author) if has_taken_over_buckets else None
    if job is None:
        raise ControlError("This node has taken over no drives of MinIO. Ask the node that has.")
    if job.state == JobState.PAUSED:
        controls.resume(job, author=author)
    return job
