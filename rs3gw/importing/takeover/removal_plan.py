"""Previews the removal of MinIO's files, and says why the removal cannot run now.

A takeover copies the objects on the drives of a stopped MinIO into this region ("here"), and gives
each version a `TakenVersion` record. The removal then deletes the files of those keys whose
versions are all "settled": verified, repaired, or replaced by a client. The catalog
(`minio_catalog`) lists what is on the drives, and MinIO's "traces" are file times that show whether
it has run again.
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

# How many of the remaining files a report names.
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
    minio_catalog.LEFTOVER: "Versions that too few drives have to be read",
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
    for state in _UNSETTLED_STATES:
        of_key = taken_versions.in_state(state).filter(
            bucket=OuterRef("bucket"), key=OuterRef("key")
        )
        records = records.exclude(Exists(of_key))
    never_here = (TakenState.MISSING, TakenState.UNEXPLAINED)
    imported = [job.bucket for job in takeover_status.jobs()]
    totals = (
        records.filter(bucket__in=imported)
        .exclude(state__in=never_here)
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
    """Return the reason why MinIO's files may not be removed now; "" if they may."""
    takeover, state = takeover_status.current(), minio_catalog.state()
    # The status may be a few seconds old, so the drives are read again for traces of MinIO.
    now = traces.read(open_drives.answering())
    if takeover is None or not now:
        return NO_FILES
    if state is not None and traces.have_changed(state.traces, now):
        return "MinIO has run on these drives. Stop it, and restart the node."
    if state is None or not takeover.may_remove:
        return f"{takeover.headline}. {takeover.advice}"
    if protection_status.current().degraded_objects != 0:
        return "Some objects lack their protection. The page Protection says what is missing."
    return ""


def may_delete() -> bool:
    """Return whether this process may delete in MinIO's buckets on every drive that answers."""
    state = minio_catalog.state()
    reads = [
        (drive, partial(file_deletion.may_delete, drive, state.buckets if state else []))
        for drive in open_drives.answering()
    ]
    # A drive that hangs gives None, which is no refusal.
    return False not in drive_reads.read_all(reads)


def _describe_protection() -> str:
    """Return how many drives may fail after the removal, with advice if MinIO tolerated more."""
    state, survived = minio_catalog.state(), region_answers.expected_margin().disks
    text = f"Afterwards, {region_answers.expected_text()}."
    if state is not None and survived < state.parity:
        text += f" Under MinIO, {state.parity} could: raise that with `rs3gw protection set`."
    return text


def _what_stays() -> list[str]:
    """Return one sentence for each kind of file that a removal would leave on the drives."""
    if minio_catalog.state() is None:
        return []
    # Each value is a `Named`: a count with the first few names, which formats itself as text.
    named = {
        f"Keys with versions that {one.label}": taken_versions.named(one)
        for one in _UNSETTLED_STATES
    }
    named |= {text: minio_catalog.with_remark(kind) for kind, text in _REMARKS.items()}
    stays = [f"{text}: {keys}." for text, keys in named.items() if keys.count]
    if absent := open_drives.volume().absent:
        stays.append(f"Everything on the drives that cannot be read: {', '.join(absent)}.")
    return [*stays, f"MinIO's users, settings and incomplete uploads, in {SYSTEM_FOLDER}."]


def files_left() -> minio_catalog.Named:
    """Return the count and the first paths of the files that the last removal has left."""
    if minio_catalog.state() is None:
        return minio_catalog.Named(0, [])
    return minio_catalog.with_remark(minio_catalog.NOT_REMOVED, LEFT_NAMED_MAX)
