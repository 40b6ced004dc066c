"""Creates MinIO's buckets with their settings, and starts the jobs that copy their objects.

`services` calls `import_buckets` as one step of a move from MinIO to rs3gw ("here"). For each
bucket, that function checks that the name is free and the objects fit, creates the bucket, converts
its settings, and starts a background job. A repeated import adds only what is missing.

The operator's request, `spec`, names the account that will own the buckets (`spec.name`), and one
of two sources:

- A running MinIO, which is registered here as the remote region `spec.region`. The settings come
  as the files of `mc admin cluster bucket export`.
- The drives of a stopped MinIO, in a *takeover*. The settings were read from the drives into the
  same form. Only a takeover has a nonzero `spec.scanned_ms`, the time when the drives were scanned.
  Its `spec.region` is "".

The operator gets a `Report`, with an item for each bucket and each setting. `with report.item(...)`
catches `Skipped` and any other `Rs3gwError` that is not retryable. It marks the item as skipped,
adds the error's message to the item's notes, and lets the import go on after the block.
"""

from collections.abc import Mapping
from dataclasses import replace

from replication.log import registers
from replication.log.writes import bucket_writes
from replication.models import OPEN_STATES, CopyJob, CopyKind, JobState, StorageClass
from rs3gw.common.crypto import named_keys
from rs3gw.common.units import format_bytes
from rs3gw.importing.buckets import import_jobs
from rs3gw.importing.buckets.import_runs import room_for_objects
from rs3gw.importing.core.import_plan import Deletes, Options, Phase
from rs3gw.importing.drives import takeover_status
from rs3gw.importing.minio.core.access_rules import AccessRules, restriction_of_anonymous
from rs3gw.importing.minio.core.exports import Contents
from rs3gw.importing.minio.core.notification_rules import MinioTarget
from rs3gw.importing.minio.core.setting_conversion import SETTINGS, UNUSED_FILE, Converter
from rs3gw.importing.minio.import_report import Report, Result, Skipped
from rs3gw.importing.minio.import_request import ImportRequest
from rs3gw.s3.setting_handlers import handlers, notification_setting
from rs3gw.storage import selectors
from rs3gw.storage.core.bucket_name_rules import check_new_bucket_name
from rs3gw.storage.models import Bucket


def import_buckets(
    spec: ImportRequest,
    report: Report,
    contents: Contents,
    target_names: Mapping[MinioTarget, str],
    rules: AccessRules,
) -> None:
    """Create each of MinIO's buckets, import its settings, and start to copy its objects.

    Args:
        contents: Each bucket's files of settings, and the size of each bucket.
        target_names: The name here of each notification target that the buckets refer to.
        rules: The restrictions of access at MinIO, which can make a public bucket arrive private.
    """
    # `files_by_bucket` has the buckets in the export, and `bytes_by_bucket` the buckets that MinIO
    # has now. The two differ if buckets were created or deleted after the export.
    files_by_bucket, bytes_by_bucket = contents.buckets, contents.sizes
    room_bytes = _unclaimed_room_bytes()
    for name in sorted({*files_by_bucket, *bytes_by_bucket}):
        with report.item("bucket", name) as item:
            if name not in files_by_bucket:
                raise Skipped("It is not in the bucket export. Export again to import it.")
            if name not in bytes_by_bucket:
                raise Skipped("MinIO no longer has it, or does not show it to this key.")
            bucket, earlier_job = (
                selectors.find_bucket(name),
                _last_job_from_this_source(spec, name),
            )
            _check_importable(spec, name, bucket, earlier_job)
            # Room is checked only before a bucket's first job, and not when that job is restarted.
            if earlier_job is None:
                _require_room(bytes_by_bucket[name], room_bytes)
                room_bytes -= bytes_by_bucket[name]
            if bucket is not None:
                item.result = Result.EXISTS
            elif not report.is_dry_run:
                bucket_writes.create_bucket(name=name, owner=spec.name)
            # `SETTINGS` maps each known file name to the name of its setting, in the order in which
            # the settings can be stored. `UNUSED_FILE` is known too, but is not imported.
            files = files_by_bucket[name]
            unknown_files = sorted(files.keys() - {*SETTINGS, UNUSED_FILE})
            item.notes += [f"The unknown file {file} is left out." for file in unknown_files]
            for file, setting in SETTINGS.items():
                if file in files:
                    _import_setting(spec, report, name, setting, files[file], target_names, rules)
            if _should_start_job(spec, earlier_job) and not report.is_dry_run:
                _start_import_job(spec, name, earlier_job)


def _unclaimed_room_bytes() -> int:
    """Return the free room for objects, less what the running imports have yet to copy."""
    jobs = CopyJob.objects.filter(kind=CopyKind.IMPORT, state__in=OPEN_STATES)
    copying = (job for job in jobs if job.phase in (Phase.COUNT, Phase.COPY))
    return max(0, room_for_objects() - sum(job.total_bytes - job.done_bytes for job in copying))


def _require_room(size_bytes: int, room_bytes: int) -> None:
    """Raise `Skipped` if a bucket of `size_bytes` does not fit into the remaining room."""
    if size_bytes > room_bytes:
        raise Skipped(
            f"It has {format_bytes(size_bytes)}, but the disks here have room for only "
            f"{format_bytes(room_bytes)} more, with their protection and a share for clients. "
            "Add a disk, or move smaller buckets first and then remove those at MinIO."
        )


def _should_start_job(spec: ImportRequest, job: CopyJob | None) -> bool:
    """Return whether to start or restart the copy of a bucket, given its earlier job if any."""
    if job is None or job.state == JobState.CANCELLED:
        return True
    if spec.scanned_ms:
        # In a takeover, copy again if the drives were scanned anew since the job began.
        return Options.from_json(job.options).scanned_ms != spec.scanned_ms
    # A finished import is not repeated, because that would bring back what clients have deleted.
    # An unfinished import is restarted only if it is waiting for the operator. In that case
    # `operator_advice` returns the operator's next step, and otherwise it returns "".
    waits_for_operator = bool(import_jobs.operator_advice(job))
    return waits_for_operator


def _last_job_from_this_source(spec: ImportRequest, name: str) -> CopyJob | None:
    """Return the bucket's last import job if that job read from this MinIO, or else None.

    Raises:
        Skipped: An import into this bucket from another source has not ended yet.
    """
    # Jobs are ordered from the newest to the oldest.
    job = CopyJob.objects.filter(kind=CopyKind.IMPORT, bucket=name).first()
    if job is None:
        return None
    # The jobs that this module starts are "exact": they keep version ids and dates.
    if job.region == spec.region and job.options.get("is_exact"):
        return job
    if job.is_open:
        raise Skipped("Another import into this bucket is under way.")
    return None


def _check_importable(
    spec: ImportRequest, name: str, bucket: Bucket | None, job: CopyJob | None
) -> None:
    """Raise `Skipped` if a bucket's name is invalid or taken, or the bucket was deleted here.

    `bucket` has this name here, and `job` is its last import job from this MinIO; each may be None.
    """
    rename_advice = "Import it under another name with `rs3gw imports start`."
    is_takeover = bool(spec.scanned_ms)
    if bucket is None:
        if problem := check_new_bucket_name(name):
            raise Skipped(f"{problem} {rename_advice}")
        # A job without a bucket means that somebody has deleted the bucket here. Do not bring it
        # back, unless the job was a cancelled import from a running MinIO.
        if job is not None and (job.state != JobState.CANCELLED or is_takeover):
            raise Skipped("It was imported before, and deleted here.")
        return
    # `bucket_of` returns None if the bucket that the job has filled was deleted.
    if is_takeover and job is not None and takeover_status.bucket_of(job) is None:
        raise Skipped("It was imported before, and deleted here. Another bucket has its name now.")
    # An existing bucket is used only if it is the account's, and is empty or filled by this import.
    if bucket.owner != spec.name or (job is None and not selectors.is_bucket_empty(bucket)):
        raise Skipped(f"{bucket.owner} already has a bucket with this name here. {rename_advice}")


def _import_setting(  # noqa: PLR0913  (the import, the setting, and what it refers to)
    spec: ImportRequest,
    report: Report,
    bucket_name: str,
    setting: str,
    minio_file: bytes,
    target_names: Mapping[MinioTarget, str],
    rules: AccessRules,
) -> None:
    """Convert and store one setting of a bucket, unless that setting was written here before.

    `minio_file` is the content of MinIO's file for the setting. In a dry run nothing is stored, and
    the bucket may not exist. The report shows the setting as follows:

    - Stored now: as new.
    - Set or deleted here before: as existing.
    - Empty at MinIO, which exports such settings too: not at all.
    - Not convertible, refused here, or a policy that would expose a private bucket: as skipped.

    Raises:
        Skipped: A setting that protects objects (versioning, object lock or encryption) cannot be
            imported. The caller then skips the rest of the bucket, and does not copy its objects.
            The bucket itself stays. Any other setting that fails is only reported as skipped.
    """
    bucket, label = selectors.find_bucket(bucket_name), setting.replace("_", " ")
    with report.item("setting", f"{bucket_name}: {label}") as item:
        encryption_keys = named_keys.service().usable_names(spec.name) if named_keys.exist() else []
        converter = Converter(
            bucket=bucket_name,
            notes=item.notes,  # The converter adds a note for each part that does not fit.
            classes=StorageClass.objects.values_list("name", flat=True),
            targets=report.usable("target"),  # The notification targets that were not skipped.
            target_names=target_names,
            keys=encryption_keys,
            is_silo=rules.is_silo,  # Silo is a fork of MinIO that reads policies differently.
        )
        document = converter.convert(setting, minio_file)
        is_policy = setting == "policy"
        # MinIO may have forbidden anonymous access although the bucket's policy allows it.
        anonymous_ban = (
            restriction_of_anonymous(rules.restrictions, bucket_name) if is_policy else None
        )
        if not document:
            # Nothing is left to set: the file was empty, or the converter has noted the reason.
            item.result = Result.SKIPPED
        elif bucket and registers.settings_of(bucket).last_write_hlc(setting):
            # The setting has a timestamp (`hlc`) of a write here, so the import leaves it alone.
            item.result = Result.EXISTS
        elif anonymous_ban:
            # The policy is not stored, but the converter's notes would read as if it were in force.
            item.notes.clear()
            raise Skipped(
                f"The bucket arrives private. {anonymous_ban.reason} To open it to anonymous "
                f"requests, give it this policy: {document}"
            )
        elif bucket and not report.is_dry_run:
            handler = handlers.get_handler(setting)
            if spec.scanned_ms and isinstance(handler, notification_setting.Handler):
                # Do not test the notification targets. A takeover runs while the node starts, and
                # under Docker Compose the targets may start only after the node.
                handler.write_untested(bucket, document, author=spec.author)
            else:
                handler.write(bucket, document, author=spec.author)
    if item.result == Result.SKIPPED and not item.notes:
        # No note names a problem, so the setting was empty. Remove its item from the report.
        report.items.pop()
    elif item.result == Result.SKIPPED and handlers.get_handler(setting).setting.protects_objects:
        # This is outside the setting's `with` block, and so skips the whole bucket.
        raise Skipped(f"Its objects are not copied without its {label}.")


def _start_import_job(spec: ImportRequest, name: str, earlier: CopyJob | None) -> None:
    """Start the job that copies all versions of a bucket with their ids, dates and locks.

    `earlier` is the bucket's previous import job from this MinIO, if there is one.
    """
    limit = spec.bytes_per_second
    options = Options(source=name, has_versions=True, is_exact=True, bytes_per_second=limit)
    if spec.scanned_ms:  # A takeover.
        options = replace(
            options,
            is_from_drives=True,
            # Keep the copies of versions that are gone from the drives, because somebody may have
            # deleted some of MinIO's files and then started MinIO again.
            deletes=Deletes.KEEP.value,
            scanned_ms=spec.scanned_ms,
            # Whether each copied object is verified against what MinIO recorded. A restarted job
            # keeps its earlier value, because it does not copy everything again. The value is False
            # in jobs that release 0.5.0 started.
            verifies_all=earlier is None or Options.from_json(earlier.options).verifies_all,
        )
    import_jobs.start(
        bucket=name, region=spec.region, options=options, author=spec.author, restart=True
    )
