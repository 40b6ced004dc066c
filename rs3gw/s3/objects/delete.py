"""DeleteObject and DeleteObjects."""

import threading
from collections.abc import Sequence
from functools import partial

from django.http import HttpResponse

from cluster import selectors as cluster_selectors
from replication.log.errors import WriteIndeterminate
from replication.log.writes import bucket_consistency, object_writes
from replication.log.writes.object_writes import DeleteRequest
from replication.repair import read_repair
from rs3gw.common import clock
from rs3gw.common.database import release_connections
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3 import access_log_lines, authorization, imported_objects
from rs3gw.s3.core import log_names, name_checks, object_lock, xml
from rs3gw.s3.core.conditional_requests import (
    DELETE_CONDITIONS,
    UNCONDITIONAL,
    DeleteConditions,
    check_delete,
)
from rs3gw.s3.core.errors import S3Error, status_of
from rs3gw.s3.objects.tags_locks_and_acls import wants_bypass
from rs3gw.s3.request import AccessLogEntry, S3Request, validate_version_id
from rs3gw.s3.request_body import read_document
from rs3gw.s3.response import S3Response, xml_response
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import NoSuchKey, StorageBusy

# Keys for which the other nodes are awaited together.
BATCH_KEYS = 100
# Together less than the 60 seconds after which most clients give up.
WAIT_SECONDS_MAX = 10.0
RUN_SECONDS_MAX = 40.0
# More DeleteObjects at once would not end sooner, and would delay all other requests.
_bulk_delete_slots = threading.BoundedSemaphore(2)


def _check_deletable(
    request: S3Request, version_id: str | None, conditions: DeleteConditions, current: Entry | None
) -> None:
    """Refuse a delete whose conditions do not hold, or whose version is locked."""
    if current is None:
        # A missing object fulfils conditions on size and date.
        if conditions.etag is not None:
            raise NoSuchKey
        return
    check_delete(
        conditions,
        etag=None if current.is_delete_marker else current.etag,
        last_modified=current.last_modified,
        size_bytes=0 if current.is_delete_marker else current.size_bytes,
    )
    if version_id is not None and not current.is_delete_marker:
        bypasses = wants_bypass(request)
        object_lock.check_delete(current.headers.lock, clock.utcnow(), bypasses=bypasses)


def delete_object(request: S3Request) -> HttpResponse:
    """Return 204 whether or not there was an object."""
    bucket, key, version_id = request.bucket, request.target.key, request.version_id
    conditions = DeleteConditions(*map(request.headers.get, DELETE_CONDITIONS))
    is_conditional = conditions != UNCONDITIONAL
    check = partial(_check_deletable, request, version_id, conditions)
    bucket_consistency.preflight(bucket)
    read_repair.prepare_delete(bucket, key)
    if is_conditional or (version_id and request.settings.lock):
        # The version, and its lock, may still be at the source of an import.
        imported_objects.source_reads().find_at_source(
            bucket, key, is_stored=True, version_id=version_id
        )
    deleted = object_writes.delete_object(
        bucket=bucket,
        key=key,
        version_id=version_id,
        condition=check if is_conditional or version_id else None,
        is_exclusive=is_conditional,
    )
    response = S3Response(status=204)
    if deleted.version_id is not None:
        response["x-amz-version-id"] = deleted.version_id
    if deleted.is_delete_marker:
        response["x-amz-delete-marker"] = "true"
    return response


def delete_objects(request: S3Request) -> HttpResponse:
    """Delete up to a thousand objects; each has its own result."""
    has_digest = "content-md5" in request.headers or any(
        name.startswith("x-amz-checksum-") or name == "x-amz-trailer" for name in request.headers
    )
    if not has_digest:
        raise S3Error("InvalidRequest", "Missing required header for this request: Content-MD5")
    items, is_quiet = xml.parse_delete(read_document(request))
    # A request that waits must not keep a connection of the pool.
    release_connections()
    if not _bulk_delete_slots.acquire(timeout=WAIT_SECONDS_MAX):
        raise S3Error(
            "SlowDown", "This node is busy with other deletes. Nothing was deleted. Retry."
        )
    try:
        bucket_consistency.preflight(request.bucket)
        deletes = _delete_all(request, items)
    finally:
        _bulk_delete_slots.release()
    if access_log_lines.SETTING in request.settings.texts:
        request.accesses = [_access_log_entry(request, delete) for delete in deletes]
    shown = [one for one in deletes if not is_quiet or isinstance(one.result, Rs3gwError)]
    return xml_response(xml.document("DeleteResult", *map(_result_xml, shown)))


def _delete_all(request: S3Request, items: Sequence[xml.DeleteItem]) -> list[DeleteRequest]:
    deletes: list[DeleteRequest] = []
    deadline = clock.monotonic() + RUN_SECONDS_MAX
    for start in range(0, len(items), BATCH_KEYS):
        batch = [_prepare_delete(request, item) for item in items[start : start + BATCH_KEYS]]
        allowed = [delete for delete in batch if delete.result is None]
        try:
            object_writes.delete_objects(request.bucket, allowed)
        except Rs3gwError as error:
            for delete in allowed:
                delete.result = error
        deletes += batch
        # After a time-out, each further batch would wait just as long.
        has_timed_out = any(isinstance(d.result, WriteIndeterminate | StorageBusy) for d in batch)
        if has_timed_out or clock.monotonic() >= deadline:
            break
    skipped = S3Error("SlowDown", "Not deleted: the keys before this one took too long. Retry.")
    return deletes + [
        DeleteRequest(i.key, i.version_id, result=skipped) for i in items[len(deletes) :]
    ]


def _prepare_delete(request: S3Request, item: xml.DeleteItem) -> DeleteRequest:
    """Return a delete for the batch; it has its result if it is refused, or had to run alone."""
    bucket, key, version_id = request.bucket, item.key, item.version_id
    is_conditional = item.conditions != UNCONDITIONAL
    check = partial(_check_deletable, request, version_id, item.conditions)
    delete = DeleteRequest(key, version_id, check if is_conditional or version_id else None)
    try:
        name_checks.check_key(key)
        action = "s3:DeleteObjectVersion" if validate_version_id(version_id) else "s3:DeleteObject"
        target = authorization.Target(bucket, key, version_id, etag=item.conditions.etag)
        authorization.require_action(request, action, target)
        if version_id and wants_bypass(request):
            authorization.require_action(request, "s3:BypassGovernanceRetention", target)
        read_repair.prepare_delete(bucket, key)
        if is_conditional or (version_id and request.settings.lock):
            imported_objects.source_reads().find_at_source(
                bucket, key, is_stored=True, version_id=version_id
            )
        if is_conditional and cluster_selectors.peers():
            # It needs a claim to its key from the other members.
            delete.result = object_writes.delete_object(
                bucket=bucket, key=key, version_id=version_id, condition=check, is_exclusive=True
            )
    except Rs3gwError as error:
        delete.result = error
    return delete


def _access_log_entry(request: S3Request, delete: DeleteRequest) -> AccessLogEntry:
    result = delete.result
    outcome = (status_of(result), result.code) if isinstance(result, Rs3gwError) else (204, "")
    name = log_names.DELETED_KEY
    return AccessLogEntry(request.bucket, name, delete.key, delete.version_id, outcome=outcome)


def _result_xml(delete: DeleteRequest) -> str:
    named, result = xml.tag("Key", delete.key), delete.result
    assert result is not None
    if delete.version_id is not None:
        named += xml.tag("VersionId", delete.version_id)
    if isinstance(result, Rs3gwError):
        failure = f"{xml.tag('Code', result.code)}{xml.tag('Message', result.message)}"
        return f"<Error>{named}{failure}</Error>"
    if result.is_delete_marker:
        named += xml.tag("DeleteMarker", "true")
        named += xml.tag("DeleteMarkerVersionId", result.version_id)
    return f"<Deleted>{named}</Deleted>"
