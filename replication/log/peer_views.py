"""Answers other nodes that send batches of events, or exchange the records of multipart uploads.

An event is the record of one change. A batch comes from a member, which is another node of this
region, or from a paired region. The objects' bytes (bodies) arrive through
`rs3gw.bodies.peer_views`.

At most `RS3GW_APPLY_QUEUE_MAX` batches are applied at once, which is fewer than the cluster port
has threads, so that heartbeats are answered under any load. Further batches are refused with 429,
and their sender tries again later. A batch that arrives as a frame on a member's open stream has a
thread of its own, and therefore first waits a moment for its turn.
"""

import collections
import json
import threading
from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import lru_cache, partial

from django.conf import settings
from django.http import HttpResponse, JsonResponse
from prometheus_client import Counter

from cluster import selectors as cluster_selectors
from cluster.core.voting_sets import Electorate
from cluster.peer.auth import IS_STREAM, SignedRequest, signed
from cluster.peer.serving import (
    Caller,
    RequestRefused,
    refusal,
    reject_parse_errors,
    retry_later,
    serve,
)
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
from replication.log.receiving import applier, body_possession
from replication.log.sending import deliveries, event_transport, link_breakers
from replication.log.sending.event_transport import (
    APPLIED_HEADER,
    DEFER_HEADER,
    MEMBERS_HEADER,
    PROMISE_HEADER,
)
from replication.log.status import member_progress, unasked_regions
from replication.log.visibility import change_notes, promise_table
from replication.log.writes import upload_ends, upload_records
from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.core.encrypted_streams import BrokenStream
from rs3gw.bodies.placing import file_stream, stored_bodies
from rs3gw.bodies.transfers.stream_encoding import link_keys
from rs3gw.common import clock, identity
from rs3gw.common.web.plain_response import PlainResponse
from rs3gw.storage import selectors

# How long a sender is asked to wait while too many batches are being applied.
BATCH_RETRY_SECONDS = 1
# The most multipart uploads on one page of a listing.
LIMIT_MAX = 1000
REFUSED = Counter(
    "rs3gw_batches_refused_total",
    "Batches from other nodes that were refused with 429 because too many arrived at once.",
)
# A batch holds one slot while it is being applied, or waits for the database.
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
    """Return the node that has signed a request, with its region."""
    caller = Caller(request.peer.node_id, request.peer.scope)
    return applier.Sender(node_id=caller.node_id, region=caller.region)


def _join_again(node_id: str) -> JsonResponse:
    """Return the refusal for a member that no longer belongs to the region."""
    message = f"{node_id} was evicted or removed: it must join again."
    return refusal(421, "JoinAgain", message)


# This view reads the batch itself, because it must take a slot before it decodes anything.
@signed(scopes=EVENTS.scopes)
def events(request: SignedRequest) -> HttpResponse:
    """Apply a batch of events and respond with the result of each."""
    if request.method != EVENTS.method:
        return refusal(405, "MethodNotAllowed", "Send a batch with POST.")
    if not _apply_slots.acquire(timeout=BATCH_RETRY_SECONDS if IS_STREAM in request.META else 0):
        REFUSED.inc()
        message = "This node is applying too many batches. Retry later with smaller ones."
        return retry_later("Busy", message, BATCH_RETRY_SECONDS)
    try:
        return _apply_batch_request(request)
    finally:
        _apply_slots.release()


def _apply_batch_request(request: SignedRequest) -> HttpResponse:
    """Decode and apply the batch in a request. The caller holds one of the `_apply_slots`."""
    sender = sender_of(request)
    is_member = sender.is_member()
    try:
        body = request.peer_body
        if request.content_type == event_transport.CONTENT_TYPE:
            body = _decode_batch_frames(body, sender.region)
        batch = decode_batch(body)
    except (MalformedBatch, BrokenStream) as error:
        return refusal(400, "MalformedBatch", str(error))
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
        return retry_later("Busy", error.message, BATCH_RETRY_SECONDS)
    headers = {"Content-Type": "application/json"}
    if is_member:
        headers |= _headers_for_member(sender.node_id, batch, frontiers)
    else:
        results = _with_position(results, sender.region)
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
    """Return the headers that tell a member more than the results of its batch.

    They name the members whose majority counts here, and the number up to which this node has
    applied each writer's events. If the batch asks for it, they also allow the sender to delay its
    next batches, and renew this node's promise to tell the sender of new writes.
    """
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


def apply_carried_batch(text: str, caller: Caller, stored: Collection[str]) -> str:
    """Apply the batch that a paired region has sent together with its bodies.

    Args:
        text: The encoded batch, from the query of the request that brought the bodies.
        stored: The hashes of the bodies that this request has completed.

    Returns:
        The encoded results, or "" if the batch cannot be applied now. The sender then posts the
        batch in a request of its own, and is told the reason there.

    Raises:
        BrokenStream: The text is not a batch.
    """
    batch = _decode_carried_batch(text, caller.region)
    has_all = _has_all_bodies(batch, caller.region, stored)
    if not has_all or not _apply_slots.acquire(blocking=False):
        return ""
    try:
        return _apply_batch_of_region(
            batch, applier.Sender(node_id=caller.node_id, region=caller.region)
        )
    except WriteRefused:
        return ""
    finally:
        _apply_slots.release()


def _decode_carried_batch(text: str, region: str) -> Batch:
    """Decode the batch in a request's query; raise `BrokenStream` if the text is no batch."""
    try:
        return decode_batch(_decode_batch_frames(carried_batches.from_text(text), region))
    except MalformedBatch as error:
        raise BrokenStream(str(error)) from None


def _has_all_bodies(batch: Batch, region: str, just_stored: Collection[str]) -> bool:
    """Return whether all large bodies of a region's batch are here, and proven by that region.

    Other requests of the same batch may still be bringing some of the bodies.
    """
    known = {*just_stored, *batch.inline_bodies, *batch.attached_bodies}
    bodies = {body for event in batch.events for body in entry_conversion.event_bodies(event)}
    others = [body for body in bodies if body[0] not in known]
    seconds_max = file_stream.OVERDUE_SECONDS
    if others and stored_bodies.absent_from_region(others, seconds_max):
        return False
    return not body_possession.not_shown(region, others, seconds_max)


def _apply_batch_of_region(batch: Batch, sender: applier.Sender) -> str:
    """Apply a batch of another region, and return its encoded results."""
    link_breakers.on_region_message(sender.region)
    started = clock.monotonic()
    results = applier.apply_batch(batch, sender)
    _log_arrival(batch, sender, results, started)
    return encode_results(_with_position(results, sender.region)).decode()


def _with_position(results: list[ItemResult], region: str) -> list[ItemResult]:
    """Add the length of this node's log, by which the region can later detect a rollback.

    A region that this node has not asked since its start gets none, because the new length would
    overwrite the evidence.
    """
    if not results or region in unasked_regions.read():
        return results
    position = identity.load().actor, unasked_regions.log_length()
    return [*results[:-1], replace(results[-1], position=position)]


@serve(READ_UPLOAD)
def read_upload(caller: Caller, query: PartsQuery) -> UploadDescription:
    """Return this node's record of the multipart upload that the path names."""
    description = upload_records.describe_upload(caller.path_argument, **query)
    if description is None:
        raise UnknownUpload
    return description


@serve(MERGE_UPLOAD)
def merge_upload(caller: Caller, changes: UploadChanges) -> UploadDescription:
    """Merge a member's changes of a multipart upload into this node's record of the upload."""
    if member_progress.is_evicted_or_removed(caller.node_id):
        raise RequestRefused(f"{caller.node_id} was evicted or removed: it must join again.")
    with reject_parse_errors():
        answer = upload_records.merge_changes(changes)
    if answer is None:
        raise UnknownBucket
    return answer


@serve(END_UPLOAD)
def end_upload(caller: Caller, report: UploadOutcomeReport) -> None:
    """Record that a multipart upload has ended at another member."""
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
