"""Copies small buckets just before they get a mirror's rule, many in each request.

A rule needs no copy job if the other region then has the same digest of its bucket, or if it
selects nothing, as in a copy after a fail-over. Every other rule gets its job as usual.
"""

import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from django.conf import settings

from cluster.errors import PeerError
from replication.core.rules import Rule
from replication.log.core.batch_results import DELIVERED_CODES
from replication.log.core.circuit_breaker import Permission
from replication.log.senders import OutgoingEvent, Sender
from replication.log.sending import link_breakers
from replication.regions.copying import job_sender, local_versions, mirror_digests
from replication.regions.copying.local_versions import Selection
from replication.regions.sending import region_routes
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, database, stopping
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
VERSIONS_MAX = 50
BUCKET_BYTES_MAX = 2**20
# The other region applies a request in one transaction, and creating a bucket is slow.
SETUP_EVENTS_MAX = 25
SEND_SECONDS_MAX = 20.0
NEWEST_HLC = 2**62
_HAS_MORE_VERSIONS = "SELECT 1 FROM storage_objectversion WHERE bucket_id = %s LIMIT 1 OFFSET %s"


@dataclass(frozen=True, slots=True)
class _Contents:
    """The events that create a bucket with its settings, and those of its objects."""

    setup: Sequence[OutgoingEvent]
    objects: Sequence[OutgoingEvent]


def copy_before_rules(region: str, planned: Sequence[tuple[Bucket, Rule]]) -> dict[str, str]:
    """Copy the small ones of some buckets; return the digests of the complete ones, by name."""
    small = [
        (bucket, rule)
        for bucket, rule in planned
        if database.fetch_one(_HAS_MORE_VERSIONS, (bucket.pk, VERSIONS_MAX)) is None
    ]
    # The digests come first, so that `changed_since` notices each write that is not read below.
    digests = mirror_digests.bucket_digests([bucket for bucket, _ in small])
    remote, now_ms = local_versions.remote_writers(), clock.now_ms()
    complete: set[str] = set()
    unsent: dict[str, _Contents] = {}
    for bucket, rule in small:
        ranked = [replace(rule, places_since_ms=now_ms)]
        contents = _read_contents(Selection(bucket=bucket, ranked=ranked, remote=remote))
        if contents is None or bucket.name not in digests:
            continue
        if bucket.region == region and not (contents.setup or contents.objects):
            complete.add(bucket.name)
        else:
            unsent[bucket.name] = contents
    if unsent:
        complete |= _send_if_link_works(region, unsent, digests)
    return {name: digests[name] for name in complete}


def changed_since(buckets: Sequence[Bucket], digests: Mapping[str, str]) -> set[str]:
    """Return the names of the buckets that no longer have these digests."""
    current = mirror_digests.bucket_digests(buckets)
    return {one.name for one in buckets if current.get(one.name) != digests[one.name]}


def _read_contents(selection: Selection) -> _Contents | None:
    """Return None for a bucket that needs a job: it has large objects, or deletes to compare."""
    page = local_versions.read_page(selection.bucket.pk, "", VERSIONS_MAX + 1)
    originals = local_versions.selected_source_events(selection, page, NEWEST_HLC)
    sizes = [one.parcel.event.body_size_bytes for one in originals]
    if (
        page.until
        or any(one.item.kind == "tombstone" for one in originals)
        or sum(sizes) > BUCKET_BYTES_MAX
        or max(sizes, default=0) > settings.RS3GW_INLINE_BODY_MAX_BYTES
    ):
        return None
    setup = local_versions.bucket_setup_events(selection)
    return _Contents(setup, [one.parcel for one in originals])


def _send_if_link_works(
    region: str, unsent: Mapping[str, _Contents], digests: Mapping[str, str]
) -> set[str]:
    """Send buckets, and return the names of those that are equal in both regions afterwards."""
    route, link = region_routes.region_route(region), link_breakers.region_key(region)
    if route is None or link_breakers.send_permission(link) is not Permission.SEND:
        return set()
    try:
        accepted = _send(region, route.connect(), unsent)
        return mirror_digests.fetch_equal_buckets(region, {one: digests[one] for one in accepted})
    except PeerError as error:
        link_breakers.record_outcome(link, link_breakers.classify_error(error), error.message)
        logger.info("jobs will copy %s buckets to %s: %s", len(unsent), region, error.message)
    except TransferInterrupted:
        logger.info("jobs will copy %s buckets to %s within its limits", len(unsent), region)
    return set()


def _send(region: str, sender: Sender, unsent: Mapping[str, _Contents]) -> set[str]:
    """Send the buckets, then the objects of those that the region accepts; return their names."""
    deadline, accepted = clock.monotonic() + SEND_SECONDS_MAX, set(unsent)

    def is_over() -> bool:
        return clock.monotonic() > deadline or stopping.is_stopping()

    def send(parcels: Sequence[OutgoingEvent]) -> None:
        for batch in job_sender.batches(parcels):
            if is_over():
                raise TransferInterrupted
            _, results = job_sender.send_throttled(region, sender, batch, is_over)
            taken = {(one.actor, one.seq) for one in results if one.code in DELIVERED_CODES}
            events = (parcel.event for parcel in batch)
            accepted.difference_update(e.bucket for e in events if (e.actor, e.seq) not in taken)

    setup = [parcel for contents in unsent.values() for parcel in contents.setup]
    for start in range(0, len(setup), SETUP_EVENTS_MAX):
        send(setup[start : start + SETUP_EVENTS_MAX])
    send([parcel for name in sorted(accepted) for parcel in unsent[name].objects])
    return accepted
