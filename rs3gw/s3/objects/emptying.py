"""Jobs that empty a bucket, or a folder of it."""

from contextlib import suppress
from datetime import datetime

from replication.jobs.turns import Turn
from replication.log import region_hooks
from replication.log.errors import ControlError
from replication.log.writes import bucket_writes, multipart_uploads
from replication.models import CopyJob, CopyKind
from rs3gw.people.members import NotForMember
from rs3gw.s3.member_access import authorize, current_actor
from rs3gw.s3.objects import bulk_jobs
from rs3gw.s3.objects.selection import Selection
from rs3gw.storage import usage
from rs3gw.storage.errors import BucketNotEmpty, NoSuchUpload
from rs3gw.storage.models import Bucket, MultipartUpload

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
    Selection(bucket, prefix).require_listing(all_versions=True)
    if delete_bucket:
        current_actor().require(bucket, "DeleteBucket")
    # The job runs without the person who started it.
    region_hooks.check_deletion(bucket)
    options = {"delete_bucket": str(bucket.incarnation)} if delete_bucket else {}
    return bulk_jobs.start(CopyKind.EMPTY, bucket, prefix, options, author)


def empty_bucket(turn: Turn[CopyJob], bucket: Bucket) -> None:
    job = turn.job
    if not job.total_objects:
        job.total_objects, job.total_bytes = usage.count_under_prefix(bucket, job.key)
    versions = Selection(bucket, job.key).versions(job.cursor_key)
    if not bulk_jobs.delete_all(turn, bucket, versions, permanently=bool(bucket.versioning)):
        return
    if not job.key:
        _abort_uploads(bucket, job.started_at)
    locked = job.causes.get("locked", 0)
    message = {0: "", 1: "1 locked version stays."}.get(locked, f"{locked:,} locked versions stay.")
    if denied := job.causes.get("not allowed"):
        message = f"{message} A policy protects {denied:,} from being deleted.".strip()
    if job.options.get("delete_bucket") == str(bucket.incarnation):
        current_actor().require(bucket, "DeleteBucket")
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
                with suppress(NoSuchUpload, NotForMember):
                    _abort(bucket, upload)
        if len(uploads) <= PAGE_ROWS:
            return
        after = {"key_marker": uploads[-1].key, "id_marker": uploads[-1].upload_id}


def _abort(bucket: Bucket, upload: MultipartUpload) -> None:
    if (actor := current_actor()).member_id:
        request = actor.s3_request(bucket, "AbortMultipartUpload", upload.key)
        request.upload = upload
        authorize(request)
    multipart_uploads.abort_upload(upload=upload)
