"""Serves the node-to-node endpoints that send and receive the bytes of objects.

The bytes of an object are its *body*, which is named by its SHA-256. A *blob* is a body's file on
this node, and a *span* is a byte range of a body.

A *region* is a cluster, and its nodes are its *members*. A paired region replicates objects to this
region in three steps:

1. It *offers* the hashes of their bodies to one member, which answers which bodies are wanted
   (`blobs_wanted`). If that member is short of room, it forwards the offer to the other members,
   and names in its answer the member that is to receive each body.
2. It uploads the wanted bodies (`spans`). Knowing a hash must not give access to a body. So even
   for a body that is stored here already, the sender must once *show* that it has the body, by
   sending the bytes or a proof of them.
3. It sends the objects' metadata, as a *batch* of changes. The batch may come with the upload.

Until step 3, no object refers to the bodies. Garbage collection deletes such a body once its file
has reached a certain age, and `blobs.reset_age` restarts that grace period.

Members also offer and upload bodies to each other. Only members may read bodies: `blob` streams one
body, `spans` streams ranges of several bodies, and `read_body` returns a small body at once. The
copies and pieces of a client's new write do not come this way, but through `placing.own_files`.

`@serve` and `@signed` both admit only requests that another node has signed. `@serve` also decodes
the request and encodes the result. The `#:` comments go into the generated manual.
"""

import collections
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial

from django.http import HttpResponse, JsonResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase

from cluster.peer.auth import SignedRequest, signed
from cluster.peer.serving import (
    Caller,
    RequestRefused,
    refusal,
    retry_later,
    serve,
)
from cluster.rpc import MEMBERS_AND_REGIONS
from rs3gw.bodies import body_queue, region_bodies, write_room
from rs3gw.bodies.body_endpoints import (
    FRAMES_CONTENT_TYPE,
    MODEST_BYTES_MAX,
    READ_BODY,
    WANTED_BODIES,
    OfferedBodies,
    SpanResults,
    WantedBodies,
)
from rs3gw.bodies.core import body_spans
from rs3gw.bodies.core.encrypted_streams import BrokenStream
from rs3gw.bodies.placing import (
    arriving_bodies,
    body_receivers,
    file_stream,
    own_files,
    stored_bodies,
    wanted_bodies,
)
from rs3gw.bodies.transfers import span_streams
from rs3gw.bodies.transfers.stream_encoding import link_keys
from rs3gw.common import database
from rs3gw.common.units import parse_count
from rs3gw.storage.disks import blobs, disk_priority, incoming_files, partial_bodies
from rs3gw.storage.errors import BodyBusy, BodyMismatch, BodyMissing, DiskUnavailable, StorageFull

# How long a sender is asked to wait while the same body is being received, or its disk is away.
BODY_RETRY_SECONDS = 5
# The greatest number of bodies in one offer. Further bodies are ignored.
WANTED_MAX = 2000
# The size of the chunks in which a request is read.
READ_BYTES = 256 * 1024
_SHA256 = re.compile(r"^[0-9a-f]{64}$")
_RANGE = re.compile(r"^bytes=([0-9]{1,18})-([0-9]{1,18})$")


def _caller_of(request: SignedRequest) -> Caller:
    """Return the node that has signed a request, with its region."""
    return Caller(request.peer.node_id, request.peer.scope)


@serve(WANTED_BODIES)
def blobs_wanted(caller: Caller, offer: OfferedBodies) -> WantedBodies:
    """Return which of the offered bodies are needed, and which ranges of them are still missing.

    Which bodies are wanted depends on who calls:

    - A member with its own bodies: the bodies that this node lacks and is to store, because the
      placement map assigns them to this node or because the offer lists them in `take`.
    - A paired region: the bodies that this whole region lacks, or that the caller must yet show.
    - A member that forwards a paired region's offer to find receivers: the bodies that this node
      lacks. Such an offer lists all its bodies in `take`.

    Args:
        offer: Has these fields, of which only the first is required:
            `bodies`: The hash and size of each body.
            `take`: The hashes of the bodies that this node is to store whatever the placement map
                says. A paired region leaves this list empty.
            `sent_by`: The name of the paired region, in a forwarded offer.
            `other_bytes`: If the sender has split its bodies into several offers, the total size
                of the offers before this one, and that of the offers after it.

    Returns:
        An answer with these fields:
            `wanted`: The hashes of the bodies to send.
            `missing`: The byte ranges that interrupted transfers to this node still lack.
            `full`: The wanted bodies of `take` for which this node has no room.
        The answer for a paired region may also name other receivers; see `body_receivers`.
    """
    size_by_hash = {
        sha256: size for sha256, size in offer["bodies"][:WANTED_MAX] if _SHA256.match(sha256)
    }

    # 1. Find the wanted bodies, beginning with those of `take`. `keep_reliable_files` resets the
    # age of their files, and returns the files that are neither being deleted nor possibly damaged.
    hashes_in_take = size_by_hash.keys() & offer.get("take", [])
    stored_from_take = own_files.keep_reliable_files(hashes_in_take) if hashes_in_take else set()
    lacking_from_take = hashes_in_take - stored_from_take
    if caller.is_member:
        # `wants_copy_from_member` adds the bodies that the placement map assigns to this node as
        # whole copies, if this node lacks them and has room.
        wanted = [
            sha256
            for sha256, size in size_by_hash.items()
            if sha256 in lacking_from_take or wanted_bodies.wants_copy_from_member(sha256, size)
        ]
    else:
        # Add the bodies that this region cannot read from its nodes. The timeout keeps a hanging
        # member from delaying the sender. At worst, a body comes twice.
        absent = stored_bodies.absent_from_region(size_by_hash.items(), file_stream.OVERDUE_SECONDS)
        wanted = list(lacking_from_take.union(sha256 for sha256, _ in absent))

    # 2. The other unwanted bodies will not be sent. Keep their files from garbage collection too,
    # until their objects arrive, which may take hours.
    other_unwanted = set(size_by_hash).difference(wanted, hashes_in_take)
    for sha256 in other_unwanted:
        blobs.reset_age(sha256)

    # 3. Build this node's answer, with the ranges that let interrupted uploads resume. Partial
    # uploads are stored separately for each sending region, where "" stands for this region.
    sending_region = offer.get("sent_by", "") if caller.is_member else caller.region
    is_forwarded = caller.is_member and bool(sending_region)
    # For a forwarded offer, report the missing ranges of unwanted bodies too. The paired region may
    # have begun to upload such a body, to show that it has the bytes.
    hashes_to_resume = size_by_hash if is_forwarded else wanted
    missing_ranges = partial_bodies.missing_ranges(
        ((sha256, size_by_hash[sha256]) for sha256 in hashes_to_resume), sending_region
    )
    answer = WantedBodies(wanted=wanted, missing=missing_ranges)
    without_room = [
        sha256 for sha256 in lacking_from_take if incoming_files.is_full(size_by_hash[sha256])
    ]
    if without_room:
        answer["full"] = without_room
    if caller.is_member:
        return answer

    # 4. For a paired region, choose the member that receives each wanted body (`share_out` forwards
    # the offer if necessary). Then add the stored bodies that the sender has yet to show.
    answer = body_receivers.share_out(
        size_by_hash, answer, offer.get("other_bytes", (0, 0)), sending_region
    )
    return region_bodies.with_bodies_to_show(caller.region, size_by_hash, answer)


#: Answers a body, whole or by `Range`; with `?size=`, only if it has that size.
#: Request: GET blob/<sha256>
#: By: members
@signed(body="stream", scopes=MEMBERS_AND_REGIONS)
def blob(request: SignedRequest, sha256: str) -> HttpResponseBase:
    """Return the bytes of a body to a member."""
    if not _SHA256.match(sha256):
        return refusal(400, "MalformedRequest", "A body is named by 64 hexadecimal digits.")
    if _caller_of(request).is_member and request.method == "GET":
        return _serve_blob(request, sha256)
    return refusal(403, "Forbidden", "A whole body can only be read, and only by members.")


def _chunks_of(request: SignedRequest) -> Iterator[bytes]:
    """Return an iterator that reads a request's whole content in chunks."""
    return iter(partial(request.META["wsgi.input"].read, READ_BYTES), b"")


def _store_and_respond(store: Callable[[], object]) -> HttpResponse:
    """Call `store`, and return its result as JSON, or the error response for its failure."""
    try:
        return JsonResponse(store())
    except BrokenStream as error:
        return refusal(400, "BrokenStream", str(error))
    except ConnectionError:
        return refusal(400, "IncompleteBody", "The body was cut off.")
    except StorageFull as error:
        return refusal(503, write_room.NO_ROOM if error.lacks_room else error.code, error.message)
    except BodyBusy as error:
        return retry_later(error.code, error.message, BODY_RETRY_SECONDS)
    except BodyMismatch as error:
        return refusal(422, error.code, error.message)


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
    """Store the spans that the query lists (PUT), or return their bytes (GET)."""
    try:
        named_spans = body_spans.parse_spans(request.GET.get("spans", ""))
    except ValueError as error:
        return refusal(400, "MalformedRequest", str(error))
    sender = _caller_of(request)
    if request.method == "PUT":
        chunks = _chunks_of(request)
        if sender.is_member:
            # Only streams from other regions may be encrypted, so no keys are needed.
            return _store_and_respond(partial(span_streams.store, named_spans, chunks, keys=()))
        # Check for room only when a body begins, so that transfers under way can finish.
        first_span_lengths = [span.length for span in named_spans if span.start == 0]
        if first_span_lengths:
            write_room.require_room(max(first_span_lengths))
        return _store_and_respond(partial(_store_spans_from_region, request, named_spans, chunks))
    if sender.is_member and request.method == "GET":
        # The response has the spans one after another, without compression or encryption (no
        # `coding`). A missing or unreadable copy raises no error: its span is empty or ends early.
        content = span_streams.encode(named_spans, span_streams.read_locally, coding=None)
        # Only repairs read spans, so let the disk reads of clients go first.
        content = disk_priority.read_behind_clients(content)
        return StreamingHttpResponse(content, content_type=FRAMES_CONTENT_TYPE)
    return refusal(403, "Forbidden", "Only members of this region may read bodies.")


def _store_spans_from_region(
    request: SignedRequest, named_spans: Sequence[body_spans.Span], chunks: Iterable[bytes]
) -> SpanResults:
    """Store the spans from a paired region, and apply the batch of changes that came with them.

    The optional query parameter `batch` is an encoded list of replicated changes, such as the
    creation of the objects with these bodies. The batch is applied only if this region now has
    all the bodies that the batch needs. Otherwise the result has no `batch_results`, and the sender
    has to post the batch again.

    The query parameter `unoffered` says that the sender has skipped the offer to save a round trip.
    If this node cannot take all the bodies itself, it refuses them and asks for an offer.
    """
    sender = _caller_of(request)
    size_by_hash = {span.sha256: span.size_bytes for span in named_spans}
    if "unoffered" in request.GET:
        # This node takes the bodies itself if it has ample room, or if no other member takes any.
        if not body_receivers.takes_bodies_itself(sum(size_by_hash.values())):
            # Read and discard the request. The sender then offers the bodies, and learns which
            # members have room for them.
            collections.deque(chunks, maxlen=0)
            return SpanResults(stored=[], failed=dict.fromkeys(size_by_hash, "must offer it first"))
        # Reset the age of existing files, as an offer would have done. This matters for a body that
        # comes in several spans: if the sender has shown the body before, the transfer relies on
        # the existing file, so garbage collection must not delete that file in the meantime.
        multi_span_hashes = {
            span.sha256 for span in named_spans if span.start == 0 and not span.is_whole
        }
        for sha256 in multi_span_hashes:
            blobs.reset_age(sha256)
    decryption_keys = list(link_keys(sender.region))
    # `PUSHED_BY_REGION` holds the functions with which `store` writes a body as copies or
    # erasure-coded pieces across this region, if one file on this node is not enough.
    results = span_streams.store(
        named_spans, chunks, decryption_keys, arriving_bodies.PUSHED_BY_REGION, sender.region
    )
    encoded_batch = request.GET.get("batch")
    if not results["stored"] or not encoded_batch:
        return results
    batch_results = region_bodies.apply_carried_batch(encoded_batch, sender, results["stored"])
    if batch_results:
        results["batch_results"] = batch_results
    return results


def _serve_blob(request: SignedRequest, sha256: str) -> HttpResponseBase:
    """Return this node's copy of a body, whole or in the requested range.

    A copy whose size differs from the request's `size` is reported as damaged, and is not served.
    """
    try:
        stored = blobs.open_local(sha256)
    except DiskUnavailable as error:
        return retry_later(error.code, error.message, BODY_RETRY_SECONDS)
    if stored is None:
        return refusal(404, BodyMissing.code, "This node does not hold that body.")
    size_bytes = stored.size_bytes
    expected_bytes = parse_count(request.GET.get("size", ""))
    if expected_bytes is not None and expected_bytes != size_bytes:
        stored.close()
        reason = f"it has {size_bytes} bytes instead of {expected_bytes}"
        body_queue.report_damage(sha256, expected_bytes, reason)
        return refusal(404, BodyMissing.code, "This node's copy of that body is damaged.")
    match = _RANGE.match(request.headers.get("Range", ""))
    # As in HTTP, `end` is the position of the last byte, and not the one after it.
    start, end = map(int, match.groups()) if match else (0, size_bytes - 1)
    length = max(0, min(end, size_bytes - 1) - start + 1)
    content = stored.read(start, length)
    response = StreamingHttpResponse(content, content_type="application/octet-stream")
    response.status_code = 206 if match else 200
    response.headers["Content-Length"] = str(length)
    return response


@serve(READ_BODY)
def read_body(_: Caller, body: tuple[str, int]) -> bytes:
    """Return the bytes of a small body, given its hash and size.

    The size may be at most `MODEST_BYTES_MAX`, about 1 MiB. If this node has no intact copy, the
    result is shorter than the size.
    """
    sha256, size_bytes = body
    has_allowed_size = 0 < size_bytes <= MODEST_BYTES_MAX
    if not _SHA256.match(sha256) or not has_allowed_size:
        raise RequestRefused("Name a body by its SHA-256, and read a large one with GET.")
    whole_body = body_spans.Span(sha256, size_bytes, start=0, length=size_bytes)
    data = b"".join(span_streams.read_locally(whole_body))
    # A response normally waits until the database has flushed its commits to disk. This response
    # does not depend on the database, so it need not wait.
    database.answer_without_sync()
    return data
