"""What takes the space of a bucket or folder.

The sums so far travel in a cursor, so any node can take the next step. It needs no signature: each
step is authorized, and whoever changes a cursor only spoils their own report.
"""

import base64
import json
from dataclasses import dataclass

from replication.log.writes import multipart_uploads
from replication.log.writes.multipart_uploads import OpenUpload
from replication.repair import read_repair
from rs3gw.common import clock, json_codec, url_base64
from rs3gw.common.errors import Rs3gwError
from rs3gw.people.members import NotForMember
from rs3gw.s3 import member_access
from rs3gw.s3.finding import index_batches
from rs3gw.s3.finding.core.space_tally import LARGEST, LargeObject, OldVersions, SpaceUsed, Tally
from rs3gw.s3.finding.index_batches import ALL_VERSIONS, Span, key_after, version_batches
from rs3gw.storage.models import Bucket

UPLOADS_PER_NODE = 1000


class InvalidCursor(Rs3gwError):
    code = "InvalidCursor"
    default_message = "This cursor is damaged, or belongs to another bucket. Start the count again."


@dataclass(frozen=True, slots=True)
class OpenUploads:
    """Multipart uploads that are neither completed nor aborted."""

    count: int
    size_bytes: int
    is_complete: bool
    largest: list[OpenUpload]


@dataclass(frozen=True, slots=True)
class SpaceReport:
    """What takes the space. Until `is_complete`, it covers only the keys counted so far."""

    is_complete: bool
    cursor: str
    counted_versions: int
    total: SpaceUsed
    largest_folders: list[SpaceUsed]
    largest_objects: list[LargeObject]
    largest_old_versions: list[OldVersions]
    open_uploads: OpenUploads | None


def first_step(bucket: Bucket, prefix: str) -> SpaceReport:
    return _step(bucket, Tally(SpaceUsed(prefix)))


def next_step(bucket: Bucket, cursor: str) -> SpaceReport:
    return _step(bucket, _from_cursor(bucket, cursor))


def _step(bucket: Bucket, tally: Tally) -> SpaceReport:
    total, prefix = tally.total, tally.total.key
    is_visible = member_access.current_actor().listing_filter(bucket, prefix, has_versions=True)
    read_repair.prepare_listing(bucket, prefix)
    deadline, cursor = clock.monotonic() + index_batches.STEP_SECONDS, ""
    span = Span.under(bucket, prefix, ALL_VERSIONS).starting_at(key_after(tally.last_key))
    for versions, has_more in version_batches(span, is_visible):
        tally.add(versions)
        if has_more and clock.monotonic() >= deadline:
            cursor = _to_cursor(bucket, tally)
            break
    return SpaceReport(
        is_complete=not cursor,
        cursor=cursor,
        counted_versions=total.object_count + total.old_version_count + total.delete_marker_count,
        total=total,
        largest_folders=tally.largest_folders(),
        largest_objects=tally.objects,
        largest_old_versions=tally.old_versions,
        open_uploads=None if cursor else _open_uploads(bucket, prefix),
    )


def _open_uploads(bucket: Bucket, prefix: str) -> OpenUploads | None:
    """Return None for a member who may not list them."""
    if (actor := member_access.current_actor()).member_id:
        request = actor.s3_request(bucket, "ListMultipartUploads")
        request.query = {"prefix": prefix}
        try:
            member_access.authorize(request)
        except NotForMember:
            return None
    uploads, is_complete = multipart_uploads.gather_sizes(bucket, prefix, limit=UPLOADS_PER_NODE)
    uploads.sort(key=lambda one: (-one.size_bytes, one.initiated_at))
    size_bytes = sum(one.size_bytes for one in uploads)
    return OpenUploads(len(uploads), size_bytes, is_complete, uploads[:LARGEST])


def _to_cursor(bucket: Bucket, tally: Tally) -> str:
    text = json.dumps([str(bucket.incarnation), json_codec.encode(tally)], ensure_ascii=False)
    return base64.urlsafe_b64encode(text.encode()).decode()


def _from_cursor(bucket: Bucket, cursor: str) -> Tally:
    try:
        incarnation, fields = json.loads(url_base64.decode(cursor), parse_int=_parse_count)
        tally = json_codec.decode(Tally, fields)
        # This fails for text that is not Unicode.
        _to_cursor(bucket, tally)
    except ValueError, TypeError, RecursionError:
        raise InvalidCursor from None
    if incarnation != str(bucket.incarnation) or "\0" in tally.total.key + tally.last_key:
        raise InvalidCursor
    return tally


def _parse_count(text: str) -> int:
    if not 0 <= int(text) < 2**63:
        raise InvalidCursor
    return int(text)
