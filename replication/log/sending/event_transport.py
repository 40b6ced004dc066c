"""Sends batches of events to a node of this region (a member) or of another region.

An event is the record of one change, and a body is the bytes of an object. Small bodies travel
inside the batch. Large bodies must arrive before their events: this module says which bodies those
are, and `rs3gw.bodies` moves them, by `async_writes` to a member and by `body_offers` to another
region. Traffic to another region is compressed and encrypted as its rules ask.

A batch also describes the buckets of its events, so that the receiver can create those that it
lacks. A bucket is identified by its incarnation, a UUID that tells apart buckets of the same name.
"""

import hashlib
import json
import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, partial
from http import HTTPStatus
from itertools import chain
from typing import Any

from django.conf import settings

from cluster import conf
from cluster import transport as cluster_transport
from cluster.core.instance_headers import InstanceTerms
from cluster.errors import BrokenAnswer, NodeLeaves
from cluster.rpc import Peer, PeerGroup, call, call_with_headers, peer_threads
from cluster.rpc.body_formats import PARSE_ERRORS
from cluster.rpc.membership_endpoints import PING
from replication.core.events import ReplicationEvent
from replication.log import entry_conversion
from replication.log.core import carried_batches
from replication.log.core.batch_encoding import Batch, ItemResult, encode_batch
from replication.log.core.promises import Promise
from replication.log.member_endpoints import (
    BATCH_CONTENT_TYPE,
    CANARY,
    CODED_EVENTS,
    EVENTS,
    FRONTIER,
    PROMISE,
    FrontierQuery,
)
from replication.log.senders import OutgoingEvent, Send
from replication.log.sending import throttling
from replication.log.sending.deferral import Deferral
from rs3gw.bodies import body_reads
from rs3gw.bodies.body_endpoints import FRAMES_CONTENT_TYPE
from rs3gw.bodies.placing import async_writes
from rs3gw.bodies.transfers import body_offers, span_streams
from rs3gw.bodies.transfers.body_transfers import CarriedBatch, SentBytes
from rs3gw.bodies.transfers.stream_encoding import StreamEncoding
from rs3gw.common import identity
from rs3gw.common.node_confirmation import NodeUnconfirmed
from rs3gw.common.slots import Slot
from rs3gw.storage import rows, selectors
from rs3gw.storage.models import Bucket

CONTENT_TYPE = FRAMES_CONTENT_TYPE
ABOUT_EVENTS = "events"
MEMBERS_HEADER = "X-Rs3gw-Members"
DEFER_HEADER = "X-Rs3gw-Defer"
APPLIED_HEADER = "X-Rs3gw-Applied"
PROMISE_HEADER = "X-Rs3gw-Promise"
# Returns whether a write to the named bucket is sent to the members before the client is answered,
# which the bucket's write mode decides.
is_bucket_pushed: Slot[[str], bool] = Slot()


@dataclass(frozen=True, slots=True, kw_only=True)
class Destination:
    """Another region: the addresses of its nodes, tried in order, and how to sign for it."""

    name: str
    addresses: tuple[str, ...]
    scope: str = ""
    secret: str = ""
    needs_tls: bool = False
    instances: InstanceTerms | None = None


@dataclass(frozen=True, slots=True)
class PackedBatch:
    """An encoded batch; `plain_bytes` is its size before encoding. Large bodies are sent first.

    Attributes:
        carried_text: The same batch for the query of the requests that send its large bodies; ""
            if it is not to travel with them.
    """

    data: bytes
    content_type: str
    plain_bytes: int
    large_bodies: Sequence[tuple[str, int]]
    carried_text: str = ""


@dataclass(frozen=True, slots=True)
class BatchResponse:
    """The results of a batch.

    Attributes:
        members: The receiver's `Electorate` header; "" from another region.
        may_defer: The receiver agrees to get the next events a moment later.
        frontiers: The number up to which a member has applied the events of each of the batch's
            writers.
    """

    results: list[ItemResult]
    members: str = ""
    may_defer: bool = False
    frontiers: Mapping[int, int] = field(default_factory=dict)
    promise: Promise | None = None


class PeerSender:
    """Sends events unchanged to a member. `RegionSender` extends this class for other regions."""

    def __init__(self, client: cluster_transport.PeerClient) -> None:
        self.client = client
        self.deferral = Deferral()
        self._records: dict[str, Mapping[str, object]] = {}

    def ping(self) -> None:
        """Check that the node responds, and that its release is not too old."""
        call(self.client, PING, None)

    def canary(self, data: bytes) -> None:
        """Have the node store these bytes and compare the hash of what it reads back."""
        if call(self.client, CANARY, data) != hashlib.sha256(data).hexdigest():
            raise cluster_transport.PeerUnreachable("What was read back is not what was written.")

    def send(self, parcels: Sequence[OutgoingEvent]) -> tuple[int, list[ItemResult]]:
        """Send the large bodies that the node needs, then the events in one batch."""
        return self.prepare(parcels)()

    def prepare(self, parcels: Sequence[OutgoingEvent], attached: Collection[str] = ()) -> Send:
        """Encode a batch, and return the function that sends it.

        Args:
            attached: The hashes of bodies to put into the batch; only `RegionSender` uses them.
        """
        events = [parcel.entry.event for parcel in parcels]
        if not events:
            return lambda: (0, [])
        records, is_stream = self.cached_bucket_records(events), self.deferral.begin_batch()
        pack = partial(
            pack_batch, events, records=records, asks_to_defer=is_stream, is_for_member=True
        )
        if not _large_bodies(events):
            return partial(send_bodies_and_batch, self.client, pack(), deferral=self.deferral)

        def send() -> tuple[int, list[ItemResult]]:
            placed_bytes, are_placed = async_writes.place_at_member(
                self.client.name,
                _large_bodies(events),
                throttling.current_pacing(),
                placed_on_arrival=_bodies_placed_on_arrival(events),
            )
            batch = replace(pack(are_placed=are_placed), large_bodies=())
            sent_bytes, results = send_bodies_and_batch(self.client, batch, deferral=self.deferral)
            return placed_bytes + sent_bytes, results

        return send

    def cached_bucket_records(
        self, events: Iterable[ReplicationEvent]
    ) -> dict[str, Mapping[str, object]]:
        """Return `bucket_records` for these events; each is read once for a connection."""
        incarnations = {event.bucket_incarnation for event in events}
        if unknown := incarnations - self._records.keys() - {""}:
            self._records |= bucket_records(unknown)
        return {one: self._records[one] for one in incarnations if one in self._records}


def send_bodies_and_batch(
    client: cluster_transport.PeerClient,
    batch: PackedBatch,
    coding: StreamEncoding | None = None,
    *,
    deferral: Deferral | None = None,
    are_new: bool = False,
) -> tuple[int, list[ItemResult]]:
    """Send the large bodies that the peer wants, and the batch; return bytes sent and results.

    The batch gets a request of its own unless the peer has applied it together with the bodies.

    Args:
        are_new: The peer cannot have the large bodies yet, so they need no offer.

    Raises:
        PeerError: The peer did not accept the batch; its events may have been applied.
    """
    sent = SentBytes(len(batch.data), batch.plain_bytes)
    carried = CarriedBatch(batch.carried_text)
    if batch.large_bodies:
        pacing = throttling.current_pacing()
        # Both shortcuts spend bytes to save time, which is the wrong trade under a limit.
        is_unlimited = pacing.bytes_per_second() == math.inf
        of_bodies = body_offers.send_bodies(
            client,
            batch.large_bodies,
            pacing,
            coding,
            are_new=are_new and is_unlimited,
            carried=carried if carried.text and is_unlimited else None,
        )
        sent = sent.plus(of_bodies)
    peer_threads.release_database()
    answer = _carried_response(client, carried) if carried.results else send_batch(client, batch)
    if deferral is not None:
        deferral.record_answer(client.address, is_allowed=answer.may_defer)
    if sent.plain_bytes > sent.wire_bytes:
        throttling.count_saved_bytes(sent.plain_bytes - sent.wire_bytes)
    return sent.wire_bytes, answer.results


def _carried_response(client: cluster_transport.PeerClient, carried: CarriedBatch) -> BatchResponse:
    """Decode the results of a batch that the peer has applied together with its bodies."""
    try:
        return BatchResponse(EVENTS.answer.decode(carried.results.encode()))
    except PARSE_ERRORS:
        raise BrokenAnswer(f"{client.name} answered a batch with unreadable results.") from None


def _large_bodies(events: Iterable[ReplicationEvent]) -> list[tuple[str, int]]:
    """Return the hash and size of each body of these events that is too large for the database."""
    bodies = chain.from_iterable(map(entry_conversion.bodies_for_members, events))
    return [body for body in bodies if not body_reads.is_inline(body[1])]


def _bodies_placed_on_arrival(events: Iterable[ReplicationEvent]) -> set[tuple[str, int]]:
    """Return the large bodies that went to their holders before their events were committed.

    These are the bodies from other regions, and those of `quorum` and `sync` writes.
    """
    is_pushed = cache(is_bucket_pushed)
    placed = (e for e in events if e.origin_region != settings.RS3GW_REGION or is_pushed(e.bucket))
    return set(_large_bodies(placed))


def peer_clients(destination: Destination) -> Iterable[cluster_transport.PeerClient]:
    """Yield a client for each address of a region, in the order in which they are tried."""
    for address in destination.addresses:
        yield cluster_transport.PeerClient(
            address,
            scope=destination.scope or None,
            secret=destination.secret or None,
            needs_tls=destination.needs_tls,
            instances=destination.instances,
        )


def peer_group(
    destination: Destination, *, node_timeout_seconds: float = math.inf, skip_seconds: float = 0.0
) -> PeerGroup:
    """Return a region as one peer, for requests with a short timeout."""
    clients = list(peer_clients(destination))
    return PeerGroup(destination.name, clients, node_timeout_seconds, skip_seconds)


def reachable_client(destination: Destination) -> cluster_transport.PeerClient:
    """Return a client for the first address that answers; a single address is not pinged.

    A node that refuses the signature does not speak for its region: it may not have heard of a
    new pairing yet, or its clock may be wrong. So the other nodes are tried too.

    Raises:
        PeerError: No node accepts the call. The error is the first refusal of the signature, or
            else that of the last node tried.
    """
    clients = list(peer_clients(destination))
    if len(clients) == 1:
        return clients[0]
    failure: cluster_transport.PeerError | None = None
    signature_refusal: cluster_transport.PeerRefused | None = None
    for client in clients:
        try:
            call(client, PING, None)
        except (cluster_transport.PeerUnreachable, BrokenAnswer) as error:
            failure = error
        except cluster_transport.PeerRefused as error:
            if error.status == HTTPStatus.UNAUTHORIZED:
                signature_refusal = signature_refusal or error
            elif error.peer_code not in (NodeLeaves.code, NodeUnconfirmed.code):
                raise
            failure = error
        else:
            return client
    no_address = cluster_transport.PeerUnreachable("The destination has no address.")
    raise signature_refusal or failure or no_address


def pack_batch(  # noqa: PLR0913  (optional parts of a batch)
    events: Sequence[ReplicationEvent],
    *,
    coding: StreamEncoding | None = None,
    carried_coding: StreamEncoding | None = None,
    inline: Mapping[str, bytes] | None = None,
    attached: Collection[str] = (),
    settled: Mapping[int, int] | None = None,
    records: Mapping[str, Mapping[str, object]] | None = None,
    asks_to_defer: bool = False,
    are_placed: bool = False,
    renews_promise: bool = False,
    is_for_member: bool = False,
) -> PackedBatch:
    """Encode events for one request.

    Args:
        events: At most 500, in log order.
        carried_coding: For another region: how to encode the batch if it can travel with its large
            bodies.
        inline: Small bodies that the caller has in memory; others are read from the database.
        attached: Larger bodies to put into the batch, if this node has them.
        settled: For another region: the number up to which this node has sent all its changes.
        records: How to create the buckets there; read from the database when None.
    """
    bodies, unread, large = dict(inline or {}), set(), []
    small_bytes_max = settings.RS3GW_INLINE_BODY_MAX_BYTES
    bodies_of = (
        entry_conversion.bodies_for_members if is_for_member else entry_conversion.event_bodies
    )
    for sha256, size_bytes in chain.from_iterable(map(bodies_of, events)):
        if size_bytes > small_bytes_max:
            large.append((sha256, size_bytes))
        elif sha256 not in bodies:
            unread.add(sha256)
    if unread:
        bodies |= rows.read_inline_bodies(sorted(unread))
    files = span_streams.read_whole_bodies([body for body in large if body[0] in attached])
    large = [body for body in large if body[0] not in files]
    if records is None:
        records = bucket_records({event.bucket_incarnation for event in events})
    batch = Batch(
        sender_node=identity.load().node_id,
        sender_region=settings.RS3GW_REGION,
        cluster_id=conf.cluster_id(),
        events=tuple(events),
        inline_bodies=bodies,
        attached_bodies=files,
        through=settled or {},
        bucket_records=records,
        asks_to_defer=asks_to_defer,
        are_placed=are_placed,
        renews_promise=renews_promise,
    )
    plain = encode_batch(batch)
    text = ""
    if carried_coding is not None and carried_batches.may_fit(len(plain), len(large)):
        text = carried_batches.to_text(b"".join(carried_coding.encode([plain], ABOUT_EVENTS)))
    if coding is None:
        return PackedBatch(plain, BATCH_CONTENT_TYPE, len(plain), large, text)
    frames = b"".join(coding.encode([plain], ABOUT_EVENTS))
    return PackedBatch(frames, CONTENT_TYPE, len(plain), large, text)


def send_batch(client: cluster_transport.PeerClient, batch: PackedBatch) -> BatchResponse:
    """Send events in one request.

    Raises:
        PeerError: The peer did not accept the batch; its events may have been applied.
    """
    endpoint = CODED_EVENTS if batch.content_type == CONTENT_TYPE else EVENTS
    results, headers = call_with_headers(client, endpoint, batch.data)
    promise = headers.get(PROMISE_HEADER.lower())
    try:
        return BatchResponse(
            results,
            headers.get(MEMBERS_HEADER.lower(), ""),
            DEFER_HEADER.lower() in headers,
            parse_frontiers(json.loads(headers.get(APPLIED_HEADER.lower(), "{}"))),
            PROMISE.answer.decode(promise.encode()) if promise else None,
        )
    except PARSE_ERRORS:
        raise BrokenAnswer(f"{client.name} answered a batch with unreadable headers.") from None


def bucket_records(incarnations: Iterable[str]) -> dict[str, dict[str, object]]:
    """Return the records from which a receiver creates the buckets that it does not know."""
    buckets = [
        selectors.find_exact_incarnation(incarnation) for incarnation in incarnations if incarnation
    ]
    return {
        str(bucket.incarnation): creation_record(bucket)
        for bucket in buckets
        if bucket is not None and bucket.create_seq
    }


def creation_record(bucket: Bucket) -> dict[str, object]:
    """Return a bucket's name and owner, and the identity and time of its creation."""
    return {
        "name": bucket.name,
        "owner": bucket.owner,
        "region": bucket.region,
        "actor": bucket.create_actor,
        "seq": bucket.create_seq,
        "hlc": bucket.create_hlc,
    }


def read_frontiers(client: Peer, *, is_highest: bool = False) -> dict[int, int]:
    """Return the number up to which the peer has applied each writer's changes.

    With `is_highest`, return each writer's highest applied change, even after a gap.

    Raises:
        PeerError: The peer does not answer.
    """
    query = FrontierQuery(highest="1") if is_highest else FrontierQuery()
    return call(client, FRONTIER.parsed_by(parse_frontiers), query)


def parse_frontiers(answer: Mapping[str, Any]) -> dict[int, int]:
    """Convert a peer's JSON to the number up to which it has applied each writer's events."""
    return {int(actor): int(seq) for actor, seq in answer.items()}
