"""Answers other nodes: batches of events, bodies by hash, and multipart uploads.

At most `RS3GW_APPLY_QUEUE_MAX` batches are applied at once, which is less than the threads of the
cluster port. So heartbeats are answered under any load. Further batches are refused with 429, and
their sender tries again later.
"""

import json
import re
import threading
from collections.abc import Callable, Iterator
from functools import lru_cache, partial

from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase
from prometheus_client import Counter

from cluster import selectors as cluster_selectors
from cluster.core.electorate import Electorate
from cluster.peer.auth import signed
from replication.log import (
    applier,
    bodies,
    deliveries,
    links,
    multipart_uploads,
    other_regions,
    progress,
    transport,
)
from replication.log.core.envelope import (
    DECODED_BYTES_MAX,
    MalformedBatch,
    decode_batch,
    encode_results,
)
from replication.log.core.frames import BrokenStream
from replication.log.transport import MEMBERS_HEADER
from rs3gw.common import clock
from rs3gw.common.units import parse_count
from rs3gw.storage import blobs, commit, rows, selectors
from rs3gw.storage.blobs import open_held
from rs3gw.storage.errors import BodyBusy, BodyMismatch, BodyMissing
from rs3gw.storage.models import UploadOutcome

RETRY_AFTER_SECONDS = 1
REFUSED = Counter(
    "rs3gw_batches_refused_total", "Batches of other nodes answered 429: too many came at once."
)
View = Callable[[HttpRequest], HttpResponse]
WANTED_MAX = 2000
READ_BYTES = 256 * 1024
BUSY_SECONDS = 5
_SHA256 = re.compile(r"^[0-9a-f]{64}$")
_RANGE = re.compile(r"^bytes=([0-9]{1,18})-([0-9]{1,18})$")
PAIR_PREFIX = "pair:"
LIMIT_MAX = 1000


# Taken by batches that are being applied or wait for the database.
_apply_slots = threading.BoundedSemaphore(settings.RS3GW_APPLY_QUEUE_MAX)


def _busy() -> HttpResponse:
    REFUSED.inc()
    message = "This node is applying too many batches. Retry later with smaller ones."
    response = JsonResponse({"code": "Busy", "message": message}, status=429)
    response["Retry-After"] = str(RETRY_AFTER_SECONDS)
    return response


def sender_of(request: HttpRequest) -> applier.Sender:
    peer = request.peer  # type: ignore[attr-defined]
    region = settings.RS3GW_REGION
    if peer.scope.startswith(PAIR_PREFIX):
        region = peer.scope.removeprefix(PAIR_PREFIX)
    return applier.Sender(node_id=peer.node_id, region=region)


def refuse(status: int, code: str, message: str) -> JsonResponse:
    return JsonResponse({"code": code, "message": message}, status=status)


@signed(body="hash", scopes=("cluster", "pair"))
def events(request: HttpRequest) -> HttpResponse:
    """Apply a batch of events and answer with the result of each."""
    if request.method != "POST":
        return refuse(405, "MethodNotAllowed", "Send a batch with POST.")
    if not _apply_slots.acquire(blocking=False):
        return _busy()
    try:
        return _apply(request)
    finally:
        _apply_slots.release()


def _apply(request: HttpRequest) -> HttpResponse:
    sender = sender_of(request)
    is_member = sender.is_member()
    try:
        body: bytes = request.peer_body  # type: ignore[attr-defined]
        if request.content_type == transport.CONTENT_TYPE:
            body = _decoded(body, sender.region)
        batch = decode_batch(body)
    except (MalformedBatch, BrokenStream) as error:
        return refuse(400, "MalformedBatch", str(error))
    if is_member and progress.is_outdated(sender.node_id):
        return refuse(
            421, "JoinAgain", f"{sender.node_id} was evicted or removed: it must join again."
        )
    if not is_member:
        links.region_heard(sender.region)
    started = clock.monotonic()
    results = applier.apply_batch(batch, sender)
    response = HttpResponse(encode_results(results), content_type="application/json")
    # The log line is written after the answer is sent, because a writer may wait for it.
    response._resource_closers.append(  # type: ignore[attr-defined]
        partial(
            deliveries.log_arrived,
            batch.events,
            results,
            node_id=sender.node_id,
            region=sender.region,
            started=started,
        )
    )
    if is_member:
        response[MEMBERS_HEADER] = _members_header(cluster_selectors.electorate())
    return response


@lru_cache(maxsize=2)
def _members_header(electorate: Electorate) -> str:
    return electorate.to_header()


@signed(body="hash", scopes=("cluster", "pair"))
def blobs_wanted(request: HttpRequest) -> HttpResponse:
    """Answer which of the named bodies this node wants to be sent."""
    try:
        asked = json.loads(request.peer_body)  # type: ignore[attr-defined]
        named = asked["bodies"][:WANTED_MAX]
        hashes = [str(sha256) for sha256, _ in named]
        must_take = {str(sha256) for sha256 in asked.get("take", [])}
    except (ValueError, KeyError, TypeError, AttributeError):
        return refuse(400, "MalformedRequest", "Send {'bodies': [[sha256, size], ...]}.")
    from_member = sender_of(request).is_member()
    wanted = [
        h
        for h in hashes
        if _SHA256.match(h) and bodies.wants_body(h, from_member=from_member and h not in must_take)
    ]
    for sha256 in set(hashes).difference(wanted):
        if _SHA256.match(sha256):
            # The upload may take hours. No object refers to this body yet, so keep the collector
            # away.
            blobs.renew(sha256)
    begun = {h: size for h in wanted if (size := blobs.received_bytes(h))}
    return JsonResponse({"wanted": wanted, "begun": begun})


@signed(body="stream", scopes=("cluster", "pair"))
def blob(request: HttpRequest, sha256: str) -> HttpResponseBase:
    """Store a body (PUT) or return it (GET)."""
    if not _SHA256.match(sha256):
        return refuse(400, "MalformedRequest", "A body is named by 64 hexadecimal digits.")
    if request.method == "PUT":
        return _take_blob(request, sha256)
    if sender_of(request).is_member() and request.method == "GET":
        return _give_blob(request, sha256)
    return refuse(403, "Forbidden", "Only members of this region may read bodies.")


def _decoded(body: bytes, region: str) -> bytes:
    """Decode a batch from another region.

    Raises:
        BrokenStream: The bytes were changed on the way.
        MalformedBatch: It is larger than a batch can be.
    """
    decoded = bytearray()
    accepted = other_regions.known().accepted_secrets(region)
    for chunk in transport.decode_stream([body], transport.ABOUT_EVENTS, accepted):
        decoded += chunk
        if len(decoded) > DECODED_BYTES_MAX:
            raise MalformedBatch(f"the batch exceeds {DECODED_BYTES_MAX} bytes")
    return bytes(decoded)


def _take_blob(request: HttpRequest, sha256: str) -> HttpResponse:
    start = parse_count(request.GET.get("from", ""))
    try:
        if start is not None:
            return _take_rest(request, sha256, start)
        return _take_whole(request, sha256)
    except BrokenStream as error:
        return refuse(400, "BrokenStream", str(error))


def _take_whole(request: HttpRequest, sha256: str) -> HttpResponse:
    staged = blobs.stage_stored(_body_chunks(request, sha256, 0))
    if staged.sha256_hex != sha256:
        staged.discard()
        return refuse(422, "BadDigest", "The bytes are not those of the hash in the path.")
    inline = staged.inline
    if inline is not None:
        commit.run(lambda: rows.upsert_inline(sha256, inline))
    staged.install()
    return JsonResponse({"size_bytes": staged.size_bytes})


def _take_rest(request: HttpRequest, sha256: str, start: int) -> HttpResponse:
    """Store the rest of a body after its first `start` bytes; an interrupted transfer can go on."""
    try:
        size_bytes = blobs.receive_rest(sha256, start, _body_chunks(request, sha256, start))
    except BodyBusy as error:
        response = refuse(429, error.code, error.message)
        response["Retry-After"] = str(BUSY_SECONDS)
        return response
    except BodyMismatch as error:
        return refuse(422, error.code, error.message)
    return JsonResponse({"size_bytes": size_bytes})


def _body_chunks(request: HttpRequest, sha256: str, start: int) -> Iterator[bytes]:
    """Yield the plain bytes of a body from `start` on."""
    chunks = _request_chunks(request)
    if request.content_type != transport.CONTENT_TYPE:
        return chunks
    accepted = other_regions.known().accepted_secrets(sender_of(request).region)
    return transport.decode_stream(chunks, transport.about_body(sha256, start), accepted)


def _request_chunks(request: HttpRequest) -> Iterator[bytes]:
    stream = request.environ["wsgi.input"]  # type: ignore[attr-defined]
    while chunk := stream.read(READ_BYTES):
        yield chunk


def _give_blob(request: HttpRequest, sha256: str) -> HttpResponseBase:
    held = open_held(sha256)
    if held is None:
        return refuse(404, BodyMissing.code, "This node does not hold that body.")
    size_bytes = held.size_bytes
    wanted = parse_count(request.GET.get("size", ""))
    if wanted is not None and wanted != size_bytes:
        held.close()
        bodies.suspect_damage(sha256, wanted, f"it has {size_bytes} bytes instead of {wanted}")
        return refuse(404, BodyMissing.code, "This node's copy of that body is damaged.")
    match = _RANGE.match(request.headers.get("Range", ""))
    start, end = (int(match[1]), int(match[2])) if match else (0, size_bytes - 1)
    length = max(0, min(end, size_bytes - 1) - start + 1)
    content = held.read(start, length)
    response = StreamingHttpResponse(content, content_type="application/octet-stream")
    response.status_code = 206 if match else 200
    response.headers["Content-Length"] = str(length)
    return response


@signed(body="hash", scopes=("cluster",))
def upload(request: HttpRequest, upload_id: str) -> HttpResponse:
    """Return an upload as this node knows it (GET), or note that it has ended (POST)."""
    if request.method == "POST":
        return _record_ended(request, upload_id)
    found = multipart_uploads.describe(upload_id)
    if found is None:
        return refuse(404, "NoSuchUpload", "This node knows no such upload.")
    return JsonResponse(found)


def _record_ended(request: HttpRequest, upload_id: str) -> HttpResponse:
    try:
        message = json.loads(request.peer_body)  # type: ignore[attr-defined]
        outcome, result = UploadOutcome(message["outcome"]), dict(message["result"])
    except (ValueError, KeyError, TypeError):
        return refuse(400, "MalformedRequest", "Send {'outcome': ..., 'result': {...}}.")
    multipart_uploads.record_ended(upload_id, outcome, result)
    return JsonResponse({})


@signed(body="hash", scopes=("cluster",))
def uploads_of_bucket(request: HttpRequest) -> HttpResponse:
    """Return a page of this node's uploads of a bucket."""
    query = request.GET
    bucket = selectors.find_incarnation(query.get("incarnation", ""))
    if bucket is None:
        return refuse(404, "NoSuchBucket", "This node knows no such bucket.")
    limit = parse_count(query.get("limit", ""))
    return JsonResponse(
        multipart_uploads.describe_all(
            bucket,
            query.get("prefix", ""),
            query.get("key_marker", ""),
            query.get("id_marker", ""),
            LIMIT_MAX if limit is None else min(limit, LIMIT_MAX),
        )
    )
