"""Sends a lane's events to an S3 region, by synchronising each key that they name."""

import secrets
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context

from django.conf import settings
from django.db import connections

from cluster.errors import PeerError, PeerUnreachable
from replication.core.events import EventKind, ReplicationEvent
from replication.core.failures import Cause, tell
from replication.core.rules import Rule, precedes
from replication.log.core.circuit_breaker import Outcome
from replication.log.core.envelope import ItemResult
from replication.log.errors import DestinationRefused, EventRefused
from replication.log.flow_control import Halted
from replication.log.senders import Original, Parcel
from replication.models import ReplicationRegion
from replication.regions.core.copies import Answer, Span
from replication.regions.delete_guard import DELETE_KINDS
from replication.regions.s3_endpoints import buckets, index
from replication.regions.s3_endpoints.endpoint import ping
from replication.regions.s3_endpoints.errors import Result, result_of, translated
from replication.regions.s3_endpoints.index import Copy
from replication.regions.s3_endpoints.keys import Certainty, KeyUpdate, sync_key
from replication.regions.s3_endpoints.unconfirmed import note
from rs3gw.common import clock, stopping
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

CANARY_KEY = "rs3gw-canary"
# Less than a lane's lease of one minute; the next turn does the rest.
TURN_SECONDS = 25.0
_TAG_KINDS = frozenset({EventKind.PUT_OBJECT_TAGGING})


class S3Sender:
    def __init__(self, place: buckets.Place, bucket: str) -> None:
        self._place = place
        self._bucket = bucket

    def ping(self) -> None:
        """Check that a rule's destination bucket can be reached."""
        ping(self._place.client, self._place.address, self._bucket)

    def canary(self, data: bytes) -> None:
        """Write these bytes to a bucket that a rule leads to, read them back and remove them."""
        named = {"Bucket": self._bucket, "Key": f"{CANARY_KEY}/{secrets.token_hex(8)}"}
        client = self._place.client
        try:
            with translated(self._place.address):
                version_id = client.put_object(**named, Body=data).get("VersionId")
                found = client.get_object(**named)["Body"].read(len(data) + 1)
                # In a bucket with versions, a plain delete would leave the
                # version and a delete marker.
                version = {"VersionId": version_id} if version_id else {}
                client.delete_object(**named, **version)
        except EventRefused as error:
            raise DestinationRefused(error.message, Outcome.FAILED) from None
        if found != data:
            raise PeerUnreachable("What was read back is not what was written.")

    def send(self, parcels: Sequence[Parcel]) -> tuple[int, list[ItemResult]]:
        """Synchronise every key that the events name."""
        groups: dict[tuple[str, str], list[Parcel]] = {}
        for parcel in parcels:
            groups.setdefault((parcel.event.bucket, parcel.event.key), []).append(parcel)
        deadline = clock.monotonic() + TURN_SECONDS

        def is_over() -> bool:
            return stopping.is_stopping() or clock.monotonic() > deadline

        found = _each(list(groups.values()), lambda group: self._send_group(group, is_over))
        failures = [result.failure for result in found if result.failure is not None]
        if len(failures) == len(found) > 1:
            # If every key fails, the endpoint is at fault.
            raise failures[0]
        return sum(result.sent_bytes for result in found), [
            _item(parcel.event, result)
            for group, result in zip(groups.values(), found, strict=True)
            for parcel in group
        ]

    def compare(
        self, bucket: str, incarnation: str, span: Span, originals: Sequence[Original]
    ) -> Answer:
        """Compare originals with their copies; see `RemoteIndex`."""
        return index.compare(Copy(self._place, bucket, incarnation), span, originals)

    def _send_group(self, group: Sequence[Parcel], is_over: Callable[[], bool]) -> Result:
        """Bring one key up to date; errors that are not about this key alone are raised."""
        last = group[-1]
        source = _bucket_of(last.event)
        assert last.rule is not None
        if source is None:
            return Result("stale_bucket")
        if last.is_leaving and precedes(last.event, last.rule):
            # The edit of the rule has decided what becomes of such copies.
            return Result("superseded")
        try:
            with translated(self._place.address):
                if not last.event.key:
                    self._create_bucket([parcel.event for parcel in group], last.rule, source)
                    return Result("applied")
                return self._sync_key(_update_of(group, source, last.rule), is_over)
        except Exception as error:
            result = result_of(error)
            if result is None:
                raise
            return result

    def _sync_key(self, update: KeyUpdate, is_over: Callable[[], bool]) -> Result:
        synced = sync_key(self._place, update, is_over)
        if synced.certainty is not Certainty.SURE:
            is_optional = synced.certainty is Certainty.CONTENDED
            note(self._place.region, update.bucket.name, update.key, is_optional=is_optional)
        return Result("applied", sent_bytes=synced.sent_bytes)

    def _create_bucket(
        self, events: Sequence[ReplicationEvent], rule: Rule, source: Bucket
    ) -> None:
        """Make a new bucket there too. Its settings and its deletion are up to the region."""
        name = rule.target_bucket
        is_new = any(event.kind == EventKind.CREATE_BUCKET for event in events)
        if is_new and self._place.creates_buckets and not buckets.is_there(self._place, name):
            buckets.create(self._place, name, source)


def sender_to(region: ReplicationRegion, rules: Sequence[Rule]) -> S3Sender:
    """Return the sender for an S3 region.

    Raises:
        PeerError: No endpoint answers, or no rule leads there any more.
    """
    if not rules:
        raise PeerUnreachable(f"No rule leads to {region.name}.")
    bucket = rules[0].target_bucket
    return S3Sender(buckets.connect(region, bucket), bucket)


def _bucket_of(event: ReplicationEvent) -> Bucket | None:
    """Return the present bucket of that name, else the one that the event is about."""
    return selectors.find_bucket(event.bucket) or selectors.find_incarnation(
        event.bucket_incarnation
    )


def _update_of(group: Sequence[Parcel], source: Bucket, rule: Rule) -> KeyUpdate:
    events = [parcel.event for parcel in group]
    gone = [e.version_id for e in events if e.kind == EventKind.DELETE_OBJECT_VERSION]
    return KeyUpdate(
        bucket=source,
        key=events[0].key,
        rule=rule,
        gone_versions=tuple(gone),
        has_new_tags=any(event.kind in _TAG_KINDS for event in events),
        was_deleted=any(event.kind in DELETE_KINDS for event in events),
    )


def _item(event: ReplicationEvent, result: Result) -> ItemResult:
    return ItemResult(actor=event.actor, seq=event.seq, code=result.code, reason=result.reason)


def _each(
    groups: Sequence[Sequence[Parcel]], do: Callable[[Sequence[Parcel]], Result]
) -> list[Result]:
    """Send several keys at once; raise the first error when none is under way any more."""
    threads = min(len(groups), settings.RS3GW_S3_REGION_CONNECTIONS)
    if threads <= 1:
        return [do(group) for group in groups]
    broken: list[PeerError | Halted] = []

    def one(group: Sequence[Parcel]) -> Result:
        if broken:
            return Result("retry", tell(Cause.NO_ANSWER))
        try:
            return do(group)
        except (PeerError, Halted) as error:
            broken.append(error)
            return Result("retry", tell(Cause.NO_ANSWER))
        finally:
            connections.close_all()

    with ThreadPoolExecutor(threads, thread_name_prefix="s3-region") as pool:
        # Each thread sends within this thread's limits.
        running = [pool.submit(copy_context().run, one, group) for group in groups]
        found = [each.result() for each in running]
    if broken:
        raise broken[0]
    return found
