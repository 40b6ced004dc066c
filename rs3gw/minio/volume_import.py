"""Takes over the drives of a stopped MinIO when a node starts. The worker then copies the objects.

The first start refuses what it cannot take whole. A later one serves what is here, because clients
may have written to it, and the overview says what is missing.
"""

from collections.abc import Callable
from dataclasses import replace

import msgspec
from django.conf import settings

from replication.models import JobState
from replication.regions.importing import import_jobs
from replication.regions.importing.core.import_plan import Options, Phase
from replication.regions.importing.drives import minio_catalog, takeover_status, traces
from replication.regions.importing.drives.volume import VolumeUnusable
from rs3gw.common.environment import minio_drives
from rs3gw.common.errors import Rs3gwError
from rs3gw.minio import volume_contents, volume_survey
from rs3gw.minio.import_report import Report, Result
from rs3gw.minio.volume_contents import AUTHOR
from rs3gw.minio.volume_survey import MinioRuns, Refused, Say, Survey
from rs3gw.storage import selectors


def look_first(say: Say) -> Survey:
    """Return what the drives have, or raise `Refused`. It needs no database."""
    try:
        survey = volume_survey.look(say)
    except VolumeUnusable as error:
        raise Refused(error.message) from None
    if reasons := list(volume_survey.obstacles(survey)):
        # A key or a permission may be mended without a trace of MinIO.
        minio_catalog.path().unlink()
        raise Refused(*reasons)
    return survey


def take_over(say: Say, protect: Callable[[int], None]) -> None:
    """Create what MinIO has, or what it has got since the last start.

    Args:
        protect: Lets so many drives fail, unless the node has a protection or buckets.
    """
    jobs, now = takeover_status.jobs(), traces.read(settings.RS3GW_MINIO_DRIVES)
    is_open = any(job.is_open for job in jobs)
    if is_open and settings.RS3GW_CLUSTER_ENABLED:
        raise Refused(volume_survey.NOT_ALONE)
    volume_contents.review_earlier_takeover(say)
    if not now:
        if not is_open:
            minio_catalog.path().unlink(missing_ok=True)
        return
    state = minio_catalog.state()
    was_served = bool(jobs and state and state.report) or any(job.worked_at for job in jobs)
    if state and _is_imported(state, now):
        _retry_unfinished()
    elif not was_served:
        survey = look_first(say)
        if not selectors.list_buckets():
            protect(parity := volume_survey.parity_that_fits(survey))
            survey.notes.extend(volume_survey.parity_notes(survey, parity))
        _import(survey, say, is_first=True)
    elif not settings.RS3GW_CLUSTER_ENABLED:
        _import_changes(say, has_minio_run=bool(state and traces.have_changed(state.traces, now)))


def _import_changes(say: Say, *, has_minio_run: bool) -> None:
    if has_minio_run:
        say("MinIO has run on these drives since the last start, so its changes are copied")
    try:
        _import(volume_survey.look(say), say, is_first=False)
    except MinioRuns:
        raise
    except Rs3gwError as error:
        say(f"What is on MinIO's drives cannot be imported now. {error.message}")


def _is_imported(state: minio_catalog.State, now: traces.Traces) -> bool:
    """The database may be older than the catalog, so that is asked too."""
    has_all = state.report and not takeover_status.buckets_without_import(state)
    return bool(has_all) and volume_survey.is_current(state, now)


def _retry_unfinished() -> None:
    for job in takeover_status.jobs():
        has_stopped = job.state == JobState.CANCELLED or (job.is_open and job.phase == Phase.READY)
        if has_stopped and selectors.find_bucket(job.bucket) and not settings.RS3GW_CLUSTER_ENABLED:
            options = replace(Options.from_json(job.options), is_finishing=False)
            import_jobs.start(
                bucket=job.bucket, region="", options=options, author=AUTHOR, restart=True
            )


def _import(survey: Survey, say: Say, *, is_first: bool) -> None:
    report = volume_contents.create(survey)
    state = replace(survey.state, buckets=sorted(survey.contents.buckets))
    if is_first and takeover_status.buckets_without_import(state):
        skipped = (item for item in report.items if item.result == Result.SKIPPED)
        raise Refused(*(f"The {i.kind} {i.name}: {' '.join(i.notes)}" for i in skipped))
    volume_contents.log_notes(report, say)
    kept = minio_catalog.buckets_with_remark(minio_catalog.OTHER_FILE)
    state.report = msgspec.json.encode(report).decode()
    state.unused_folders = [minio_drives.SYSTEM_FOLDER, *sorted(set(state.buckets) - kept)]
    state.total_keys, state.total_bytes = minio_catalog.totals()
    minio_catalog.save_state(state)
    say("MinIO's buckets are here. Their objects are copied while clients use them; see the admin")


def last_report() -> Report | None:
    state = minio_catalog.state()
    return msgspec.json.decode(state.report, type=Report) if state and state.report else None
