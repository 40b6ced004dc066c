"""How far the takeover of MinIO's drives is, and whether its files may be deleted."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from django.conf import settings

from replication.core.job_state import percent_done
from replication.models import CopyJob, CopyKind, JobState
from replication.regions.importing.core.import_plan import Phase
from replication.regions.importing.drives import minio_catalog, traces
from replication.regions.importing.drives.drive_source import answering_drives
from replication.repair.protection import goal_status, protection_status
from rs3gw.common.cache import Expiring
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.storage import selectors

FRESH_SECONDS = 3.0
BUCKETS_NAMED = 5


class Stage(Enum):
    MINIO_HAS_RUN = auto()
    INCOMPLETE = auto()
    COPYING = auto()
    DONE = auto()


@dataclass(frozen=True, slots=True)
class Takeover:
    """`command` deletes MinIO's files; it is "" while an import may still need them."""

    stage: Stage
    headline: str
    advice: str
    command: str = ""


def jobs() -> list[CopyJob]:
    found = CopyJob.objects.filter(kind=CopyKind.IMPORT, region="").order_by("bucket")
    return [job for job in found if job.options.get("is_from_drives")]


def buckets_without_import(state: minio_catalog.State) -> list[str]:
    imported = set(CopyJob.objects.filter(kind=CopyKind.IMPORT).values_list("bucket", flat=True))
    return [name for name in state.buckets if name not in imported]


def _read_state() -> tuple[minio_catalog.State | None, list[str]]:
    state = minio_catalog.state()
    return state, buckets_without_import(state) if state else []


def _jobs_of_present_buckets() -> list[CopyJob]:
    return [job for job in jobs() if selectors.find_bucket(job.bucket)]


_jobs = cached_while_quiet(_jobs_of_present_buckets)
_state = cached_while_quiet(_read_state)
_traces = Expiring(lambda: traces.read(answering_drives()), FRESH_SECONDS)


def current() -> Takeover | None:
    """Return None unless the node has MinIO's files, or still needs them."""
    if not settings.RS3GW_MINIO_DRIVES:
        return None
    now, all_jobs = _traces.get(), _jobs()
    if not (now or any(job.is_open for job in all_jobs)):
        return None
    state, skipped = _state()
    if not now or state is None or not state.report:
        return Takeover(
            Stage.INCOMPLETE,
            "MinIO's drives cannot be read",
            "Mount them, and restart the node: its log says more. Keep MinIO's files.",
        )
    if traces.have_changed(state.traces, now):
        return _after_minio_has_run()
    unfinished = [job.bucket for job in all_jobs if job.left or job.state == JobState.CANCELLED]
    if names := [*skipped, *unfinished]:
        is_given_up = not skipped and all(job.state == JobState.DONE for job in all_jobs)
        return _when_incomplete(names, _command(state, list(now)) if is_given_up else "")
    if any(job.is_open and job.phase != Phase.PROTECT for job in all_jobs):
        return _while_copying(state, all_jobs)
    if any(job.is_open for job in all_jobs) or protection_status.current().degraded_objects:
        advice = "Keep MinIO's files until they are. The page Protection says what is missing."
        return Takeover(Stage.COPYING, "MinIO's objects are here, but not protected yet", advice)
    return _when_done(state, list(now))


def _after_minio_has_run() -> Takeover:
    how = (
        "a node of a cluster cannot copy its changes: import them over S3"
        if settings.RS3GW_CLUSTER_ENABLED
        else "restart this node, which then copies its changes"
    )
    return Takeover(
        Stage.MINIO_HAS_RUN,
        "MinIO runs on this node's drives, or has run there",
        f"What clients write there is not here. Stop MinIO, and keep its files; {how}.",
    )


def _when_incomplete(buckets: Sequence[str], command: str) -> Takeover:
    names = ", ".join(buckets[:BUCKETS_NAMED]) + ", and others" * (len(buckets) > BUCKETS_NAMED)
    return Takeover(
        Stage.INCOMPLETE,
        f"Some of MinIO's objects are not copied: in {names}",
        "The import of each bucket names the objects and the reason. Keep MinIO's files, unless "
        "you can do without those.",
        command,
    )


def _copied_keys_and_bytes(job: CopyJob) -> tuple[int, int]:
    """The passes after the copy count from zero again."""
    if job.phase in (Phase.COUNT, Phase.COPY):
        return job.done_objects, job.done_bytes
    return job.total_objects, job.total_bytes


def _while_copying(state: minio_catalog.State, all_jobs: Sequence[CopyJob]) -> Takeover:
    keys, sizes = zip(*map(_copied_keys_and_bytes, all_jobs), strict=True)
    percent = min(
        percent_done(sum(keys), state.total_keys, is_over=False),
        percent_done(sum(sizes), state.total_bytes, is_over=False),
    )
    return Takeover(
        Stage.COPYING,
        f"MinIO's objects are being copied: {percent} %",
        "S3 clients can read, list and write everything. The admin, backups and replication have "
        "only what is copied, and lifecycle rules wait. Keep MinIO's files.",
    )


def _when_done(state: minio_catalog.State, drives: Sequence[str]) -> Takeover:
    survived = goal_status.current_plan().copies - 1
    advice = "Each was verified. If you will not go back to MinIO, delete its files."
    if survived < state.parity:
        advice += (
            f" Under MinIO, {state.parity} of the drives could fail, and here "
            f"{survived or 'none'}: afterwards, raise that on the page Protection."
        )
    headline = f"All of MinIO's objects are here{', and protected' * bool(survived)}"
    return Takeover(Stage.DONE, headline, advice, _command(state, drives))


def _command(state: minio_catalog.State, drives: Sequence[str]) -> str:
    folders = " ".join(f'"$drive"/{shlex.quote(name)}' for name in state.unused_folders)
    return f"for drive in {shlex.join(drives)}; do rm -rf {folders}; done"
