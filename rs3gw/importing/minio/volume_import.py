"""Takes over the drives of a stopped MinIO when a node starts.

Each start calls `take_over`. The first start refuses drives that it cannot take over completely. A
later start serves what the node has even if something is missing, because clients may have written
to the node since. The admin's overview then says what is missing.

A takeover has four stages. This module carries out the first, and starts the next two:

1. The *survey* reads MinIO's buckets and users, and scans the drives into the *catalog*, a file
   that lists all object versions. The buckets and users are then created on this node.
2. One *import* job for each bucket copies the objects in the background. `takeover_status.jobs()`
   returns these jobs, and a job is *open* until it has ended. A *record* (`TakenVersion`) says what
   has become of each version.
3. The *check* (`recheck`) is a job that verifies the copies, and fetches wrong or missing copies.
4. The *removal*, which the operator starts, deletes MinIO's files of the *settled* versions: those
   whose copy is verified, or that a client has replaced.

A later start repeats only what is needed. To learn whether MinIO has run again, it compares MinIO's
*traces* (file times on the drives) with those that the catalog has saved in its `State`.

Imports run only while the node is not in a cluster, because other nodes cannot read the drives.
Some code here upgrades a takeover that was begun by release 0.5.0, which kept no records. The
parameter `say` always writes a line to the log.
"""

import sqlite3
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace

import msgspec
from django.conf import settings

from replication.models import CopyJob, JobState, TakenState, TakenVersion
from rs3gw.common.environment import silent_drives
from rs3gw.common.errors import Rs3gwError
from rs3gw.importing.buckets import import_jobs
from rs3gw.importing.core.import_plan import Options, Phase
from rs3gw.importing.drives import (
    drive_reads,
    minio_catalog,
    scan,
    taken_versions,
    takeover_status,
    traces,
)
from rs3gw.importing.drives.volume import VolumeUnusable, open_volume
from rs3gw.importing.minio import volume_contents, volume_survey
from rs3gw.importing.minio.import_report import Report, Result
from rs3gw.importing.minio.volume_contents import AUTHOR
from rs3gw.importing.minio.volume_survey import MinioRuns, Refused, Say, Survey
from rs3gw.importing.takeover import recheck
from rs3gw.storage import selectors


def look_first(say: Say) -> Survey:
    """Survey the drives for a first takeover, and raise `Refused` if anything would be left out.

    This needs no database, so it can run before the node has created one.
    """
    _skip_silent_drives()
    try:
        survey = volume_survey.look(say)
    except VolumeUnusable as error:
        raise Refused(error.message) from None
    if reasons := list(volume_survey.obstacles(survey)):
        # Delete the catalog, so that the next start scans again. The operator may supply a missing
        # encryption key or file permission, and the traces would not show that change.
        minio_catalog.path().unlink()
        raise Refused(*reasons)
    return survey


def take_over(say: Say, protect: Callable[[int], None]) -> None:
    """Import what MinIO's drives have gained since the last start, and resume unfinished work.

    Args:
        protect: A callback that gets the number of drives that may fail without a loss of data. The
            callback makes that number the node's setting, unless the node has one already. It is
            called only if the node has no buckets yet.

    Raises:
        Refused: A first takeover is impossible, or an import is open on a node of a cluster.
        MinioRuns: MinIO has not stopped.
    """
    _skip_silent_drives()
    jobs = takeover_status.jobs()
    present_traces = traces.read(settings.RS3GW_MINIO_DRIVES)
    has_open_import = any(job.is_open for job in jobs)
    if has_open_import and settings.RS3GW_CLUSTER_ENABLED:
        raise Refused(volume_survey.NOT_ALONE)
    # If release 0.5.0 began the takeover, log the access keys that it has imported despite their
    # restrictions at MinIO. Then mark the buckets whose imports kept no records as needing the
    # check.
    volume_contents.review_earlier_takeover(say)
    unrecorded_jobs = recheck.adopt_unrecorded_imports()
    # There are traces only if at least one drive with MinIO's files can be read. With no traces but
    # an open import, neither branch applies: the node starts, and keeps its catalog.
    if present_traces:
        _update_old_catalog(say, was_served=bool(jobs))
        _import_what_is_new(say, protect, jobs, present_traces)
        _retry_unfinished({job.bucket for job in unrecorded_jobs})
    elif not has_open_import:
        # MinIO's files are gone, and no import needs their list any more.
        minio_catalog.delete()
    # With `RS3GW_MINIO_RANDOM_ETAGS`, the operator says that MinIO's entity tags are not MD5s.
    # Copies that were judged wrong by their entity tags then need a new check, even without the
    # drives.
    if present_traces or settings.RS3GW_MINIO_RANDOM_ETAGS:
        _retry_unsettled()
    if recheck.start_if_needed():
        say("The objects from MinIO are being checked. Buckets > Move from MinIO shows the result")


def _skip_silent_drives() -> None:
    """Mark the drives that hung earlier in this start, so that no read waits for them again."""
    drive_reads.give_up(silent_drives.among(settings.RS3GW_MINIO_DRIVES))


def _import_what_is_new(
    say: Say, protect: Callable[[int], None], jobs: Sequence[CopyJob], present_traces: traces.Traces
) -> None:
    """Run the first import, import MinIO's later changes, or only renew the catalog, as needed.

    Args:
        jobs: The existing import jobs from the drives.
    """
    state = minio_catalog.state()
    # `was_served` means that clients may have used the buckets. That is so if the imports were set
    # up completely (`state.report` is "" until then), or if an import has begun to copy.
    was_set_up = bool(jobs and state and state.report)
    has_begun_copying = any(job.worked_at for job in jobs)
    was_served = was_set_up or has_begun_copying
    has_minio_run = bool(state and traces.have_changed(state.traces, present_traces))
    if state and _is_imported(state, present_traces):
        return
    if not was_served:
        # This is the first takeover, even if an earlier start was refused or broke off during it.
        survey = look_first(say)
        if not selectors.list_buckets():
            # The parity is how many drives may fail: as many as under MinIO, if room allows.
            parity = volume_survey.parity_that_fits(survey)
            protect(parity)
            survey.notes.extend(volume_survey.parity_notes(survey, parity))
        _import(survey, say, is_first=True)
    elif not settings.RS3GW_CLUSTER_ENABLED:
        _import_changes(say, has_minio_run=has_minio_run)
    elif not has_minio_run:
        # The node is in a cluster, where no import can run. So if MinIO has run, no branch applies:
        # MinIO's changes are not imported, and the catalog stays as it is.
        # If MinIO has not run, the catalog may still be lost, or lack a drive that has returned.
        is_catalog_current = bool(
            state and state.report and volume_survey.is_current(state, present_traces)
        )
        if not is_catalog_current:
            _list_again_in_cluster(say, state)


def _update_old_catalog(say: Say, *, was_served: bool) -> None:
    """Bring a catalog that release 0.5.0 has written up to date.

    If the update fails, the error is only logged, and the old catalog stays in use.

    Args:
        was_served: Whether any import job exists, which is a looser test than the `was_served` of
            `_import_what_is_new`. If False, the old catalog is simply deleted. If True, a copy is
            kept, because it shows which versions that release has seen.
    """
    state = minio_catalog.state()
    if state is None or state.format == minio_catalog.FORMAT:
        return
    if not was_served:
        minio_catalog.delete()
        return
    try:
        minio_catalog.keep_as_earlier()
        scan.update_old_catalog(open_volume(settings.RS3GW_MINIO_DRIVES), say)
    except (OSError, sqlite3.Error, VolumeUnusable) as error:
        say(f"MinIO's drives cannot be listed now: {error}")


def _list_again_in_cluster(say: Say, before: minio_catalog.State | None) -> None:
    """Renew the catalog on a node of a cluster, and request the check for uncopied versions.

    This is needed after a missing drive has returned, or after the catalog was lost. An import
    cannot run in a cluster, because the other nodes cannot read the drives, so the check fetches
    the versions instead. A bucket needs no new check if all versions in the new catalog have
    settled records.

    Args:
        before: The state of the former catalog, whose report is kept.
    """
    try:
        survey = volume_survey.look(say)
    except Rs3gwError as error:
        say(f"MinIO's drives cannot be listed now. {error.message}")
        return
    # Request the check before saving the state. If the process is killed in between, the next start
    # comes here again, so the check is never skipped.
    buckets = [job.bucket for job in takeover_status.jobs()]
    unsettled_buckets = list(filter(taken_versions.has_unsettled_listed, buckets))
    if unsettled_buckets:
        recheck.check_again(unsettled_buckets)
    # The report "" would mean that the buckets and users were never imported. So if the former
    # report is lost, save a report without items.
    blank_report = msgspec.json.encode(Report(is_dry_run=False)).decode()
    _save_state(survey, before.report if before and before.report else blank_report)


def _import_changes(say: Say, *, has_minio_run: bool) -> None:
    """Survey the drives and import again, on a node that has already served clients.

    An `Rs3gwError` other than `MinioRuns` is only logged, so that the node still starts.
    """
    if has_minio_run:
        say("MinIO has run on these drives since the last start, so its changes are copied")
    try:
        _import(volume_survey.look(say), say, is_first=False)
    except MinioRuns:
        raise
    except Rs3gwError as error:
        say(f"What is on MinIO's drives cannot be imported now. {error.message}")


def _is_imported(state: minio_catalog.State, present_traces: traces.Traces) -> bool:
    """Return whether the catalog is current, and everything in it has been handed to an import.

    The database may be older than the catalog, so the import jobs are checked too.
    """
    if not state.report or takeover_status.buckets_without_import(state):
        return False
    return volume_survey.is_current(state, present_traces)


def _retry_unfinished(unrecorded: Collection[str]) -> None:
    """Restart, from the first key, the imports that have stopped or that keep no records.

    An import has stopped if it was cancelled, or if it is in the phase `READY`, in which it has
    copied what it could and waits for an operator. An import whose bucket was deleted is not
    restarted.

    Args:
        unrecorded: The buckets whose imports were begun by release 0.5.0, and so have no records.
    """
    if settings.RS3GW_CLUSTER_ENABLED:
        return
    for job in takeover_status.jobs():
        has_stopped = job.state == JobState.CANCELLED or (job.is_open and job.phase == Phase.READY)
        copies_without_records = takeover_status.is_copying(job) and job.bucket in unrecorded
        needs_restart = has_stopped or copies_without_records
        if needs_restart and takeover_status.bucket_of(job) is not None:
            # `is_finishing` is an earlier order to end the import, which the restart withdraws.
            # `region` is "" for every import from drives.
            options = replace(Options.from_json(job.options), is_finishing=False)
            import_jobs.start(
                bucket=job.bucket, region="", options=options, author=AUTHOR, restart=True
            )


def _retry_unsettled() -> None:
    """Request a new check of the buckets that have wrong or missing versions.

    The check may succeed now, because the operator may have supplied a missing drive, an encryption
    key or a setting before this start.
    """
    # An open import retries the missing versions of its bucket itself.
    retrying = {job.bucket for job in takeover_status.jobs() if job.is_open}
    with_wrong, with_missing = _buckets_with(TakenState.WRONG), _buckets_with(TakenState.MISSING)
    # Clients may have copied a wrong version into any bucket. So wrong versions call for a check
    # even if no bucket is left to pass: `check_again` always repeats the search for such copies.
    if with_wrong or (with_missing - retrying):
        recheck.check_again((with_wrong | with_missing) - retrying)


def _buckets_with(state: TakenState) -> set[str]:
    """Return the names of the buckets that have a record in this state."""
    return set(taken_versions.in_state(state).values_list("bucket", flat=True).distinct())


def _import(survey: Survey, say: Say, *, is_first: bool) -> None:
    """Create the surveyed buckets and users, start the import jobs, and save the report.

    A first takeover raises `Refused` if any bucket was skipped.
    """
    report = volume_contents.create(survey)
    state = replace(survey.state, buckets=sorted(survey.contents.buckets))
    if is_first and takeover_status.buckets_without_import(state):
        skipped = (item for item in report.items if item.result == Result.SKIPPED)
        reasons = [f"The {item.kind} {item.name}: {' '.join(item.notes)}" for item in skipped]
        raise Refused(*reasons)
    volume_contents.log_notes(report, say)
    _save_state(survey, msgspec.json.encode(report).decode())
    say("MinIO's buckets are here. Their objects are copied while clients use them; see the admin")


def _save_state(survey: Survey, report: str) -> None:
    """Store in the catalog the import's report, the totals, and which buckets are outdated.

    A bucket is outdated if its import job is based on an earlier scan, and MinIO has added versions
    since then.
    """
    state = replace(survey.state, buckets=sorted(survey.contents.buckets), report=report)
    state.total_keys, state.total_bytes = minio_catalog.totals()
    state.are_files_removed = state.are_files_removed or _has_removal_left_nothing(state)
    scan_times_by_bucket = {
        job.bucket: Options.from_json(job.options).scanned_ms for job in takeover_status.jobs()
    }
    state.outdated_buckets = [
        name
        for name, scanned_ms in scan_times_by_bucket.items()
        if scanned_ms != state.scanned_ms and minio_catalog.has_versions_after(name, scanned_ms)
    ]
    minio_catalog.save_state(state)


def _has_removal_left_nothing(state: minio_catalog.State) -> bool:
    """Return whether the drives have no versions because a removal has deleted their files.

    A new catalog does not know of earlier removals, so the records are asked. The result is False
    while the catalog lists any key, or any `LEFTOVER` (a version on too few drives to be read).
    """
    if state.total_keys or minio_catalog.with_remark(minio_catalog.LEFTOVER).count > 0:
        return False
    return TakenVersion.objects.filter(is_removed=True).exists()


def last_report() -> Report | None:
    """Return the report on the last import of buckets and users from the drives, or None."""
    state = minio_catalog.state()
    return msgspec.json.decode(state.report, type=Report) if state and state.report else None
