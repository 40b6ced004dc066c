"""Jobs that empty a bucket, or a folder of it."""

from contextlib import suppress
from datetime import datetime

from replication.jobs.turns import Turn
from replication.log import region_hooks
from replication.log.errors import ControlError
from replication.log.writes import bucket_writes, multipart_uploads
from replication.models import CopyJob, CopyKind
from rs3gw.s3.objects import bulk_jobs
from rs3gw.storage import listing, usage
from rs3gw.storage.errors import BucketNotEmpty, NoSuchUpload
from rs3gw.storage.models import Bucket

PAGE_ROWS = 500


def start(
    *, bucket: Bucket, prefix: str = "", delete_bucket: bool = False, author: str = ""
) -> CopyJob:
    """Start to delete all objects of a bucket with all their versions, or those below a prefix.

    Objects that are written after the start stay, and so do locked versions.
    """
    if delete_bucket and prefix:
        raise ControlError("Give either a prefix or delete_bucket.")
    if bucket.history:
        raise ControlError(
            f"{bucket.name} keeps its history. Delete the objects instead, or turn history off."
        )
    # The job runs without the person who started it.
    region_hooks.check_deletion(bucket)
    options = {"delete_bucket": str(bucket.incarnation)} if delete_bucket else {}
    return bulk_jobs.start(CopyKind.EMPTY, bucket, prefix, options, author)


def empty_bucket(turn: Turn[CopyJob], bucket: Bucket) -> None:
    job = turn.job
    if not job.total_objects:
        job.total_objects, job.total_bytes = usage.count_under_prefix(bucket, job.key)
    versions = listing.all_versions(bucket, job.key, after=job.cursor_key)
    if not bulk_jobs.delete_all(turn, bucket, versions, permanently=bool(bucket.versioning)):
        return
    if not job.key:
        _abort_uploads(bucket, job.started_at)
    locked = job.causes.get("locked", 0)
    message = {0: "", 1: "1 locked version stays."}.get(locked, f"{locked:,} locked versions stay.")
    if job.options.get("delete_bucket") == str(bucket.incarnation):
        try:
            bucket_writes.delete_bucket(bucket=bucket)
        except BucketNotEmpty:
            reason = message or "Clients have written to it in the meantime."
            message = f"The bucket was not deleted. {reason}"
    turn.finish(message)


def _abort_uploads(bucket: Bucket, until: datetime) -> None:
    """Abort incomplete uploads: with them, the bucket could not be deleted."""
    after = {"key_marker": "", "id_marker": ""}
    while uploads := multipart_uploads.gather_uploads(bucket, prefix="", **after, limit=PAGE_ROWS):
        for upload in uploads:
            if upload.initiated_at <= until:
                with suppress(NoSuchUpload):
                    multipart_uploads.abort_upload(upload=upload)
        if len(uploads) <= PAGE_ROWS:
            return
        after = {"key_marker": uploads[-1].key, "id_marker": uploads[-1].upload_id}
