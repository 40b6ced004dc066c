"""Says where a stored version is owed, and whether it has arrived: `x-amz-replication-status`.

Every read of an object asks, so the evidence is up to a second old. A rule's edit counts at once.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from django.conf import settings

from replication.core.events import EventKind, ReplicationEvent
from replication.core.owed import owes_every_object
from replication.core.rules import Rule
from replication.log import bucket_owners, entry_conversion
from replication.log.status import owed_changes, rule_index
from replication.log.status.owed_changes import copying_rule
from replication.log.status.rule_backlog import sending_rule
from replication.models import RefusedBucket
from replication.regions.agreed import receipts, region_identity
from replication.regions.copying import local_versions, receipt_tally
from replication.regions.core.arrival import (
    Arrival,
    ArrivalStatus,
    Evidence,
    arrival_of,
    overall_status,
)
from replication.regions.core.receipt_values import Statement
from replication.regions.sending import lane_progress
from rs3gw.common import cache, clock
from rs3gw.common.cache import Expiring
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import key_heads, rows, version_attributes
from rs3gw.storage.core.attribute_merging import Attribute
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import Bucket
from rs3gw.storage.version_attributes import VersionDot

FRESH_SECONDS = 1.0
_refusals = prepared(RefusedBucket.objects.values_list("region", "bucket", "since"))


@dataclass(frozen=True, slots=True)
class ReplicationStatus:
    """The replication status of a version: overall, and for each region."""

    status: ArrivalStatus
    regions: Mapping[str, ArrivalStatus] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Route:
    """The enabled rules from a bucket to one destination, by priority.

    Attributes:
        gets_all_versions: False for an S3 endpoint, which is owed the newest state of each key.
        gets_every_object: Whether the first rule owes it all that this region writes.
    """

    region: str
    ranked: Sequence[Rule]
    gets_all_versions: bool
    gets_every_object: bool
    _evidence: dict[str, Evidence] = field(default_factory=dict)

    def evidence(self, rule: Rule, bucket: Bucket) -> Evidence:
        if rule.name not in self._evidence:
            self._evidence[rule.name] = _read_evidence(rule, bucket)
        return self._evidence[rule.name]


def routes_of(bucket_name: str) -> Sequence[Route]:
    known, key = _routes.get(), (cache.version(), bucket_name)
    if key not in known:
        known[key] = list(_read_routes(bucket_name))
    return known[key]


def is_replica(entry: Entry) -> bool:
    """Return whether another region wrote a version."""
    return entry.actor in _remote_writers.get() or entry.is_stand_in


def replication_statuses(bucket: Bucket, page: Sequence[Entry]) -> list[ReplicationStatus | None]:
    """Return the status of each version on a page."""
    dots = [(one.actor, one.seq) for one in page] if routes_of(bucket.name) else []
    changed = version_attributes.dots_with_attributes(dots)
    return [
        replication_status(bucket, one, is_unchanged=(one.actor, one.seq) not in changed)
        for one in page
    ]


def replication_status(
    bucket: Bucket, entry: Entry, *, is_unchanged: bool = False
) -> ReplicationStatus | None:
    """Return the replication status of a version; None if no destination is owed it."""
    if is_replica(entry):
        return ReplicationStatus(ArrivalStatus.REPLICA)
    found = arrivals(bucket, entry, is_unchanged=is_unchanged)
    regions = {region: one.status for region, (_, one) in found.items()}
    status = overall_status(regions.values())
    return None if status is None else ReplicationStatus(status, regions)


def arrivals(
    bucket: Bucket,
    entry: Entry,
    routes: Sequence[Route] | None = None,
    *,
    is_unchanged: bool = False,
) -> dict[str, tuple[Rule, Arrival]]:
    """Return, for each destination that is owed a version, the rule and whether it has arrived.

    Args:
        routes: Ask only these of the bucket's routes.
        is_unchanged: Whether the caller knows that its tags and locks were never changed.
    """
    routes = routes_of(bucket.name) if routes is None else routes
    if not routes:
        return {}
    attributes = [] if is_unchanged else version_attributes.read(VersionDot(entry.actor, entry.seq))
    is_object = not (entry.is_delete() or entry.is_stand_in)
    is_plain = is_object and not attributes and entry.origin_region == settings.RS3GW_REGION
    found = {}
    for route in routes:
        rule: Rule | None = route.ranked[0]
        stamps = [Stamp(entry.actor, entry.seq, entry.hlc)]
        # Most reads ask this, and making the event of a version would be a tenth of their time.
        if not (is_plain and route.gets_every_object):
            rule, stamps = _owed_changes(route, bucket, entry, attributes)
        if rule is not None:
            evidence = route.evidence(rule, bucket)
            found[route.region] = rule, arrival_of(rule, entry, stamps, evidence)
    return found


def _owed_changes(
    route: Route, bucket: Bucket, entry: Entry, attributes: Sequence[Attribute]
) -> tuple[Rule | None, list[Stamp]]:
    """Return the rule that owes a version on a route, and the changes that must have arrived."""
    written = entry_conversion.stored_event(entry.as_written(), bucket)
    changes = [_attribute_event(bucket, entry, one) for one in attributes]
    rule = _rule_of_version(route, written, changes) or _returned_by(route, bucket, entry)
    if rule is None or not _is_wanted_state(route, bucket, entry):
        return None, []
    owed = [written] if not changes or copying_rule([rule], written) else []
    owed += [one for one in changes if copying_rule(route.ranked, one)]
    owed += _uncovering_deletes(route, bucket, entry)
    return rule, [Stamp(one.actor, one.seq, one.hlc) for one in owed]


def _attribute_event(bucket: Bucket, entry: Entry, attribute: Attribute) -> ReplicationEvent:
    is_foreign = attribute.stamp.actor in _remote_writers.get()
    regions = local_versions.remote_writers() if is_foreign else {}
    return entry_conversion.attribute_event(
        entry,
        bucket,
        attribute,
        origin_node="",
        origin_region=regions.get(attribute.stamp.actor, settings.RS3GW_REGION),
        is_replica=is_replica(entry),
    )


def _rule_of_version(
    route: Route, written: ReplicationEvent, changes: Sequence[ReplicationEvent]
) -> Rule | None:
    """Return the rule that owes a version. New tags can bring in one that a rule has skipped."""
    if rule := copying_rule(route.ranked, written):
        return rule
    tagged = (one for one in changes if one.kind == EventKind.PUT_OBJECT_TAGGING)
    rule = next((copying_rule(route.ranked, one) for one in tagged), None)
    is_brought_in = rule and rule.filter.depends_on_tags() and written.written_in != rule.region
    return rule if is_brought_in else None


def _returned_by(route: Route, bucket: Bucket, entry: Entry) -> Rule | None:
    """Return the mirror that gave a version back after it was lost here, however old it is."""
    rule, stamp = route.ranked[0], Stamp(entry.actor, entry.seq, entry.hlc)
    return rule if rule.is_mirror and route.evidence(rule, bucket).came_back(stamp) else None


def _is_wanted_state(route: Route, bucket: Bucket, entry: Entry) -> bool:
    if route.gets_all_versions or entry.is_latest:
        return True
    state = owed_changes.newest_state(bucket, entry.key, route.ranked)
    return state is not None and (state.actor, state.seq) == (entry.actor, entry.seq)


def _uncovering_deletes(route: Route, bucket: Bucket, entry: Entry) -> list[ReplicationEvent]:
    """Return the later deletes of versions, after which an S3 endpoint needs this one again."""
    if route.gets_all_versions or not bucket.versioning:
        return []
    values = key_heads.newest_values(bucket.pk, entry.key, owed_changes.DELETES_MAX)
    row_ids = [one.row_id for one in values if one.hlc > entry.hlc]
    later = rows.intact_entries(rows.read_rows(row_ids)) if row_ids else ()
    deletes = (entry_conversion.stored_event(one, bucket) for one in later if one.is_tombstone)
    return [one for one in deletes if sending_rule(one, route.ranked)]


def _read_routes(bucket_name: str) -> Iterator[Route]:
    for region, index in rule_index.enabled_rules().items():
        if rules := index.by_bucket.get(bucket_name):
            owner = bucket_owners.current_owner(bucket_name)
            if ranked := [rule for rule in rules if owner is None or rule.owner in ("", owner)]:
                is_region = region in receipts.stating_regions()
                yield Route(region, ranked, is_region, is_region and owes_every_object(ranked[0]))


def _read_evidence(rule: Rule, bucket: Bucket) -> Evidence:
    receipt, receiver = receipts.read(rule.name), receipts.receiver_id(rule.region)
    is_valid = receipt.basis == receipts.basis_of(rule, bucket.incarnation, receiver)
    own = region_identity.load_own() if rule.is_mirror else None
    return Evidence(
        progress_of=partial(lane_progress.of_writer, rule),
        receipt=receipt if is_valid else None,
        void_ms=max(receipt.at_ms, receipts.receiver_since_ms(rule.region)),
        statement=receipts.current_statement(rule.region) or Statement(),
        refused_ms=_refused_since_ms.get().get((rule.region, rule.bucket)),
        other_regions=_remote_writers.get(),
        came_back=lambda stamp: own is not None and own.has_lost(stamp),
    )


def _read_refusals() -> dict[tuple[str, str], int]:
    return {(region, bucket): clock.to_ms(since) for region, bucket, since in _refusals()}


_routes: Expiring[dict[tuple[bytes, str], Sequence[Route]]] = Expiring(dict, FRESH_SECONDS)
_refused_since_ms = Expiring(_read_refusals, FRESH_SECONDS)
_remote_writers = Expiring(receipt_tally.writers_of_other_regions, FRESH_SECONDS)
