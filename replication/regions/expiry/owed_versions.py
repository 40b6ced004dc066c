"""Decides whether a version may be removed here, although a destination may still be owed it.

If the destination gets the delete too, it needs the version no longer. Otherwise an expiry waits
until the version has arrived, and any other delete keeps the version in `regions.unsent`.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from django.conf import settings

from replication.core.rules import Rule
from replication.log import entry_conversion
from replication.log.status.owed_changes import copying_rule
from replication.regions.copying.local_versions import NEWEST
from replication.regions.core.arrival import Arrival, State
from replication.regions.sync_status import version_status
from replication.regions.sync_status.version_status import Route
from replication.regions.unsent import deleted_versions
from rs3gw.bodies import body_reads
from rs3gw.common import clock, hlc
from rs3gw.storage import key_heads, rows, selectors
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.copy_wanted import HERE
from rs3gw.storage.core.kept_marks import KeptMark
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import BodyLost, EntryDamaged
from rs3gw.storage.models import Bucket


def rules_delaying_expiry(bucket: Bucket, version: Entry, *, by_marker: bool) -> list[Rule]:
    """Return the rules that have yet to deliver a version or marker, and do not copy its expiry.

    Where nobody can tell, the expiry does not wait, and `keep_unsent` keeps the version.
    """
    if not version_status.routes_of(bucket.name):
        return []
    expiry = replace(
        version,
        is_delete_marker=by_marker,
        is_tombstone=not by_marker,
        headers=replace(version.headers, cause=write_causes.EXPIRY),
        origin_region=settings.RS3GW_REGION,
        placing=HERE,
        hlc=0,
    )
    missing = _not_arrived(bucket, version, _routes_that_keep(bucket, expiry))
    return [rule for rule, arrival in missing if arrival.state is not State.UNKNOWN]


def keep_unsent(bucket: Bucket, delete: Entry) -> None:
    """Keep what a delete removes for the destinations that are owed it; in its transaction."""
    routes = _routes_that_keep(bucket, delete)
    if not routes:
        return
    deleted_hlc = delete.hlc or hlc.pack(clock.now_ms())
    # A delete must be able to remove a damaged row.
    with suppress(EntryDamaged):
        values = key_heads.read_version(bucket.pk, delete.key, delete.version_id)
        for version in rows.read_entries([one.row_id for one in values if not one.is_delete()]):
            was_older = not version.is_latest
            mark = KeptMark(hlc=deleted_hlc, region=delete.origin_region, was_older=was_older)
            for rule, _ in _not_arrived(bucket, version, routes):
                deleted_versions.keep(rule.region, bucket, version, mark)


def fetch_unsent(bucket: Bucket, versions: Sequence[tuple[str, str | None]]) -> None:
    """Fetch undelivered versions from their storage class, which drops them when they are deleted.

    Raises:
        StorageError: The storage class does not answer, so the delete has to be repeated.
    """
    routes = version_status.routes_of(bucket.name)
    routes = [one for one in routes if not all(map(_copies_all_deletes, one.ranked))]
    for key, version_id in versions if routes else ():
        with suppress(EntryDamaged, BodyLost):
            version = selectors.find_entry(bucket, key, version_id)
            if version and version.headers.tier and _not_arrived(bucket, version, routes):
                body_reads.fetch_tiered_bodies(version)


def _copies_all_deletes(rule: Rule) -> bool:
    return rule.delete_markers and rule.version_deletes and rule.expiries


def _routes_that_keep(bucket: Bucket, delete: Entry) -> list[Route]:
    """Return the routes whose destination does not get a delete, which may not be stamped yet."""
    routes = version_status.routes_of(bucket.name)
    routes = [route for route in routes if route.region != delete.origin_region]
    if not routes:
        return []
    event = entry_conversion.stored_event(replace(delete, hlc=delete.hlc or NEWEST), bucket)
    return [route for route in routes if copying_rule(route.ranked, event) is None]


def _not_arrived(
    bucket: Bucket, version: Entry, routes: Sequence[Route]
) -> list[tuple[Rule, Arrival]]:
    found = version_status.arrivals(bucket, version, routes).values()
    return [(rule, arrival) for rule, arrival in found if arrival.state is not State.ARRIVED]
