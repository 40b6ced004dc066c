"""Creates the buckets, settings, users and keys that were read from MinIO's drives."""

from dataclasses import replace

from django.conf import settings

from rs3gw.common.environment import minio_drives
from rs3gw.minio import services
from rs3gw.minio.import_report import Report
from rs3gw.minio.import_request import ImportRequest
from rs3gw.minio.volume_survey import Say, Survey
from rs3gw.s3.accounts.core.checks import ROOT

AUTHOR = "the takeover of MinIO's drives"


def create(survey: Survey) -> Report:
    """Create what the survey has found, and start the imports that copy the objects."""
    access_key, secret_key = map(minio_drives.variable, minio_drives.ROOT_KEY)
    spec = ImportRequest(
        endpoint="",
        access_key=access_key,
        secret_key=secret_key,
        bucket_export=b"",
        name=ROOT,
        with_root_key=True,
        author=AUTHOR,
        scanned_ms=survey.state.scanned_ms,
    )
    if services.would_give_rights_to_logins(spec, survey.contents.iam):
        spec = replace(spec, prefix="minio-")
    report = Report(is_dry_run=False)
    with report.item("drives", ", ".join(settings.RS3GW_MINIO_DRIVES)) as drives:
        drives.notes += survey.notes
    services.import_contents(spec, report, survey.contents, survey.config, [])
    return report


def log_notes(report: Report, say: Say) -> None:
    """Log one line for each thing that was left out, or that works differently here."""
    for item in report.items:
        if item.kind in ("drives", "account"):
            lead = "note: "
        else:
            lead = f"{item.kind} {item.name} ({item.result}): "
        for note in item.notes:
            say(lead + note)


def review_earlier_takeover(say: Say) -> None:
    """Check the keys that an earlier release has imported from MinIO's drives.

    Call this at every start of a node on MinIO's drives, before anything is imported, and also
    when MinIO's files are gone.
    """
