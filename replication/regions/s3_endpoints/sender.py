"""Sends a lane's events to an S3 region, by synchronising each key that they name."""

from collections.abc import Callable, Sequence

from django.conf import settings

from cluster.errors import PeerUnreachable
from replication.core.events import BEFORE_DELETE, EventKind, ReplicationEvent
from replication.core.rules import Rule
from replication.log import entry_conversion
from replication.log.bucket_owners import owner_of_incarnation
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.circuit_breaker import Outcome
from replication.log.errors import DestinationRefused, EventRefused
from replication.log.senders import Original, OutgoingEvent
from replication.models import ReplicationRegion
from replication.regions.core.copy_comparison import ComparisonResponse, KeyRange
from replication.regions.s3_endpoints import endpoint_connection, listing_comparison, write_probes
from replication.regions.s3_endpoints.endpoint_client import ping
from replication.regions.s3_endpoints.errors import KeyResult, result_for_error, translate_errors
from replication.regions.s3_endpoints.key_rechecks import schedule_recheck
from replication.regions.s3_endpoints.key_sync import KeyUpdate, SyncCertainty, sync_key
from replication.regions.s3_endpoints.listing_comparison import Copy
from rs3gw.common import clock, stopping
from rs3gw.storage import selectors
from rs3gw.storage.core.copy_wanted import is_removed
from rs3gw.storage.models import Bucket

# Less than a lane's lease of one minute; the next turn does the rest.
TURN_SECONDS = 25.0
_KEY_DELETES = (EventKind.DELETE_OBJECT, EventKind.PUT_DELETE_MARKER)


class S3Sender:
    def __init__(self, connection: endpoint_connection.Connection, bucket: str) -> None:
        self._connection = connection
        self._bucket = bucket

    def ping(self) -> None:
        """Check that a rule's destination bucket can be reached."""
        ping(self._connection.client, self._connection.address, self._bucket)

    def canary(self, data: bytes) -> None:
        """Check with these bytes that a rule's destination bucket takes writes."""
        client, features, bucket = self._connection.client, self._connection.features, self._bucket
        try:
            with translate_errors(self._connection.address):
                if not features.keeps_test_objects(bucket):
                    is_deleted = write_probes.write_and_delete(client, bucket, data)
                    features.note_test_object(bucket, is_kept=not is_deleted)
                elif write_probes.may_abort_uploads(client, bucket):
                    write_probes.write_and_abort(client, bucket, data)
                else:
                    client.head_bucket(Bucket=bucket)
        except EventRefused as error:
            raise DestinationRefused(error.message, Outcome.FAILED) from None

    def send(self, parcels: Sequence[OutgoingEvent]) -> tuple[int, list[ItemResult]]:
        """Synchronise every key that the events name."""
        groups: dict[tuple[str, str | None, str], list[OutgoingEvent]] = {}
        for parcel in parcels:
            event = parcel.event
            owner = owner_of_incarnation(event.bucket_incarnation)
            groups.setdefault((event.bucket, owner, event.key), []).append(parcel)
        deadline = clock.monotonic() + TURN_SECONDS

        def is_over() -> bool:
            return stopping.is_stopping() or clock.monotonic() > deadline

        uploads = self._connection.uploads()
        results = uploads.run(
            lambda group: self._send_group(group, is_over),
            list(groups.values()),
            lambda group: max(parcel.event.body_size_bytes for parcel in group),
        )
        failures = [result.failure for result in results if result.failure is not None]
        if len(failures) > 1:
            # Some endpoints answer 500 or 503 when they have too many requests.
            uploads.window.record_failure(min(len(results), settings.RS3GW_S3_REGION_CONNECTIONS))
        if len(failures) == len(results) > 1:
            # If every key fails, the endpoint is at fault.
            raise failures[0]
        return sum(result.sent_bytes for result in results), [
            ItemResult(actor=p.event.actor, seq=p.event.seq, code=result.code, reason=result.reason)
            for group, result in zip(groups.values(), results, strict=True)
            for p in group
        ]

    def compare(
        self, bucket: str, incarnation: str, span: KeyRange, originals: Sequence[Original]
    ) -> ComparisonResponse:
        """Compare originals with their copies; see `copying.remote_index.compare`."""
        return listing_comparison.compare(
            Copy(self._connection, bucket, incarnation), span, originals
        )

    def _send_group(self, group: Sequence[OutgoingEvent], is_over: Callable[[], bool]) -> KeyResult:
        """Bring one key up to date; errors that are not about this key alone are raised."""
        last = group[-1]
        source = _source_bucket(last.event)
        assert last.rule is not None
        if source is None:
            return KeyResult("stale_bucket")
        try:
            with translate_errors(self._connection.address):
                if not last.event.key:
                    self._create_bucket([parcel.event for parcel in group], last.rule, source)
                    return KeyResult("applied")
                return self._sync_key(_key_update_for(group, source, last.rule), is_over)
        except Exception as error:
            result = result_for_error(error)
            if result is None:
                raise
            return result

    def _sync_key(self, update: KeyUpdate, is_over: Callable[[], bool]) -> KeyResult:
        sent_bytes, certainty = sync_key(self._connection, update, is_over)
        if certainty is not SyncCertainty.SURE:
            is_optional = certainty is SyncCertainty.CONTENDED
            schedule_recheck(
                self._connection.region, update.bucket.name, update.key, is_optional=is_optional
            )
        return KeyResult("applied", sent_bytes=sent_bytes)

    def _create_bucket(
        self, events: Sequence[ReplicationEvent], rule: Rule, source: Bucket
    ) -> None:
        """Create a new bucket there too. Its settings and its deletion are not replicated."""
        name = rule.target_bucket
        is_new = any(event.kind == EventKind.CREATE_BUCKET for event in events)
        may_create = is_new and self._connection.creates_buckets
        if may_create and not endpoint_connection.bucket_exists(self._connection, name):
            endpoint_connection.create_bucket(self._connection, name, source)


def sender_to(region: ReplicationRegion, rules: Sequence[Rule]) -> S3Sender:
    """Return the sender for an S3 region; raise `PeerError` if it has no rule or is down."""
    if not rules:
        raise PeerUnreachable(f"No rule copies to {region.name}.")
    bucket = rules[0].target_bucket
    return S3Sender(endpoint_connection.connect(region, bucket), bucket)


def _source_bucket(event: ReplicationEvent) -> Bucket | None:
    """Return the owner's present bucket of that name, else the one that the event is about."""
    owner = owner_of_incarnation(event.bucket_incarnation)
    present = selectors.find_bucket(event.bucket)
    if present is not None and present.owner == owner:
        return present
    own = selectors.find_incarnation(event.bucket_incarnation)
    # If the account was deleted, a new one of its name continues the same bucket.
    return None if own == present else own


def _key_update_for(group: Sequence[OutgoingEvent], source: Bucket, rule: Rule) -> KeyUpdate:
    events = [parcel.event for parcel in group]
    gone = [e.version_id for e in events if e.kind == EventKind.DELETE_OBJECT_VERSION]
    kept = [
        entry_conversion.entry_from_event(e, source) for e in events if BEFORE_DELETE in e.payload
    ]
    exits = [parcel.event for parcel in group if parcel.is_leaving]
    is_withdrawn = any(is_removed(entry_conversion.placement_decision(event)) for event in events)
    return KeyUpdate(
        bucket=source,
        key=events[0].key,
        rule=rule,
        gone_versions=tuple(gone),
        has_new_tags=any(event.kind == EventKind.PUT_OBJECT_TAGGING for event in events),
        deletes=[event for event in events if event.kind in _KEY_DELETES],
        is_withdrawn=is_withdrawn,
        exits=sorted(exits, key=lambda event: event.hlc),
        deleted_version=max(kept, key=lambda entry: entry.hlc, default=None),
    )
