"""Reads an object that has not arrived yet from the region that has it. Nothing is stored here."""

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from prometheus_client import Counter

from cluster.errors import PeerError
from replication.core.events import ReplicationEvent
from replication.log import entry_conversion
from replication.log.errors import ReadRefused
from replication.log.status.selectors import applied_ranges
from replication.regions.agreed import pairing_keys
from replication.regions.agreed.secrets_between_regions import unseal_from_region
from replication.regions.gate import change_rights, destination_buckets, object_keys
from replication.regions.gate.core.bucket_admission import Refused, Source
from replication.regions.read_through import region_requests
from replication.regions.read_through.read_answers import PIECE_BYTES
from replication.regions.region_endpoints import (
    READ_ENTRY,
    READ_PIECE,
    EntryAnswer,
    EntryRequest,
    PieceRequest,
)
from rs3gw.bodies.body_reads import prepend_chunk
from rs3gw.common import clock, crowd
from rs3gw.storage import key_heads, selectors
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.models import Bucket

# The other region needs most threads of its cluster port for its own nodes.
_lookups = threading.BoundedSemaphore(6)
_pieces = threading.BoundedSemaphore(3)
_lookups_total = Counter(
    "rs3gw_read_through_total",
    "Times that another region was asked for an object: found, missing or unreachable.",
    ["region", "outcome"],
)


def find_remote_version(
    regions: Sequence[str], bucket: Bucket, key: str, version_id: str | None
) -> tuple[Entry | None, str, str]:
    """Return a version, the other region that has it, and a region that did not answer, or ""."""
    unreachable = ""
    question: EntryRequest = {"bucket": bucket.name, "key": key, "version_id": version_id}
    with _read_slot(_lookups, READ_ENTRY.timeout_seconds + 1):
        deadline = clock.monotonic() + READ_ENTRY.timeout_seconds
        for region in regions:
            try:
                answer = region_requests.call_region(
                    region, READ_ENTRY, question, deadline - clock.monotonic()
                )
            except PeerError:
                _lookups_total.labels(region, "unreachable").inc()
                unreachable = region
                continue
            entry = _unreplicated_entry(region, bucket, answer) if answer else None
            if entry is not None and not _is_deleted_here(entry, is_current=version_id is None):
                _lookups_total.labels(region, "found").inc()
                return entry, region, ""
            _lookups_total.labels(region, "missing").inc()
    # It may have arrived meanwhile.
    return selectors.find_version(bucket, key, version_id), "", unreachable


def _unreplicated_entry(region: str, bucket: Bucket, reply: EntryAnswer) -> Entry | None:
    """Return the version in a response, if it has not been replicated to this bucket yet."""
    event = _admitted_event(region, bucket, reply)
    if event is None:
        return None
    # A version that arrived and is gone was deleted here, even if its tombstone was purged.
    arrived = applied_ranges().get(event.actor)
    if arrived is not None and arrived.contains(event.seq) and not reply["is_being_copied"]:
        return None
    event = unseal_from_region(event, pairing_keys.accepted_secrets(region))
    return entry_conversion.entry_from_event(object_keys.admit(event, region, bucket.owner), bucket)


def _admitted_event(region: str, bucket: Bucket, reply: EntryAnswer) -> ReplicationEvent | None:
    """Return a response's event as it would arrive; None unless it is of the bucket's owner."""
    event = ReplicationEvent.from_wire(reply["event"])
    source = Source.from_record(event.bucket_incarnation, {**reply["bucket"], "name": bucket.name})
    decision = destination_buckets.admit_source(region, source)
    if source.account != bucket.owner or isinstance(decision, Refused) or decision.bucket != bucket:
        return None
    checked = change_rights.check_change(event, decision)
    return checked if isinstance(checked, ReplicationEvent) else None


def _is_deleted_here(entry: Entry, *, is_current: bool) -> bool:
    """Return whether this region has a delete that the version's writer had not seen."""
    return any(
        one.is_delete() and not entry.context.covers(one.stamp.actor, one.stamp.seq)
        for one in key_heads.read_heads(entry.bucket_id, entry.key, [entry.version_id])
        if one.version_id == entry.version_id
        or (is_current and (one.is_marker or one.version_id == NULL_VERSION))
    )


def open_body(
    region: str, bucket: Bucket, entry: Entry, span: tuple[int, int], data_key: bytes | None
) -> Iterator[bytes]:
    """Return a range of a version from `find_remote_version`; its first piece is prefetched."""
    # Each piece costs a round trip.
    end, piece_bytes = sum(span), crowd.piece_bytes(PIECE_BYTES, at_least=PIECE_BYTES // 16)

    def read(start: int) -> bytes:
        question: PieceRequest = {
            "bucket": bucket.name,
            "key": entry.key,
            "version_id": entry.version_id,
            "dot": (entry.actor, entry.seq),
            "data_key": (data_key or b"").hex(),
            "start": start,
            "length": min(piece_bytes, end - start),
        }
        try:
            with _read_slot(_pieces, READ_PIECE.timeout_seconds):
                data = region_requests.call_region(region, READ_PIECE, question)
        except PeerError:
            raise ReadRefused(
                f"The object is in {region}, which cannot deliver it right now. Retry."
            ) from None
        if len(data) != question["length"]:
            raise ReadRefused(f"The object was changed in {region} while it was read. Retry.")
        return data

    pieces = map(read, range(span[0], end, piece_bytes))
    return prepend_chunk(next(pieces), pieces)


@contextmanager
def _read_slot(slots: threading.BoundedSemaphore, wait_seconds: float) -> Iterator[None]:
    if not slots.acquire(timeout=wait_seconds):
        raise ReadRefused("Too many reads are waiting for another region. Retry.")
    try:
        yield
    finally:
        slots.release()
