"""Views for other nodes: batches of events, bodies by hash, and multipart uploads.

At most `RS3GW_APPLY_QUEUE_MAX` batches are applied at once, which is less than the threads of the
cluster port. So heartbeats are answered under any load. Further batches are refused with 429, and
their sender tries again later. A frame has a thread of its own, and first waits a moment.
"""

import collections
import json
import re
import threading
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from functools import lru_cache, partial

from django.conf import settings
from django.http import HttpResponse, JsonResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase
from prometheus_client import Counter

from cluster import selectors as cluster_selectors
from cluster.core.voting_sets import Electorate
from cluster.peer.auth import IS_STREAM, SignedRequest, signed
from cluster.peer.serving import Caller, RequestRefused, reject_parse_errors, serve
from cluster.rpc import MEMBERS_AND_REGIONS
from replication.log import entry_conversion
from replication.log.core import carried_batches
from replication.log.core.batch_encoding import (
    DECODED_BYTES_MAX,
    Batch,
    ItemResult,
    MalformedBatch,
    decode_batch,
    encode_results,
)
from replication.log.errors import SenderEvicted, WriteRefused
from replication.log.member_endpoints import (
    END_UPLOAD,
    EVENTS,
    LIST_UPLOADS,
    MERGE_UPLOAD,
    PROMISE,
    READ_UPLOAD,
    PartsQuery,
    UploadChanges,
    UploadDescription,
    UploadOutcomeReport,
    UploadPage,
    UploadQuery,
)
from replication.log.receiving import applier, body_possession, body_receivers, wanted_bodies
from replication.log.sending import deliveries, event_transport, link_breakers
from replication.log.sending.event_transport import (
    APPLIED_HEADER,
    DEFER_HEADER,
    MEMBERS_HEADER,
    PROMISE_HEADER,
)
from replication.log.status import member_progress
from replication.log.visibility import change_notes, promise_table
from replication.log.writes import upload_ends, upload_records
from rs3gw.bodies import body_queue, write_room
from rs3gw.bodies.body_endpoints import (
    MODEST_BYTES_MAX,
    READ_BODY,
    WANTED_BODIES,
    OfferedBodies,
    SpanResults,
    WantedBodies,
)
from rs3gw.bodies.core import body_spans, encrypted_streams
from rs3gw.bodies.core.encrypted_streams import BrokenStream
from rs3gw.bodies.placing import arriving_bodies, file_stream, own_files, stored_bodies
from rs3gw.bodies.transfers import span_streams
from rs3gw.bodies.transfers.stream_encoding import link_keys
from rs3gw.common import clock, database
from rs3gw.common.releases import Level, fallback_for
from rs3gw.common.units import parse_count
from rs3gw.common.web.plain_response import PlainResponse
from rs3gw.storage import selectors
from rs3gw.storage.disks import blobs, disk_priority, incoming_files, partial_bodies
from rs3gw.storage.errors import BodyBusy, BodyMismatch, BodyMissing, DiskUnavailable, StorageFull

# How long a sender is asked to wait while batches, or the same body, are being received.
BATCH_RETRY_SECONDS = 1
BODY_RETRY_SECONDS = 5
WANTED_MAX = 2000
LIMIT_MAX = 1000
READ_BYTES = 256 * 1024
REFUSED = Counter(
    "rs3gw_batches_refused_total",
    "Batches from other nodes that were refused with 429 because too many arrived at once.",
)
_SHA256 = re.compile(r"^[0-9a-f]{64}$")
_RANGE = re.compile(r"^bytes=([0-9]{1,18})-([0-9]{1,18})$")
# Taken by batches that are being applied or wait for the database.
_apply_slots = threading.BoundedSemaphore(settings.RS3GW_APPLY_QUEUE_MAX)


class NotFound(RequestRefused):
    status = 404


class UnknownUpload(NotFound):
    code = "NoSuchUpload"
    default_message = "This node knows no such upload."


class UnknownBucket(NotFound):
    code = "NoSuchBucket"
    default_message = "This node knows no such bucket."


def sender_of(request: SignedRequest) -> applier.Sender:
    caller = Caller(request.peer.node_id, request.peer.scope)
    return applier.Sender(node_id=caller.node_id, region=caller.region)


def _error_response(status: int, code: str, message: str) -> JsonResponse:
    return JsonResponse({"code": code, "message": message}, status=status)


def _retry_later(code: str, message: str, seconds: int) -> JsonResponse:
    response = _error_response(429, code, message)
    response["Retry-After"] = str(seconds)
    return response


def _join_again(node_id: str) -> JsonResponse:
    message = f"{node_id} was evicted or removed: it must join again."
    return _error_response(421, "JoinAgain", message)


# This view reads the batch itself, because it must take a slot before it decodes anything.
@signed(scopes=EVENTS.scopes)
def events(request: SignedRequest) -> HttpResponse:
    """Apply a batch of events and respond with the result of each."""
    if request.method != EVENTS.method:
        return _error_response(405, "MethodNotAllowed", "Send a batch with POST.")
    if not _apply_slots.acquire(timeout=BATCH_RETRY_SECONDS if IS_STREAM in request.META else 0):
        REFUSED.inc()
        message = "This node is applying too many batches. Retry later with smaller ones."
        return _retry_later("Busy", message, BATCH_RETRY_SECONDS)
    try:
        return _apply_batch_request(request)
    finally:
        _apply_slots.release()


def _apply_batch_request(request: SignedRequest) -> HttpResponse:
    sender = sender_of(request)
    is_member = sender.is_member()
    try:
        body = request.peer_body
        if request.content_type == event_transport.CONTENT_TYPE:
            body = _decode_batch_frames(body, sender.region)
        batch = decode_batch(body)
    except (MalformedBatch, BrokenStream) as error:
        return _error_response(400, "MalformedBatch", str(error))
    if is_member and member_progress.has_left(sender.node_id):
        return _join_again(sender.node_id)
    if not is_member:
        link_breakers.on_region_message(sender.region)
    started = clock.monotonic()
    frontiers: dict[int, int] = {}
    try:
        results = applier.apply_batch(batch, sender, on_frontiers=frontiers.update)
    except SenderEvicted:
        return _join_again(sender.node_id)
    except WriteRefused as error:
        # The gate must record something, and this node takes no writes of its own yet.
        return _retry_later("Busy", error.message, BATCH_RETRY_SECONDS)
    headers = {"Content-Type": "application/json"}
    if is_member:
        headers |= _headers_for_member(sender.node_id, batch, frontiers)
    response = PlainResponse(encode_results(results), headers=headers)
    # The log line is written after the response is sent, because a writer may wait for it.
    response._resource_closers.append(partial(_log_arrival, batch, sender, results, started))
    return response


def _log_arrival(
    batch: Batch, sender: applier.Sender, results: Sequence[ItemResult], started: float
) -> None:
    deliveries.log_batch(
        "arrived",
        batch.events,
        started,
        sender=sender.node_id,
        sender_region=sender.region,
        outcomes=dict(collections.Counter([result.code for result in results])),
    )


def _headers_for_member(node_id: str, batch: Batch, frontiers: dict[int, int]) -> dict[str, str]:
    headers = {
        MEMBERS_HEADER: _members_header(cluster_selectors.electorate()),
        APPLIED_HEADER: json.dumps(frontiers),
    }
    member = promise_table.find_member(node_id) if batch.asks_to_defer else None
    if member is not None and member.held.allow_deferral(clock.monotonic()):
        headers[DEFER_HEADER] = "1"
    if batch.renews_promise:
        headers[PROMISE_HEADER] = PROMISE.answer.encode(change_notes.give_promise(node_id)).decode()
    return headers


def _decode_batch_frames(body: bytes, region: str) -> bytes:
    """Decompress and decrypt a batch from another region.

    Raises:
        BrokenStream: The bytes were changed on the way.
        MalformedBatch: It is larger than a batch can be.
    """
    decoded = bytearray()
    for chunk in encrypted_streams.decode(
        [body], about=event_transport.ABOUT_EVENTS, keys=link_keys(region)
    ):
        decoded += chunk
        if len(decoded) > DECODED_BYTES_MAX:
            raise MalformedBatch(f"the batch exceeds {DECODED_BYTES_MAX} bytes")
    return bytes(decoded)


@lru_cache(maxsize=2)
def _members_header(electorate: Electorate) -> str:
    return electorate.to_header()


@serve(WANTED_BODIES)
def blobs_wanted(caller: Caller, offer: OfferedBodies) -> WantedBodies:
    """Return which of the offered bodies this node needs."""
    sizes = {name: size for name, size in offer["bodies"][:WANTED_MAX] if _SHA256.match(name)}
    must_take = sizes.keys() & offer.get("take", [])
    lacking = must_take - own_files.lasting_among(must_take) if must_take else set()
    if caller.is_member:
        wanted = [
            n for n, size in sizes.items() if n in lacking or wanted_bodies.from_member(n, size)
        ]
    else:
        # A member that hangs must not hold up the other region. At worst, a body comes twice.
        absent = stored_bodies.absent_from_region(sizes.items(), file_stream.OVERDUE_SECONDS)
        wanted = list(lacking.union(name for name, _ in absent))
    for sha256 in set(sizes).difference(wanted, must_take):
        # The upload may take hours, and until it ends nothing keeps the collector away.
        blobs.reset_age(sha256)
    sent_by = offer.get("sent_by", "") if caller.is_member else caller.region
    # A region that has to show a body sends its spans also to a member that has the body.
    resumable = sizes if caller.is_member and sent_by else wanted
    missing = partial_bodies.missing_ranges(((name, sizes[name]) for name in resumable), sent_by)
    answer = WantedBodies(wanted=wanted, missing=missing)
    if full := [name for name in lacking if incoming_files.is_full(sizes[name])]:
        answer["full"] = full
    if caller.is_member:
        return answer
    answer = body_receivers.share_out(sizes, answer, offer.get("other_bytes", (0, 0)), sent_by)
    return body_possession.with_bodies_to_show(caller.region, sizes, answer)


#: Takes a body; refused when the bytes have another hash.
#: Request: PUT blob/<sha256>
#: By: members of 0.5.0
#:
#: Answers a body, whole or by `Range`; with `?size=`, only if it has that size.
#: Request: GET blob/<sha256>
#: By: members
@signed(body="stream", scopes=MEMBERS_AND_REGIONS)
def blob(request: SignedRequest, sha256: str) -> HttpResponseBase:
    """Store a body (PUT) or return it (GET)."""
    if not _SHA256.match(sha256):
        return _error_response(400, "MalformedRequest", "A body is named by 64 hexadecimal digits.")
    is_member = sender_of(request).is_member()
    if is_member and request.method == "GET":
        return _serve_blob(request, sha256)
    if not is_member or request.method != "PUT":
        return _error_response(403, "Forbidden", "Only members may read or store whole bodies.")
    return _store_whole_body(request, sha256)


@fallback_for(Level.V0_5_0)
def _store_whole_body(request: SignedRequest, sha256: str) -> HttpResponse:
    """Store the body of a PUT as a whole copy.

    A member of 0.5.0 sends its copies this way to a node whose labels it has not learnt yet,
    because it assumes that such a node runs the release before its own.
    """
    chunks = iter(partial(request.META["wsgi.input"].read, READ_BYTES), b"")
    size_bytes = parse_count(request.META.get("CONTENT_LENGTH", "")) or 0
    store = partial(span_streams.store_whole, sha256, chunks, expected_bytes=size_bytes)
    return _storing_response(lambda: {"size_bytes": store()})


def _storing_response(store: Callable[[], object]) -> HttpResponse:
    try:
        return JsonResponse(store())
    except BrokenStream as error:
        return _error_response(400, "BrokenStream", str(error))
    except ConnectionError:
        return _error_response(400, "IncompleteBody", "The body was cut off.")
    except StorageFull as error:
        return _error_response(
            503, write_room.NO_ROOM if error.lacks_room else error.code, error.message
        )
    except BodyBusy as error:
        return _retry_later(error.code, error.message, BODY_RETRY_SECONDS)
    except BodyMismatch as error:
        return _error_response(422, error.code, error.message)


#: Takes [spans](#spans), and answers which bodies are `stored` now, and why others have `failed`;
#: 429 while one of them is being checked. From another region it may carry the `batch` of the
#: bodies, and then answers its `batch_results` once the region has them all.
#: Request: PUT bodies?spans=
#: By: members, paired regions
#:
#: Answers spans.
#: Request: GET bodies?spans=
#: By: members
@signed(body="stream", scopes=MEMBERS_AND_REGIONS)
def spans(request: SignedRequest) -> HttpResponseBase:
    """Store several bodies or pieces of them (PUT), or return them (GET)."""
    try:
        named = body_spans.parse_spans(request.GET.get("spans", ""))
    except ValueError as error:
        return _error_response(400, "MalformedRequest", str(error))
    sender = sender_of(request)
    if request.method == "PUT":
        chunks = iter(partial(request.META["wsgi.input"].read, READ_BYTES), b"")
        if sender.is_member():
            return _storing_response(partial(span_streams.store, named, chunks, keys=()))
        if new := [one.length for one in named if not one.start]:
            write_room.require_room(max(new))
        return _storing_response(partial(_store_spans_of_region, request, named, chunks))
    if sender.is_member() and request.method == "GET":
        content = span_streams.encode(named, span_streams.read_locally, None)
        # Only repairs read spans.
        content = disk_priority.read_behind_clients(content)
        return StreamingHttpResponse(content, content_type=event_transport.CONTENT_TYPE)
    return _error_response(403, "Forbidden", "Only members of this region may read bodies.")


def _store_spans_of_region(
    request: SignedRequest, named: Sequence[body_spans.Span], chunks: Iterable[bytes]
) -> SpanResults:
    """Store the spans of another region, and apply the batch that they carry if it is due."""
    sender, sizes = sender_of(request), dict(span.body for span in named)
    if "unoffered" in request.GET:
        if not body_receivers.takes_bodies_itself(sum(sizes.values())):
            # The sender now offers the bodies, and learns which members have room for them.
            collections.deque(chunks, maxlen=0)
            return SpanResults(stored=[], failed=dict.fromkeys(sizes, "must offer it first"))
        # Pieces of a body that was shown before are not written. An offer would have kept its file.
        for sha256 in {span.sha256 for span in named if not span.start and not span.is_whole}:
            blobs.reset_age(sha256)
    keys = list(link_keys(sender.region))
    results = span_streams.store(
        named, chunks, keys, arriving_bodies.PUSHED_BY_REGION, sender.region
    )
    if results["stored"] and (text := request.GET.get("batch")):
        batch = _decode_carried_batch(text, sender.region)
        has_all = _has_all_bodies(batch, sender.region, results["stored"])
        if has_all and _apply_slots.acquire(blocking=False):
            try:
                # Without results, the sender posts the batch, and is then told the reason.
                with suppress(WriteRefused):
                    results["batch_results"] = _apply_carried_batch(batch, sender)
            finally:
                _apply_slots.release()
    return results


def _decode_carried_batch(text: str, region: str) -> Batch:
    """Decode the batch in the query of a request; raise `BrokenStream` if it is none."""
    try:
        return decode_batch(_decode_batch_frames(carried_batches.from_text(text), region))
    except MalformedBatch as error:
        raise BrokenStream(str(error)) from None


def _has_all_bodies(batch: Batch, region: str, just_stored: Collection[str]) -> bool:
    """Return whether a region has brought all large bodies of its batch; some may be under way."""
    known = {*just_stored, *batch.inline_bodies, *batch.attached_bodies}
    bodies = {body for event in batch.events for body in entry_conversion.event_bodies(event)}
    others = [body for body in bodies if body[0] not in known]
    seconds_max = file_stream.OVERDUE_SECONDS
    if others and stored_bodies.absent_from_region(others, seconds_max):
        return False
    return not body_possession.not_shown(region, others, seconds_max)


def _apply_carried_batch(batch: Batch, sender: applier.Sender) -> str:
    """Apply a batch of another region, and return its encoded results."""
    link_breakers.on_region_message(sender.region)
    started = clock.monotonic()
    results = applier.apply_batch(batch, sender)
    _log_arrival(batch, sender, results, started)
    return encode_results(results).decode()


def _serve_blob(request: SignedRequest, sha256: str) -> HttpResponseBase:
    try:
        stored = blobs.open_local(sha256)
    except DiskUnavailable as error:
        return _retry_later(error.code, error.message, BODY_RETRY_SECONDS)
    if stored is None:
        return _error_response(404, BodyMissing.code, "This node does not hold that body.")
    size_bytes = stored.size_bytes
    wanted = parse_count(request.GET.get("size", ""))
    if wanted is not None and wanted != size_bytes:
        stored.close()
        body_queue.report_damage(sha256, wanted, f"it has {size_bytes} bytes instead of {wanted}")
        return _error_response(404, BodyMissing.code, "This node's copy of that body is damaged.")
    match = _RANGE.match(request.headers.get("Range", ""))
    start, end = (int(match[1]), int(match[2])) if match else (0, size_bytes - 1)
    length = max(0, min(end, size_bytes - 1) - start + 1)
    content = stored.read(start, length)
    response = StreamingHttpResponse(content, content_type="application/octet-stream")
    response.status_code = 206 if match else 200
    response.headers["Content-Length"] = str(length)
    return response


@serve(READ_BODY)
def read_body(_: Caller, body: tuple[str, int]) -> bytes:
    """Return a modest body; less of it if this node has no intact copy."""
    sha256, size_bytes = body
    if not _SHA256.match(sha256) or not 0 < size_bytes <= MODEST_BYTES_MAX:
        raise RequestRefused("Name a body by its SHA-256, and read a large one with GET.")
    data = b"".join(span_streams.read_locally(body_spans.Span(sha256, size_bytes, 0, size_bytes)))
    database.answer_without_sync()
    return data


@serve(READ_UPLOAD)
def read_upload(caller: Caller, query: PartsQuery) -> UploadDescription:
    description = upload_records.describe_upload(caller.path_argument, **query)
    if description is None:
        raise UnknownUpload
    return description


@serve(MERGE_UPLOAD)
def merge_upload(caller: Caller, changes: UploadChanges) -> UploadDescription:
    if member_progress.is_evicted_or_removed(caller.node_id):
        raise RequestRefused(f"{caller.node_id} was evicted or removed: it must join again.")
    with reject_parse_errors():
        answer = upload_records.merge_changes(changes)
    if answer is None:
        raise UnknownBucket
    return answer


@serve(END_UPLOAD)
def end_upload(caller: Caller, report: UploadOutcomeReport) -> None:
    with reject_parse_errors():
        upload_ends.record(caller.path_argument, report)


@serve(LIST_UPLOADS)
def list_uploads(_: Caller, query: UploadQuery) -> UploadPage:
    """Return a page of this node's uploads of a bucket."""
    bucket = selectors.find_incarnation(query.get("incarnation", ""))
    if bucket is None:
        raise UnknownBucket
    return upload_records.describe_uploads(
        bucket,
        query.get("prefix", ""),
        query.get("key_marker", ""),
        query.get("id_marker", ""),
        min(query.get("limit", LIMIT_MAX), LIMIT_MAX),
        has_sizes=bool(query.get("sizes")),
    )
