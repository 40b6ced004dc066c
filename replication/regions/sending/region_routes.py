"""Builds the route to each remote region: its sender, and the events that rules select."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from django.conf import settings

from replication.core.events import ReplicationEvent
from replication.core.owed import Form
from replication.core.region import rendezvous_order
from replication.core.rules import Rule
from replication.log import bucket_owners
from replication.log.core.batch_encoding import EVENTS_MAX
from replication.log.entry_conversion import is_copy
from replication.log.event_log import LogEntry
from replication.log.senders import OutgoingEvent, Route, Select, Sender
from replication.log.sending import event_transport
from replication.log.status import rule_index
from replication.log.status.owed_changes import owed_for
from replication.models import RegionKind, ReplicationRegion
from replication.regions.agreed import known_instances, pairing_keys, rollback_inquiry, tls_links
from replication.regions.core.shares import Share
from replication.regions.delete_guard.delete_counts import GuardedSender
from replication.regions.kept_back.delete_notices import notice_of
from replication.regions.s3_endpoints.parallel_transfers import window_of
from replication.regions.sending import address_file, working_addresses
from replication.regions.sending.region_sender import RegionSender
from replication.regions.standby import outgoing_settings
from rs3gw.common import database, identity, process_state

# Each object is a request of its own there, and a lane's lease lasts a minute.
S3_EVENTS_PER_CONNECTION = 100
S3_SMALL_BYTES_MAX = 16 * 2**20

# Everything that a route is built from; the region's row has the version of the rules.
_SETTINGS = (
    "SELECT r.*, p.* FROM replication_replicationregion r "
    "LEFT JOIN replication_regionpairing p ON p.region = r.name WHERE r.name = %s AND r.is_enabled"
)
_routes: dict[str, tuple[object, Route | None]] = process_state.resettable({})


def region_route(name: str, former: Sequence[Rule] = ()) -> Route | None:
    """Return the route to a region, or None if nothing may be sent there now.

    It is the same object until a setting or address changes, so a lane can keep its connection.

    Args:
        former: Earlier rules to that region whose copies are still being removed.
    """
    if former:
        return _build_route(name, former)
    # The settings are read first, so the next call notices a change made in between.
    inputs = (
        database.fetch_all(_SETTINGS, (name,)),
        address_file.read_all().get(name),
        known_instances.terms_for(name),
    )
    cached = _routes.get(name)
    if cached is None or cached[0] != inputs:
        cached = _routes[name] = (inputs, _build_route(name, ()))
    return cached[1]


def _build_route(name: str, former: Sequence[Rule]) -> Route | None:
    region = ReplicationRegion.objects.filter(name=name, is_enabled=True).first()
    if region is None:
        return None
    # With the rules of deleted buckets, whose last changes may still wait.
    rules = rule_index.rules_to_region(name).ranked
    if region.kind == RegionKind.S3:
        # An S3 endpoint does not count deletes, so the sender does.
        return Route(
            lambda: GuardedSender(_s3_sender(region, [*rules, *former]), name),
            _region_selector(rules),
            events_max=min(
                EVENTS_MAX, S3_EVENTS_PER_CONNECTION * settings.RS3GW_S3_REGION_CONNECTIONS
            ),
            count_for_batch=window_of(name, is_upload=True).count_for_batch,
            small_bytes_max=S3_SMALL_BYTES_MAX,
        )

    def connect() -> Sender:
        sender = connect_to(region_destination(region))
        return GuardedSender(sender, name) if settings.RS3GW_DELETE_GUARD_SENDING else sender

    select = _region_selector(rules, name, pairing_keys.agreed_shares(name))
    # Where tags decide, a change of tags is sent as two events: the object, and the change.
    may_double = any(rule.filter.depends_on_tags() for rule in rules)
    events_max = EVENTS_MAX // 2 if may_double else EVENTS_MAX
    return Route(connect, select, events_max=events_max, follows_rules=True)


def _s3_sender(region: ReplicationRegion, rules: Sequence[Rule]) -> Sender:
    # The client library takes seconds and 30 MiB: only nodes with such a region load it.
    from replication.regions.s3_endpoints import sender

    # The first rule's destination tests the link, and that of a deleted bucket may be gone too.
    lost_last = sorted(
        rules, key=lambda r: bucket_owners.ownership_status(r.bucket, r.owner).is_lost
    )
    return sender.sender_to(region, lost_last)


def region_destination(region: ReplicationRegion) -> event_transport.Destination:
    """Return the addresses and the key for a region of rs3gw nodes."""
    known = address_file.addresses_of(region)
    ordered = rendezvous_order(known.usable(), identity.load().node_id)
    return event_transport.Destination(
        name=region.name,
        addresses=tuple(sorted(ordered, key=lambda address: address in known.silent)),
        scope=f"pair:{settings.RS3GW_REGION}",
        secret=pairing_keys.signing_secret(region.name),
        needs_tls=tls_links.is_required_to(region.name),
        instances=known_instances.terms_for(region.name),
    )


def connect_to(destination: event_transport.Destination) -> Sender:
    """Return a sender to a reachable node of a region.

    The region's nodes are pinged to find one, unless the first has just accepted a batch.
    """
    # New changes would hide from the other region that this node has lost earlier ones.
    rollback_inquiry.ask_if_due(destination.name, event_transport.peer_clients(destination))
    first = destination.addresses[:1]
    if first and working_addresses.has_just_worked(first[0]):
        destination = replace(destination, addresses=first)
    return RegionSender(event_transport.reachable_client(destination), destination)


def _was_given_back(event: ReplicationEvent) -> bool:
    """Return whether an event is a copy of a version that this region wrote and has got back.

    A mirror must not send the version again, because the other region may have deleted it since.
    """
    return is_copy(event) and bool(event.key) and event.origin_region == settings.RS3GW_REGION


def _region_selector(
    ranked: Sequence[Rule], region: str = "", shared: Collection[Share] = ()
) -> Select:
    """Return a function that selects events by rules in priority order, and by shared settings."""
    by_bucket: dict[str, list[Rule]] = {}
    for rule in ranked:
        by_bucket.setdefault(rule.bucket, []).append(rule)

    def select(entry: LogEntry) -> OutgoingEvent | None:
        rules = by_bucket.get(entry.event.bucket)
        if not rules:
            return (
                OutgoingEvent(entry)
                if pairing_keys.is_shared_event(entry.event, region, shared)
                else None
            )
        rules = bucket_owners.rules_for_event(entry.event, rules)
        if _was_given_back(entry.event):
            rules = [rule for rule in rules if not rule.is_mirror]
        if not entry.event.key:
            entry = replace(entry, event=outgoing_settings.marked(entry.event, rules))
        owed = owed_for(rules, entry.event)
        if owed is None or owed.rule.is_paused:
            return None
        if owed.form in (Form.CHANGE, Form.REMOVAL):
            return OutgoingEvent(entry, owed.rule, is_leaving=owed.form is Form.REMOVAL)
        # An S3 endpoint gets no marks. There, any change only brings its key up to date.
        notice = replace(entry, event=notice_of(entry.event))
        return OutgoingEvent(notice, owed.rule) if region or owed.form is Form.UNCOVERED else None

    return select
