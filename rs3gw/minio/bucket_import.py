"""Creates MinIO's buckets with their settings, and starts the jobs that copy their objects."""

from collections.abc import Collection, Mapping

from replication.log import registers
from replication.log.writes import bucket_writes
from replication.models import CopyJob, CopyKind, JobState, StorageClass
from replication.regions.importing import import_jobs
from replication.regions.importing.core.import_plan import Options
from rs3gw.common.crypto import named_keys
from rs3gw.minio.core.notification_rules import MinioTarget
from rs3gw.minio.core.setting_conversion import SETTINGS, UNUSED_FILE, Converter
from rs3gw.minio.import_report import Report, Result, Skipped
from rs3gw.minio.import_request import ImportRequest
from rs3gw.s3.setting_handlers import handlers
from rs3gw.storage import selectors
from rs3gw.storage.core.bucket_name_rules import check_new_bucket_name
from rs3gw.storage.models import Bucket

Files = Mapping[str, bytes]


def import_buckets(
    spec: ImportRequest,
    report: Report,
    exported: Mapping[str, Files],
    listed: Collection[str],
    target_names: Mapping[MinioTarget, str],
) -> None:
    for name in sorted({*exported, *listed}):
        with report.item("bucket", name) as item:
            if name not in exported:
                raise Skipped("It is not in the bucket export. Export again to import it.")
            if name not in listed:
                raise Skipped("MinIO no longer has it, or does not show it to this key.")
            bucket, job = selectors.find_bucket(name), _earlier_job(spec, name)
            _check_importable(spec, name, bucket, job)
            if bucket is not None:
                item.result = Result.EXISTS
            elif not report.is_dry_run:
                bucket_writes.create_bucket(name=name, owner=spec.name)
            unknown = sorted(exported[name].keys() - {*SETTINGS, UNUSED_FILE})
            item.notes += [f"The unknown file {file} is left out." for file in unknown]
            for file in filter(exported[name].__contains__, SETTINGS):
                _import_setting(
                    spec, report, name, SETTINGS[file], exported[name][file], target_names
                )
            # After the end of an import, another one would bring back what clients have deleted.
            is_due = (
                job is None or job.state == JobState.CANCELLED or import_jobs.operator_advice(job)
            )
            if is_due and not report.is_dry_run:
                _start_import_job(spec, name)


def _earlier_job(spec: ImportRequest, name: str) -> CopyJob | None:
    job = CopyJob.objects.filter(kind=CopyKind.IMPORT, bucket=name).first()
    if job is None or (job.region == spec.name and job.options.get("is_exact")):
        return job
    if job.is_open:
        raise Skipped("Another import into this bucket is under way.")
    return None


def _check_importable(
    spec: ImportRequest, name: str, bucket: Bucket | None, job: CopyJob | None
) -> None:
    rename = "Import it under another name with `rs3gw imports start`."
    if bucket is None:
        if problem := check_new_bucket_name(name):
            raise Skipped(f"{problem} {rename}")
        if job is not None and job.state != JobState.CANCELLED:
            raise Skipped("It was imported before, and deleted here.")
    elif bucket.owner != spec.name or (job is None and not selectors.is_bucket_empty(bucket)):
        raise Skipped(f"{bucket.owner} already has a bucket with this name here. {rename}")


def _import_setting(
    spec: ImportRequest,
    report: Report,
    name: str,
    setting: str,
    data: bytes,
    target_names: Mapping[MinioTarget, str],
) -> None:
    bucket, label = selectors.find_bucket(name), setting.replace("_", " ")
    with report.item("setting", f"{name}: {label}") as item:
        classes = StorageClass.objects.values_list("name", flat=True)
        keys = named_keys.service().usable_names(spec.name) if named_keys.exist() else []
        document = Converter(
            name, item.notes, classes, report.usable("target"), target_names, keys
        ).convert(setting, data)
        if not document:
            item.result = Result.SKIPPED
        elif bucket and registers.settings_of(bucket).last_write_hlc(setting):
            item.result = Result.EXISTS
        elif bucket and not report.is_dry_run:
            handlers.get_handler(setting).write(bucket, document, author=spec.author)
    if item.result == Result.SKIPPED and not item.notes:
        # MinIO also exports settings that are empty.
        report.items.pop()
    elif item.result == Result.SKIPPED and handlers.get_handler(setting).setting.protects_objects:
        raise Skipped(f"Its objects are not copied without its {label}.")


def _start_import_job(spec: ImportRequest, name: str) -> None:
    limit = spec.bytes_per_second
    options = Options(source=name, has_versions=True, is_exact=True, bytes_per_second=limit)
    import_jobs.start(
        bucket=name, region=spec.name, options=options, author=spec.author, restart=True
    )
