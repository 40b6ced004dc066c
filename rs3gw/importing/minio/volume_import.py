"""Takes over the drives of a stopped MinIO when a node starts, and imports their contents.

A node that is configured with MinIO's drives calls `take_over` at every start. The first start does
the following, and is refused if an object that MinIO can serve would be left out:

1. Survey the drives (`survey_for_first_takeover`). A `Survey` reads MinIO's buckets and users, and
   scans the object versions into a file, the *catalog*.
2. Create the buckets and users on this node, and start one import job for each bucket.
3. Save a report on step 2 in the catalog's `State`. An empty `state.report` thus means that step 2
   is not complete.

The import jobs then copy the objects in the background, while clients use the node. They *record*
each version's outcome, such as verified, wrong or missing, in a `TakenVersion` row. Another job,
the *check* (`recheck`), verifies and repairs doubtful copies.

A later start resumes unfinished work, and imports what MinIO has written if it has run again.
Missing objects do not stop such a start, because clients may already have written to the node. That
also holds for a recovered node, which has its import jobs but no catalog.
To notice that MinIO has run, the node compares the drives' *traces*, the times at which MinIO last
used each drive, with the traces that the catalog's `State` has from the scan.

Imports run only while the node is not in a cluster, because other nodes cannot read the drives.
In all functions, the parameter `say` writes a line to the log.
"""

import sqlite3
from collections.abc import Callable, Collection
from dataclasses import replace
from pathlib import Path

import msgspec
from django.conf import settings

from replication.models import JobState, TakenState, TakenVersion
from rs3gw.common import path_checks
from rs3gw.common.environment import silent_drives
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.private_file import sync_directory, write_durably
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
from rs3gw.importing.minio import key_review, volume_contents, volume_survey
from rs3gw.importing.minio.import_report import Report, Result
from rs3gw.importing.minio.volume_contents import AUTHOR
from rs3gw.importing.minio.volume_survey import MinioRuns, Refused, Say, Survey
from rs3gw.importing.takeover import recheck
from rs3gw.storage import selectors

# A file in the data directory, from the first imported bucket until that start has succeeded.
UNSERVED_MARK = "takeover-has-not-served"


def survey_for_first_takeover(say: Say) -> Survey:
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
        # encryption key or file permission, which by itself would not cause a new scan.
        minio_catalog.path().unlink()
        raise Refused(*reasons)
    return survey


def take_over(say: Say, protect: Callable[[int], None]) -> None:
    """Import what MinIO's drives have gained since the last start, and resume unfinished work.

    Args:
        protect: Sets how many of the node's drives may fail without a loss of data, unless that is
            set already. It is called only if the node has no buckets yet.

    Raises:
        Refused: A first takeover is impossible.
        Rs3gwError: A node of a cluster has an unfinished import.
        MinioRuns: MinIO has not stopped.
    """
    _skip_silent_drives()
    jobs = takeover_status.jobs()
    # Drives that hang or no longer have MinIO's files have no trace, so this may be empty.
    present_traces = traces.read(settings.RS3GW_MINIO_DRIVES)
    # A job is *open* until it has ended, even while it is paused.
    has_unfinished_import = any(job.is_open for job in jobs)
    if has_unfinished_import and settings.RS3GW_CLUSTER_ENABLED:
        raise Rs3gwError(f"MinIO's drives are not copied yet. {volume_survey.NOT_ALONE}")

    # Log the access keys that rs3gw 0.5.0 imported although MinIO had restricted them.
    volume_contents.review_earlier_takeover(say)
    # Request the check for the imports whose records are lost, or were never kept (by 0.5.0).
    jobs_without_records = recheck.adopt_unrecorded_imports()

    if present_traces:
        _upgrade_catalog_format(say, has_import_jobs=bool(jobs))
        _import_if_needed(say, protect, present_traces)
        _restart_stopped_or_unrecorded_imports({job.bucket for job in jobs_without_records})
    elif not has_unfinished_import:
        # No drive shows MinIO's files, and no unfinished import needs the catalog any more.
        minio_catalog.delete()

    # With `RS3GW_MINIO_RANDOM_ETAGS`, the operator says that MinIO's ETags are not MD5s. Copies
    # that were judged wrong by their ETags then need a new check, even without the drives.
    if present_traces or settings.RS3GW_MINIO_RANDOM_ETAGS:
        _recheck_wrong_and_missing()
    if recheck.start_if_needed():
        say("The objects from MinIO are being checked. Buckets > Move from MinIO shows the result")
    if path_checks.exists(_unserved_mark()):
        _unserved_mark().unlink()
        sync_directory(settings.RS3GW_DATA_DIR)


def _unserved_mark() -> Path:
    return Path(settings.RS3GW_DATA_DIR, UNSERVED_MARK)


def _skip_silent_drives() -> None:
    """Make all reads skip the drives that hung when the node's start-up code probed them."""
    drive_reads.give_up(silent_drives.among(settings.RS3GW_MINIO_DRIVES))


def _import_if_needed(
    say: Say,
    set_parity: Callable[[int], None],
    present_traces: traces.Traces,
) -> None:
    """Run the first import, import MinIO's later changes, or only renew the catalog, as needed.

    The first case that applies decides:

    1. The catalog is current, has a report, and all its buckets have import jobs: do nothing.
    2. No client can have used the imported buckets: run the first takeover, which may be refused.
    3. The node is not in a cluster: import what has changed on the drives.
    4. The node is in a cluster, and MinIO has not run: renew the catalog if necessary.
    5. The node is in a cluster, and MinIO has run: do nothing. The admin pages show a warning.

    Args:
        set_parity: The callback `protect` of `take_over`.
    """
    state = minio_catalog.state()
    may_have_served_clients = key_review.has_taken_over() and not path_checks.exists(
        _unserved_mark()
    )
    has_minio_run = bool(state and traces.have_changed(state.traces, present_traces))
    if state and _has_nothing_to_import(state, present_traces):
        return
    if not may_have_served_clients:
        # This is the first start, or the previous starts were refused or broke off.
        survey = survey_for_first_takeover(say)
        if not selectors.list_buckets():
            # The parity is how many drives may fail: as many as under MinIO, if room allows.
            parity = volume_survey.parity_that_fits(survey)
            set_parity(parity)
            survey.notes.extend(volume_survey.parity_notes(survey, parity))
        write_durably(_unserved_mark(), "")
        _create_buckets_and_start_imports(survey, say, is_first=True)
    elif not settings.RS3GW_CLUSTER_ENABLED:
        _import_changes(say, has_minio_run=has_minio_run)
    elif not has_minio_run:
        # Renew a catalog that is lost, has no report, or lacks a drive that has returned. Missing
        # import jobs are no reason, because a node of a cluster cannot start any.
        is_catalog_current = bool(
            state and state.report and volume_survey.is_current(state, present_traces)
        )
        if not is_catalog_current:
            _renew_catalog_in_cluster(say, state)


def _upgrade_catalog_format(say: Say, *, has_import_jobs: bool) -> None:
    """Convert the catalog to the present format, if rs3gw 0.5.0 has written the catalog.

    If the conversion fails, the error is only logged, and the old catalog stays in use.

    Args:
        has_import_jobs: If False, nothing was imported, and the old catalog is simply deleted. If
            True, a backup is kept, because it shows which versions 0.5.0 has seen.
    """
    state = minio_catalog.state()
    if state is None or state.format == minio_catalog.FORMAT:
        return
    if not has_import_jobs:
        minio_catalog.delete()
        return
    try:
        minio_catalog.keep_as_earlier()
        scan.update_old_catalog(open_volume(settings.RS3GW_MINIO_DRIVES), say)
    except (OSError, sqlite3.Error, VolumeUnusable) as error:
        say(f"MinIO's drives cannot be listed now: {error}")


def _renew_catalog_in_cluster(say: Say, former_state: minio_catalog.State | None) -> None:
    """Renew the catalog on a node of a cluster, and request the check for uncopied versions.

    No import can run in a cluster, so the check fetches such versions instead. It is requested for
    each bucket with an *unsettled* version: one not verified, repaired, or replaced by a client.

    Args:
        former_state: The state of the former catalog, whose report is kept.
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
    _save_catalog_state(
        survey, former_state.report if former_state and former_state.report else blank_report
    )


def _import_changes(say: Say, *, has_minio_run: bool) -> None:
    """Survey the drives and import again, on a node that has already served clients.

    An `Rs3gwError` other than `MinioRuns` is only logged, so that the node still starts.
    """
    if has_minio_run:
        say("MinIO has run on these drives since the last start, so its changes are copied")
    try:
        _create_buckets_and_start_imports(volume_survey.look(say), say, is_first=False)
    except MinioRuns:
        raise
    except Rs3gwError as error:
        say(f"What is on MinIO's drives cannot be imported now. {error.message}")


def _has_nothing_to_import(state: minio_catalog.State, present_traces: traces.Traces) -> bool:
    """Return whether the catalog is current, and all its buckets have import jobs.

    The catalog is current if its scan covered all present drives, and MinIO has not run since. The
    report alone does not prove that the jobs exist, as the database may be older than the catalog.
    """
    if not state.report or takeover_status.buckets_without_import(state):
        return False
    return volume_survey.is_current(state, present_traces)


def _restart_stopped_or_unrecorded_imports(buckets_without_records: Collection[str]) -> None:
    """Restart, from the first key, the imports that have stopped or that keep no records.

    An import has stopped if it was cancelled, or if it is in the phase `READY`, in which it has
    copied what it could and waits for an operator. An import whose bucket was deleted is not
    restarted.
    """
    if settings.RS3GW_CLUSTER_ENABLED:
        return
    for job in takeover_status.jobs():
        has_stopped = job.state == JobState.CANCELLED or (job.is_open and job.phase == Phase.READY)
        is_copying_without_records = (
            takeover_status.is_copying(job) and job.bucket in buckets_without_records
        )
        needs_restart = has_stopped or is_copying_without_records
        if needs_restart and takeover_status.bucket_of(job) is not None:
            # `is_finishing` is an earlier order to end the import, which the restart withdraws.
            # `region` is "" for every import from drives.
            options = replace(Options.from_json(job.options), is_finishing=False)
            import_jobs.start(
                bucket=job.bucket, region="", options=options, author=AUTHOR, restart=True
            )


def _recheck_wrong_and_missing() -> None:
    """Request a new check of the buckets that have wrong or missing versions.

    The check may succeed now, because the operator may have supplied a missing drive, an encryption
    key or a setting before this start.
    """
    # An open import retries the missing versions of its bucket itself.
    buckets_being_imported = {job.bucket for job in takeover_status.jobs() if job.is_open}
    buckets_with_wrong, buckets_with_missing = (
        _buckets_with(TakenState.WRONG),
        _buckets_with(TakenState.MISSING),
    )
    # `check_again` does two things: it has the given buckets checked, and has all buckets searched
    # for copies that clients made of wrong versions. So any wrong version needs the call, even if
    # no bucket is left to pass.
    if buckets_with_wrong or (buckets_with_missing - buckets_being_imported):
        recheck.check_again((buckets_with_wrong | buckets_with_missing) - buckets_being_imported)


def _buckets_with(state: TakenState) -> set[str]:
    """Return the names of the buckets that have a record in this state."""
    return set(taken_versions.in_state(state).values_list("bucket", flat=True).distinct())


def _create_buckets_and_start_imports(survey: Survey, say: Say, *, is_first: bool) -> None:
    """Create the surveyed buckets and users, start the import jobs, and save the report.

    Raises:
        Refused: This is the first takeover, and a bucket has got no import job. The error lists
            all items that the report marks as skipped.
    """
    report = volume_contents.create(survey)
    state_with_buckets = replace(survey.state, buckets=sorted(survey.contents.buckets))
    if is_first and takeover_status.buckets_without_import(state_with_buckets):
        skipped = (item for item in report.items if item.result == Result.SKIPPED)
        reasons = [f"The {item.kind} {item.name}: {' '.join(item.notes)}" for item in skipped]
        raise Refused(*reasons)
    volume_contents.log_notes(report, say)
    _save_catalog_state(survey, msgspec.json.encode(report).decode())
    say("MinIO's buckets are here. Their objects are copied while clients use them; see the admin")


def _save_catalog_state(survey: Survey, report: str) -> None:
    """Save the catalog's state, with the report and the progress figures for the admin pages."""
    state = replace(survey.state, buckets=sorted(survey.contents.buckets), report=report)
    state.total_keys, state.total_bytes = minio_catalog.totals()
    state.are_files_removed = state.are_files_removed or _has_removal_emptied_drives(state)
    # List the buckets whose imports lack versions, so that the takeover's status can show them.
    # Such an import is based on a previous scan, and MinIO has added versions since that scan.
    scan_times_by_bucket = {
        job.bucket: Options.from_json(job.options).scanned_ms for job in takeover_status.jobs()
    }
    state.outdated_buckets = [
        name
        for name, job_scan_ms in scan_times_by_bucket.items()
        if job_scan_ms != state.scanned_ms and minio_catalog.has_versions_after(name, job_scan_ms)
    ]
    minio_catalog.save_state(state)


def _has_removal_emptied_drives(state: minio_catalog.State) -> bool:
    """Return whether the drives are empty because rs3gw has removed MinIO's files.

    After the import, the operator can start a job that removes these files. A new catalog does not
    know of that job, so the records are asked. The drives are not empty while the catalog lists any
    key, or any `LEFTOVER` (a version on too few drives to be read).
    """
    if state.total_keys or minio_catalog.with_remark(minio_catalog.LEFTOVER).count > 0:
        return False
    return TakenVersion.objects.filter(is_removed=True).exists()


def last_report() -> Report | None:
    """Return the report on the last import of buckets and users from the drives, or None."""
    state = minio_catalog.state()
    return msgspec.json.decode(state.report, type=Report) if state and state.report else None
