"""Sends events and bodies to a node of this region or of another one.

Traffic to another region is compressed and encrypted as its rules ask.
"""

import contextlib
import hashlib
import math
import secrets
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Any

from django.conf import settings

from cluster import conf
from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from cluster.core import protocol_versions
from cluster.errors import BrokenAnswer
from cluster.rpc import Peer, PeerGroup, call, call_with_headers
from cluster.rpc.membership_endpoints import PING
from replication.core.events import ReplicationEvent
from replication.core.rules import Rule
from replication.log import entry_conversion
from replication.log.bodies import BLOB_PATH, is_inline, read_body_range
from replication.log.core import encrypted_streams
from replication.log.core.bandwidth_shares import MEDIUM_BYTES_MAX
from replication.log.core.batch_encoding import Batch, ItemResult, encode_batch
from replication.log.core.circuit_breaker import Outcome
from replication.log.core.encrypted_streams import SALT_BYTES, LinkKey
from replication.log.errors import DestinationRefused
from replication.log.member_endpoints import (
    BATCH_CONTENT_TYPE,
    CANARY,
    CODED_EVENTS,
    EVENTS,
    FRAMES_CONTENT_TYPE,
    FRONTIER,
    WANTED_BODIES,
    FrontierQuery,
    OfferedBodies,
)
from replication.log.senders import OutgoingEvent, Send
from replication.log.sending import throttling
from replication.log.sending.transfer_locks import LARGE_BODY_BYTES_MIN, TransferLock
from rs3gw.common import clock, identity
from rs3gw.storage import rows, selectors
from rs3gw.storage.errors import BodyMissing
from rs3gw.storage.models import Bucket

CONTENT_TYPE = FRAMES_CONTENT_TYPE
ABOUT_EVENTS = "events"
WANTED_MAX = 1000
# While another transfer of a body is under way: how often to ask the member, and the lowest
# rate that is waited for.
MEMBER_POLL_SECONDS = 1.0
OTHER_TRANSFER_BYTES_PER_SECOND_MIN = 1024 * 1024
MEMBERS_HEADER = "X-Rs3gw-Members"
DEFER_HEADER = "X-Rs3gw-Defer"


@dataclass(frozen=True, slots=True)
class StreamEncoding:
    """How a stream to another region is compressed and encrypted.

    Attributes:
        level: Level of zstd, 1 to 19; 0 for no compression.
        secret: The pairing key to encrypt with; "" for no encryption.
    """

    level: int = 0
    secret: str = ""

    def encode(self, chunks: Iterable[bytes], about: str) -> Iterator[bytes]:
        """Yield the encoded stream; its receiver must expect the same `about`."""
        return encrypted_streams.encode(
            chunks,
            about=about,
            salt=secrets.token_bytes(SALT_BYTES),
            level=self.level,
            key=LinkKey.of(self.secret) if self.secret else None,
        )


def encoding_for(rules: Iterable[Rule | None], secret: str) -> StreamEncoding | None:
    """Return how to send what these rules select; None for neither compression nor encryption.

    A batch of several rules is encrypted if one of them asks for it.
    """
    level, is_encrypted = 0, False
    for rule in filter(None, rules):
        level = max(level, rule.compression_level if rule.compression else 0)
        is_encrypted |= rule.encryption
    return StreamEncoding(level, secret if is_encrypted else "") if level or is_encrypted else None


def body_stream_label(sha256: str, start: int) -> str:
    """Return the `about` of a body's stream, which names the body and its first byte."""
    return f"blob {sha256} {start}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Destination:
    """Another region: the addresses of its nodes, tried in order, and how to sign for it."""

    name: str
    addresses: tuple[str, ...]
    scope: str = ""
    secret: str = ""


@dataclass(frozen=True, slots=True)
class SentBytes:
    """Bytes that crossed the link, and their size before compression and encryption."""

    wire_bytes: int = 0
    plain_bytes: int = 0

    def plus(self, other: "SentBytes") -> "SentBytes":
        return SentBytes(self.wire_bytes + other.wire_bytes, self.plain_bytes + other.plain_bytes)


@dataclass(frozen=True, slots=True)
class PackedBatch:
    """An encoded batch; `plain_bytes` is its size before encoding. Large bodies are sent first."""

    data: bytes
    content_type: str
    plain_bytes: int
    large_bodies: Sequence[tuple[str, int]]


@dataclass(frozen=True, slots=True)
class BatchResponse:
    """The results of a batch.

    Attributes:
        members: The receiver's `Electorate` header; "" from another region.
        may_defer: The receiver agrees to get the next events a moment later.
    """

    results: list[ItemResult]
    members: str = ""
    may_defer: bool = False


class PeerSender:
    """Sends to a node of rs3gw: here a member, which gets events as they are."""

    def __init__(self, client: cluster_transport.PeerClient) -> None:
        self.client = client
        self._records: dict[str, Mapping[str, object]] = {}

    def ping(self) -> None:
        """Check that the node responds and shares a protocol version with this one."""
        call(self.client, PING, None)
        negotiated_version(self.client)

    def canary(self, data: bytes) -> None:
        """Have the node store these bytes and compare the hash of what it reads back."""
        if call(self.client, CANARY, data) != hashlib.sha256(data).hexdigest():
            raise cluster_transport.PeerUnreachable("What was read back is not what was written.")

    def send(self, parcels: Sequence[OutgoingEvent]) -> tuple[int, list[ItemResult]]:
        """Send the large bodies that the node wants, then the events in one batch."""
        return self.prepare(parcels)()

    def prepare(self, parcels: Sequence[OutgoingEvent]) -> Send:
        """Encode a batch, and return the function that sends it."""
        events = [parcel.entry.event for parcel in parcels]
        if not events:
            return lambda: (0, [])
        batch = pack_batch(self.client, events, records=self.cached_bucket_records(events))
        return partial(send_bodies_and_batch, self.client, batch)

    def cached_bucket_records(
        self, events: Iterable[ReplicationEvent]
    ) -> dict[str, Mapping[str, object]]:
        """Return `bucket_records` for these events; each is read once for a connection."""
        incarnations = {event.bucket_incarnation for event in events}
        if unknown := incarnations - self._records.keys() - {""}:
            self._records |= bucket_records(unknown)
        return {one: self._records[one] for one in incarnations if one in self._records}


def send_bodies_and_batch(
    client: cluster_transport.PeerClient, batch: PackedBatch, coding: StreamEncoding | None = None
) -> tuple[int, list[ItemResult]]:
    """Send the large bodies that the peer wants, then the batch; return bytes sent and results.

    Raises:
        PeerError: The peer did not accept the batch; its events may have been applied.
    """
    sent = SentBytes(len(batch.data), batch.plain_bytes)
    if batch.large_bodies:
        sent = sent.plus(send_bodies(client, batch.large_bodies, coding=coding))
    answer = send_batch(client, batch)
    if sent.plain_bytes > sent.wire_bytes:
        throttling.count_saved_bytes(sent.plain_bytes - sent.wire_bytes)
    return sent.wire_bytes, answer.results


def peer_clients(destination: Destination) -> Iterable[cluster_transport.PeerClient]:
    for address in destination.addresses:
        yield cluster_transport.PeerClient(
            address, scope=destination.scope or None, secret=destination.secret or None, node_id=""
        )


def peer_group(
    destination: Destination, *, node_timeout_seconds: float = math.inf, skip_seconds: float = 0.0
) -> PeerGroup:
    """Return a region as one peer, for requests with a short timeout."""
    clients = list(peer_clients(destination))
    return PeerGroup(destination.name, clients, node_timeout_seconds, skip_seconds)


def reachable_client(destination: Destination) -> cluster_transport.PeerClient:
    """Return a client for the first address that answers; a single address is not pinged.

    Raises:
        PeerError: None answers; the error is that of the last one tried.
    """
    clients = list(peer_clients(destination))
    if len(clients) == 1:
        return clients[0]
    failure: cluster_transport.PeerError | None = None
    for client in clients:
        try:
            call(client, PING, None)
        except (cluster_transport.PeerUnreachable, BrokenAnswer) as error:
            failure = error
        else:
            return client
    raise failure or cluster_transport.PeerUnreachable("The destination has no address.")


def negotiated_version(client: cluster_transport.PeerClient) -> int:
    """Return the newest protocol version that this node and a peer have in common.

    The peer names its versions in each response; before the first one, the oldest version is used.

    Raises:
        DestinationRefused: There is no common version; the message says what to upgrade.
    """
    oldest = f"{protocol_versions.OLDEST}-{protocol_versions.OLDEST}"
    versions = cluster_transport.protocol_versions.get(client.address, oldest)
    version = protocol_versions.negotiate(versions)
    if not version:
        older = client.address if protocol_versions.is_older(versions) else "this node"
        raise DestinationRefused(
            f"{client.address} supports protocol versions "
            f"{versions or protocol_versions.VERSION_1_ONLY}, and "
            f"this node supports {protocol_versions.supported_range()}: upgrade {older}",
            Outcome.NEEDS_UPGRADE,
        )
    return version


def pack_batch(  # noqa: PLR0913  (optional parts of a batch)
    client: cluster_transport.PeerClient,
    events: Sequence[ReplicationEvent],
    *,
    coding: StreamEncoding | None = None,
    inline: Mapping[str, bytes] | None = None,
    settled: Mapping[int, int] | None = None,
    records: Mapping[str, Mapping[str, object]] | None = None,
    asks_to_defer: bool = False,
) -> PackedBatch:
    """Encode events for one request.

    Args:
        events: At most 500, in log order.
        inline: Small bodies that the caller has in memory; others are read from the database.
        settled: For another region: the number up to which this node has sent all its changes.
        records: How to create the buckets there; read from the database when None.

    Raises:
        DestinationRefused: The peer speaks no version of the protocol that this node speaks.
    """
    bodies, unread, large = dict(inline or {}), set(), []
    small_bytes_max = settings.RS3GW_INLINE_BODY_MAX_BYTES
    for sha256, size_bytes in chain.from_iterable(map(entry_conversion.event_bodies, events)):
        if size_bytes > small_bytes_max:
            large.append((sha256, size_bytes))
        elif sha256 not in bodies:
            unread.add(sha256)
    if unread:
        bodies |= rows.read_inline_bodies(sorted(unread))
    if records is None:
        records = bucket_records({event.bucket_incarnation for event in events})
    batch = Batch(
        sender_node=identity.load().node_id,
        sender_region=settings.RS3GW_REGION,
        cluster_id=conf.cluster_id(),
        events=tuple(events),
        inline_bodies=bodies,
        through=settled or {},
        bucket_records=records,
        asks_to_defer=asks_to_defer,
    )
    plain = encode_batch(batch, version=negotiated_version(client))
    if coding is None:
        return PackedBatch(plain, BATCH_CONTENT_TYPE, len(plain), large)
    return PackedBatch(
        b"".join(coding.encode([plain], ABOUT_EVENTS)), CONTENT_TYPE, len(plain), large
    )


def send_batch(client: cluster_transport.PeerClient, batch: PackedBatch) -> BatchResponse:
    """Send events in one request.

    Raises:
        PeerError: The peer did not accept the batch; its events may have been applied.
    """
    endpoint = CODED_EVENTS if batch.content_type == CONTENT_TYPE else EVENTS
    results, headers = call_with_headers(
        client, endpoint, batch.data, on_sent=throttling.idle_callback()
    )
    return BatchResponse(
        results, headers.get(MEMBERS_HEADER.lower(), ""), DEFER_HEADER.lower() in headers
    )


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
    return {
        "name": bucket.name,
        "owner": bucket.owner,
        "region": bucket.region,
        "actor": bucket.create_actor,
        "seq": bucket.create_seq,
        "hlc": bucket.create_hlc,
    }


def send_bodies(
    client: cluster_transport.PeerClient,
    bodies: Sequence[tuple[str, int]],
    *,
    must_take: Collection[str] = (),
    coding: StreamEncoding | None = None,
) -> SentBytes:
    """Send the bodies that the peer wants; small ones are sent inside their batch.

    A body that this node no longer has is left out: the peer will answer that it needs it.

    Args:
        bodies: SHA-256 and size of each.
        must_take: Those that the peer must keep although placement chose other members.

    Raises:
        PeerError: The peer does not answer, or refuses a body.
        BodyMissing: No node has a body that the peer must take.
    """
    large = [(sha256, size) for sha256, size in dict(bodies).items() if not is_inline(size)]
    sent = SentBytes()
    for first in range(0, len(large), WANTED_MAX):
        asked = large[first : first + WANTED_MAX]
        answer = call(client, WANTED_BODIES, OfferedBodies(bodies=asked, take=sorted(must_take)))
        wanted, begun = set(answer["wanted"]), answer.get("begun", {})
        for sha256, size_bytes in asked:
            if sha256 not in wanted:
                continue
            with (
                contextlib.nullcontext()
                if sha256 in must_take
                else contextlib.suppress(BodyMissing),
                _sole_transfer(client, sha256, size_bytes) as is_needed,
            ):
                if is_needed:
                    start = begun.get(sha256, 0)
                    sent = sent.plus(_send_body(client, sha256, size_bytes, start, coding))
    return sent


def lacks_body(client: cluster_transport.PeerClient, sha256: str, size_bytes: int) -> bool:
    """Return whether a member lacks a body, whether or not placement chose that member."""
    offer = OfferedBodies(bodies=[(sha256, size_bytes)], take=[sha256])
    return sha256 in call(client, WANTED_BODIES, offer)["wanted"]


@contextlib.contextmanager
def _sole_transfer(
    client: cluster_transport.PeerClient, sha256: str, size_bytes: int
) -> Iterator[bool]:
    """Wait for this node's other transfer of a body to a member; yield if it is still missing."""
    if size_bytes < LARGE_BODY_BYTES_MIN or cluster_selectors.member(client.name) is None:
        yield True
        return
    deadline = clock.monotonic() + size_bytes / OTHER_TRANSFER_BYTES_PER_SECOND_MIN
    lock = TransferLock(client.name, sha256)
    try:
        is_locked = False
        # Asking also ends the wait for a member that has stopped answering.
        is_missing = True
        while is_missing and not is_locked and clock.monotonic() < deadline:
            throttling.raise_if_interrupted()
            is_locked = lock.acquire(MEMBER_POLL_SECONDS)
            is_missing = lacks_body(client, sha256, size_bytes)
        yield is_missing
    finally:
        lock.release()


def _send_body(
    client: cluster_transport.PeerClient,
    sha256: str,
    size_bytes: int,
    begun_bytes: int,
    coding: StreamEncoding | None,
) -> SentBytes:
    """Send a body, or the rest of one whose transfer was interrupted."""
    path, start = BLOB_PATH + sha256, 0
    if size_bytes > MEDIUM_BYTES_MAX and throttling.is_transfer_resumable():
        start = min(begun_bytes, size_bytes)
        path += f"?from={start}&size={size_bytes}"
    left_bytes = size_bytes - start
    plain: Iterable[bytes] = read_body_range(sha256, size_bytes, start, left_bytes)
    if coding is None:
        client.send_stream("PUT", path, throttling.throttle_chunks(plain), left_bytes)
        return SentBytes(left_bytes, left_bytes)
    wire_bytes = 0

    def coded() -> Iterator[bytes]:
        nonlocal wire_bytes
        for chunk in coding.encode(plain, body_stream_label(sha256, start)):
            wire_bytes += len(chunk)
            yield chunk

    # Bandwidth limits count the bytes on the link.
    client.send_stream(
        "PUT", path, throttling.throttle_chunks(coded()), None, content_type=CONTENT_TYPE
    )
    return SentBytes(wire_bytes, left_bytes)


def read_frontiers(client: Peer, *, is_highest: bool = False) -> dict[int, int]:
    """Return the number up to which the peer has applied each writer's changes.

    With `is_highest`, return each writer's highest applied change, even after a gap.

    Raises:
        PeerError: The peer does not answer.
    """
    query = FrontierQuery(highest="1") if is_highest else FrontierQuery()
    return call(client, FRONTIER.parsed_by(parse_frontiers), query)


def parse_frontiers(answer: Mapping[str, Any]) -> dict[int, int]:
    return {int(actor): int(seq) for actor, seq in answer.items()}
