"""Decides from this region's own index, rules and mirrors which bodies it shares with another."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from functools import cache, lru_cache

from django.conf import settings

from replication.core.rules import Rule
from replication.log import bucket_owners, entry_conversion
from replication.log.status import rule_index
from replication.log.status.owed_changes import copying_rule
from replication.regions.agreed import mirror_terms
from replication.regions.kept_deletes import kept_versions
from replication.regions.lost_bodies import unproven_bodies
from replication.regions.transforms.core import event_rewriting
from rs3gw.common import database
from rs3gw.storage import conflicts, rows
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

# Of the versions that have the same bytes, so many of the oldest and of the newest are looked at.
VERSIONS_MAX = 200
_ROW_IDS = (
    "SELECT id FROM storage_objectversion WHERE sha256 = %s AND NOT (sha256 = '') "
    "UNION ALL SELECT version_id FROM storage_partreference WHERE sha256 = %s ORDER BY 1"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Version:
    """A version as the other region is concerned; the limits of `rule` apply to its bodies."""

    bodies: frozenset[Body]
    written_in: str
    is_shared: bool
    rule: Rule | None


class SharedBodies:
    """The bodies shared with one region. It caches, so make a new one for each request."""

    def __init__(self, region: str) -> None:
        self._region = region
        self._mirror = mirror_terms.active_mirror_with(region)
        # What a mirror has deleted is no longer shared.
        kept_deletes = kept_versions.find_store() if self._mirror else None
        self._kept_deletes_id = kept_deletes.pk if kept_deletes else None
        self._rules = rule_index.rules_to_region(region).by_bucket
        self._bucket = cache(_served_bucket)
        self._version = lru_cache(maxsize=16)(self._read_version)

    def may_be_there(self, body: Body, paired: Collection[str]) -> bool:
        """Return whether to ask for a body. The hashes of other objects stay in this region."""
        known = {settings.RS3GW_REGION, *paired}
        # Any paired region may have forwarded what an unknown one wrote.
        return any(one.is_shared or one.written_in not in known for one in self._versions(body))

    def readable_version(self, body: Body) -> Version | None:
        """Return the version that entitles the region to a body; None if there is none."""
        is_unproven = unproven_bodies.is_unproven(self._region, body[0])
        for one in self._versions(body):
            if one.is_shared and (one.written_in == settings.RS3GW_REGION or not is_unproven):
                return one
        return None

    def _versions(self, body: Body) -> Iterator[Version]:
        for order in ("ASC", "DESC"):
            found = database.fetch_all(f"{_ROW_IDS} {order} LIMIT {VERSIONS_MAX}", (body[0],) * 2)
            for (row_id,) in found:
                if (version := self._version(row_id)) and body in version.bodies:
                    yield version
            if len(found) < VERSIONS_MAX:
                break
        for entry in conflicts.entries_with_body(body[0]):
            if (version := self._describe(entry)) and body in version.bodies:
                yield version

    def _read_version(self, row_id: int) -> Version | None:
        entry = next(iter(rows.intact_entries(rows.read_rows([row_id]))), None)
        return None if entry is None else self._describe(entry)

    def _describe(self, entry: Entry) -> Version | None:
        """Return an index entry as a `Version`, or None if it is the kept copy of a deleted one."""
        if entry.bucket_id == self._kept_deletes_id:
            return None
        written_in = entry.as_written().origin_region or settings.RS3GW_REGION
        is_shared, rule = False, None
        if not entry.is_tombstone and (bucket := self._bucket(entry.bucket_id)):
            rule = self._rule_that_copies(entry, bucket)
            is_shared = (
                not event_rewriting.body_steps(rule)
                if rule
                else written_in == self._region or self._is_mirrored(bucket)
            )
        return Version(
            bodies=frozenset(entry.bodies()), written_in=written_in, is_shared=is_shared, rule=rule
        )

    def _rule_that_copies(self, entry: Entry, bucket: Bucket) -> Rule | None:
        own = settings.RS3GW_REGION
        # A mirror's rule outlasts its terms for a moment.
        rules = [
            rule
            for rule in self._rules.get(bucket.name, ())
            if not rule.is_mirror or self._is_mirrored(bucket)
        ]
        if not rules:
            return None
        origin = entry.origin_region or own
        event = entry_conversion.event_from_entry(entry, bucket, origin_region=origin)
        return copying_rule(bucket_owners.rules_for_event(event, rules), event)

    def _is_mirrored(self, bucket: Bucket) -> bool:
        # A rule with transforms or another destination keeps its bucket out of the mirror.
        is_blocked = any(
            rule.transforms or rule.target_bucket != rule.bucket
            for rule in self._rules.get(bucket.name, ())
            if rule.owner in ("", bucket.owner)
        )
        mirror = self._mirror
        return bool(mirror and not is_blocked and mirror_terms.includes_bucket(mirror, bucket))


def shared_among(region: str, bodies: Collection[Body]) -> set[Body]:
    """Return those of the given bodies that a region is entitled to read."""
    shared = SharedBodies(region)
    return {body for body in bodies if shared.readable_version(body)}


def _served_bucket(bucket_id: int) -> Bucket | None:
    bucket: Bucket | None = Bucket.objects.filter(pk=bucket_id, state__in=SERVED_STATES).first()
    return bucket
