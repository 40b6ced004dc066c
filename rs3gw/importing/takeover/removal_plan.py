"""Previews the removal of MinIO's files after a takeover, and says what prevents the removal.

In a *takeover*, a node copies the objects from the drives of a stopped MinIO into its own cluster
("here"). Afterwards the operator can start a job, `file_removal`, that deletes MinIO's files. The
takeover's page and REST API show the preview (`current`), and the job asks `why_not_now` before
each step. This module deletes nothing.

The takeover has a `TakenVersion` record for each object version. A version is *settled* if MinIO's
files of it are no longer needed: its copy here was verified or repaired, or a client has deleted or
overwritten it. The removal deletes the files of a key (an object's name) only if all versions of
the key are settled. The unsettled states are `WRONG` and `UNVERIFIED`, in which a copy is here, and
`MISSING` and `UNEXPLAINED`, in which none is.

The *catalog* (`minio_catalog`) is the list of what a scan has found on the drives.
`minio_catalog.state()` has its general facts, such as the buckets, and is None without a usable
catalog.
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
# The catalog also lists things that cannot be imported, each with a "remark" that says why. These
# are the texts for users, by the kind of remark.
_REMARKS = {
    # MinIO has deleted these versions, or has never completed them.
    minio_catalog.LEFTOVER: "Versions that are on too few drives to be read",
    minio_catalog.OTHER_FILE: "Files that are no objects of MinIO",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class RemovalPlan:
    """What a removal of MinIO's files would do now.

    Attributes:
        versions: The number of versions whose files it would remove.
        size_bytes: The total size of those versions.
        replaced_versions: How many of those versions were deleted or overwritten here by clients
            before they could be verified.
        protection: How many drives may fail once MinIO's files are gone, in a sentence.
        stays: What it would leave, in sentences.
        obstacle: Why it cannot start; "" if it can.
    """

    versions: int
    size_bytes: int
    replaced_versions: int
    protection: str
    stays: list[str]
    obstacle: str


def current() -> RemovalPlan:
    """Return what a removal would delete and keep now, according to the versions' records."""
    records = TakenVersion.objects.filter(is_removed=False)
    # One file describes all versions of a key, so leave out each key with an unsettled version.
    # A wrong or unverified version that a client has since deleted or overwritten blocks nothing,
    # because `in_state` omits its record.
    for state in _UNSETTLED_STATES:
        unsettled_of_same_key = taken_versions.in_state(state).filter(
            bucket=OuterRef("bucket"), key=OuterRef("key")
        )
        records = records.exclude(Exists(unsettled_of_same_key))
    # The files of a version that was never copied always stay. The loop misses such a version if a
    # client has deleted its bucket, because `in_state` then omits the record.
    never_copied_states = (TakenState.MISSING, TakenState.UNEXPLAINED)
    # The removal visits only the buckets that have an import job.
    imported_buckets = [job.bucket for job in takeover_status.jobs()]
    totals = (
        records.filter(bucket__in=imported_buckets)
        .exclude(state__in=never_copied_states)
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
    takeover = takeover_status.current()
    catalog = minio_catalog.state()
    # `takeover` may be a few seconds old, so read MinIO's "traces" afresh. These are the times at
    # which MinIO last used each drive, and `catalog.traces` has the times that the scan saw. There
    # are no traces if no drive that answers has MinIO's files.
    present_traces = traces.read(open_drives.answering())
    if takeover is None or not present_traces:
        return NO_FILES
    if catalog is not None and traces.have_changed(catalog.traces, present_traces):
        return "MinIO has run on these drives. Stop it, and restart the node."
    if catalog is None or not takeover.may_remove:
        # The takeover's status says what is still to be done, such as an import that has not ended.
        return f"{takeover.headline}. {takeover.advice}"
    # A degraded object has fewer copies or pieces here than it should. Their number is None until
    # they are counted, which is an obstacle too.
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
    # `read_all` runs each check. A drive that hangs gives None, which is no refusal.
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
    # Each value is a `Named`: a count with the first few names, which formats itself as text.
    # A state's label continues the sentence, as in "could not be copied".
    left_by_heading = {
        f"Keys with versions that {state.label}": taken_versions.named(state)
        for state in _UNSETTLED_STATES
    }
    for remark_kind, heading in _REMARKS.items():
        left_by_heading[heading] = minio_catalog.with_remark(remark_kind)
    stays = [f"{heading}: {left}." for heading, left in left_by_heading.items() if left.count]
    if absent_drives := open_drives.volume().absent:
        stays.append(f"Everything on the drives that cannot be read: {', '.join(absent_drives)}.")
    return [*stays, f"MinIO's users, settings and incomplete uploads, in {SYSTEM_FOLDER}."]


def files_left() -> minio_catalog.Named:
    """Return the count and the first paths of the files that the last removal has left."""
    if minio_catalog.state() is None:
        return minio_catalog.Named(count=0, names=[])
    return minio_catalog.with_remark(minio_catalog.NOT_REMOVED, LEFT_NAMED_MAX)
