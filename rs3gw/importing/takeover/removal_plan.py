"""Previews the removal of MinIO's files after a takeover, and says what prevents the removal.

In a *takeover*, a node scans the drives of a stopped MinIO, and copies the objects into its own
cluster. Afterwards the operator can start a job, `file_removal`, that deletes MinIO's files. The
takeover's page and REST API show the preview (`current`), and the job asks `why_not_now` before
each step. This module deletes nothing.

Each object version on MinIO's drives has a `TakenVersion` record, whose state says whether MinIO's
files of the version are still needed:

    State               The version in this cluster                   MinIO's files
    VERIFIED, REPAIRED  has a good copy                               may go
    REPLACED            was deleted or overwritten by a client        may go
    WRONG               has a copy with wrong bytes                   stay
    UNVERIFIED          has a copy that cannot be verified            stay
    MISSING             could not be copied                           stay
    UNEXPLAINED         is absent; a client may have deleted it       stay

The states in which the files stay are called *unsettled*. MinIO describes all versions of an object
key in one file, so one unsettled version keeps the files of the whole key.
"""

from dataclasses import dataclass
from functools import partial

from django.db.models import Count, Exists, OuterRef, Q, Sum

from replication.models import TakenState, TakenVersion
from replication.models.takeover import SETTLED_STATES
from replication.repair.protection import protection_status, region_answers
from rs3gw.common.environment.minio_drives import SYSTEM_FOLDER
from rs3gw.importing.drives import (
    drive_reads,
    minio_catalog,
    open_drives,
    taken_versions,
    takeover_status,
    traces,
)
from rs3gw.importing.takeover import file_deletion

# The most paths that `files_left` returns.
LEFT_NAMED_MAX = 1000
NO_FILES = "This node has no files of MinIO."
_NO_RIGHT = (
    "The node's user may not delete MinIO's files. Run `rs3gw takeover remove-files` as root where "
    "the node runs, such as with `docker exec --user 0`."
)
_UNSETTLED_STATES = [state for state in TakenState if state not in SETTLED_STATES]
# `minio_catalog` stores what the scan has found on the drives. It marks each thing that cannot be
# imported with a "remark". These are the preview's headings for such things, by the kind of remark.
_HEADING_BY_REMARK = {
    # MinIO has deleted these versions, or has never completed them.
    minio_catalog.LEFTOVER: "Versions that are on too few drives to be read",
    minio_catalog.OTHER_FILE: "Files that are no objects of MinIO",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class RemovalPlan:
    """What a removal of MinIO's files would do now.

    Attributes:
        versions: The number of versions whose files would be removed.
        size_bytes: The total size of those versions.
        replaced_versions: How many of those versions were deleted or overwritten in this cluster
            by clients before they could be verified.
        protection: How many drives may fail once MinIO's files are gone, in a sentence.
        stays: What the removal would leave, in sentences.
        obstacle: Why the removal cannot start; "" if it can.
    """

    versions: int
    size_bytes: int
    replaced_versions: int
    protection: str
    stays: list[str]
    obstacle: str


def current() -> RemovalPlan:
    """Return what a removal would delete and keep now, according to the versions' records."""
    removable = TakenVersion.objects.filter(is_removed=False)
    # Leave out each key with an unsettled version. `in_state` returns the records in a state, apart
    # from those that a client has made obsolete:
    # - WRONG or UNVERIFIED, and the version was since deleted or overwritten. Its files may go.
    # - MISSING or UNEXPLAINED, and the bucket was since deleted. Its files must stay nevertheless,
    #   so `states_without_copy` excludes these records below.
    for state in _UNSETTLED_STATES:
        unsettled_of_same_key = taken_versions.in_state(state).filter(
            bucket=OuterRef("bucket"), key=OuterRef("key")
        )
        removable = removable.exclude(Exists(unsettled_of_same_key))
    states_without_copy = (TakenState.MISSING, TakenState.UNEXPLAINED)
    # The removal visits only the buckets that have an import job.
    imported_buckets = [job.bucket for job in takeover_status.jobs()]
    totals = (
        removable.filter(bucket__in=imported_buckets)
        .exclude(state__in=states_without_copy)
        .aggregate(
            versions=Count("pk"),
            size_bytes=Sum("size_bytes", default=0),
            replaced_versions=Count("pk", filter=Q(state=TakenState.REPLACED)),
        )
    )
    obstacle = why_not_now() or ("" if may_delete() else _NO_RIGHT)
    return RemovalPlan(
        **totals, protection=_describe_protection(), stays=_what_stays(), obstacle=obstacle
    )


def why_not_now() -> str:
    """Return the reason why MinIO's files may not be removed now; "" if there is none."""
    # This is None if there is no takeover to report on.
    takeover = takeover_status.current()
    # The general results of the scan, such as MinIO's buckets; None without a usable scan.
    catalog = minio_catalog.state()
    # `traces.read` returns when MinIO last used each drive, and omits drives without MinIO's files.
    # `catalog.traces` has the same times as the scan saw them, so a change means that MinIO has run
    # since. The times are read afresh because `takeover` may be a few seconds old.
    last_use_by_drive = traces.read(open_drives.answering())
    if takeover is None or not last_use_by_drive:
        return NO_FILES
    if catalog is not None and traces.have_changed(catalog.traces, last_use_by_drive):
        return "MinIO has run on these drives. Stop it, and restart the node."
    if catalog is None or not takeover.may_remove:
        # The takeover's status says what is still to be done, such as an import that has not ended.
        return f"{takeover.headline}. {takeover.advice}"
    # A degraded object has fewer copies or erasure-coded pieces in this cluster than it should.
    # `degraded_objects` is None until such objects are counted, which is an obstacle too.
    if protection_status.current().degraded_objects != 0:
        return "Some objects lack their protection. The page Protection says what is missing."
    return ""


def may_delete() -> bool:
    """Return whether this process may delete in MinIO's buckets on every drive that answers."""
    catalog = minio_catalog.state()
    buckets = catalog.buckets if catalog else []
    checks = [
        (drive, partial(file_deletion.may_delete, drive, buckets))
        for drive in open_drives.answering()
    ]
    # `read_all` runs the checks, and returns True or False for each drive, or None if the drive
    # hangs. Only False counts as a refusal.
    return False not in drive_reads.read_all(checks)


def _describe_protection() -> str:
    """Return how many drives may fail after the removal, with advice if MinIO tolerated more."""
    catalog = minio_catalog.state()
    tolerated_disk_failures = region_answers.expected_margin().disks
    # `expected_text` is a clause such as "2 disks may fail".
    text = f"Afterwards, {region_answers.expected_text()}."
    # MinIO's parity is the number of drives that could fail under MinIO.
    if catalog is not None and tolerated_disk_failures < catalog.parity:
        text += f" Under MinIO, {catalog.parity} could: raise that with `rs3gw protection set`."
    return text


def _what_stays() -> list[str]:
    """Return one sentence for each kind of file that a removal would leave on the drives."""
    if minio_catalog.state() is None:
        return []
    # Each sentence is a heading and the first few names, such as "Keys with versions that could not
    # be copied: photos/a.jpg, ..., and 12 more."
    # The dict's values are `minio_catalog.Named`, which has a `count` and formats itself like that.
    names_by_heading = {
        f"Keys with versions that {state.label}": taken_versions.named(state)
        for state in _UNSETTLED_STATES
    }
    for remark_kind, heading in _HEADING_BY_REMARK.items():
        names_by_heading[heading] = minio_catalog.with_remark(remark_kind)
    stays = [f"{heading}: {names}." for heading, names in names_by_heading.items() if names.count]
    if absent_drives := open_drives.volume().absent:
        stays.append(f"Everything on the drives that cannot be read: {', '.join(absent_drives)}.")
    return [*stays, f"MinIO's users, settings and incomplete uploads, in {SYSTEM_FOLDER}."]


def files_left() -> minio_catalog.Named:
    """Return the count and the first paths of the files that the last removal has left."""
    if minio_catalog.state() is None:
        return minio_catalog.Named(count=0, names=[])
    return minio_catalog.with_remark(minio_catalog.NOT_REMOVED, LEFT_NAMED_MAX)
