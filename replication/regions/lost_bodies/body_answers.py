"""Serves a paired region the bodies that it shares with this one, as stored and encrypted.

No further region is asked, so requests cannot loop when both lack a body.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TypedDict

from django.http import HttpResponseNotAllowed, StreamingHttpResponse
from django.http.response import HttpResponseBase

from cluster.peer.auth import SignedRequest, error_response, signed
from cluster.peer.serving import Caller, MalformedRequest, RequestRefused
from cluster.rpc import Endpoint, json_of
from replication.log.core.bandwidth_shares import ActiveLimit, Traffic
from replication.log.sending import throttling
from replication.log.status import recent_rates
from replication.regions.agreed import pairing_keys
from replication.regions.lost_bodies.shared_bodies import SharedBodies
from replication.regions.read_through.region_requests import serve_encrypted
from rs3gw.bodies import body_reads, body_search, table_answers, tiered_bodies
from rs3gw.bodies.body_endpoints import FRAMES_CONTENT_TYPE, OfferedBodies
from rs3gw.bodies.core.body_spans import Span, parse_spans
from rs3gw.bodies.transfers import span_streams
from rs3gw.bodies.transfers.stream_encoding import StreamEncoding
from rs3gw.storage.disks import blobs, body_locations, disk_priority
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMissing, BodyStoreDown

BODIES_MAX = 500
# A request may begin this long before the limits have paid for the earlier ones.
DEBT_SECONDS_MAX = 0.5
Limits = tuple[ActiveLimit, ...]


class PresentBodies(TypedDict):
    """`bytes_per_second` is the lowest limit for any of them; 0 for none."""

    present: list[str]
    bytes_per_second: int


#: Answers which of up to 500 `bodies` are shared with the sender and `present` in this region, and
#: their lowest limit in `bytes_per_second`.
FIND_BODIES = Endpoint(
    "POST",
    "/_cluster/shared/present",
    request=json_of(OfferedBodies),
    answer=json_of(PresentBodies),
    timeout_seconds=15.0,
    scopes=("pair",),
)


class OverLimit(RequestRefused):
    code = "Busy"
    status = 429
    default_message = "The bandwidth limit of that region allows no more now. Retry."


@serve_encrypted(FIND_BODIES)
def handle_search(region: str, question: OfferedBodies) -> PresentBodies:
    allowed = _allowed_bodies(region, question["bodies"][:BODIES_MAX])
    elsewhere = [
        body for body in table_answers.perhaps_nowhere(allowed) if not _is_readable_here(body[0])
    ]
    lost = {name for name, _ in body_search.search(elsewhere).missing}
    rates = [limit.bytes_per_second for limits in allowed.values() for limit in limits]
    return {
        "present": [name for name, _ in allowed if name not in lost],
        "bytes_per_second": int(min(rates, default=0)),
    }


def _is_readable_here(sha256: str) -> bool:
    if blobs.is_on_disk(sha256) or tiered_bodies.find_tiered_version(sha256):
        return True
    folder = body_locations.locate(sha256)
    return folder.is_readable and not folder.is_working


#: Answers encrypted [spans](#spans) from any node of this region; one that is not shared or not
#: readable ends early. With `paced`, 429 while a bandwidth limit is used up.
#: Request: GET shared/bodies?spans=
#: By: paired regions
@signed(body="stream", scopes=FIND_BODIES.scopes)
def send_spans(request: SignedRequest) -> HttpResponseBase:
    """Return spans of bodies. One that is not shared is as empty as one that is not here."""
    if request.method != "GET":
        return HttpResponseNotAllowed(["GET"])
    try:
        spans = parse_spans(request.GET.get("spans", ""))
    except ValueError as error:
        return error_response(MalformedRequest.status, MalformedRequest(str(error)))
    region = Caller(request.peer.node_id, request.peer.scope).region
    allowed = _allowed_bodies(region, [span.body for span in spans])
    if "paced" in request.GET and not _take_bandwidth(spans, allowed):
        return error_response(OverLimit.status, OverLimit())

    def read(span: Span) -> Iterator[bytes]:
        if span.body in allowed:
            with suppress(BodyMissing, BodyStoreDown):
                yield from body_reads.read_body_range(*span, asks_regions=False)

    coding = StreamEncoding(level=1, secret=pairing_keys.signing_secret(region))
    content = span_streams.encode(spans, read, coding)
    if "paced" in request.GET:
        content = disk_priority.read_behind_clients(content)
    return StreamingHttpResponse(content, content_type=FRAMES_CONTENT_TYPE)


def _allowed_bodies(region: str, wanted: Sequence[Body]) -> dict[Body, Limits]:
    shared, of_region = SharedBodies(region), throttling.region_limits(region)
    return {
        body: of_region + throttling.rule_limits(version.rule)
        for body in wanted
        if (version := shared.readable_version(body))
    }


def _take_bandwidth(spans: Sequence[Span], allowed: Mapping[Body, Limits]) -> bool:
    """Count spans against their limits, if those allow it. Waiting would occupy a thread."""
    sizes: Counter[Limits] = Counter()
    for span in spans:
        sizes[allowed.get(span.body, ())] += span.length
    meter = throttling.meter
    if any(meter.debt_seconds(limits, Traffic.BULK) > DEBT_SECONDS_MAX for limits in sizes):
        return False
    for limits, size_bytes in sizes.items():
        meter.take(limits, Traffic.BULK, size_bytes)
        recent_rates.count([limit.name for limit in limits], size_bytes)
    return True
