"""Decides which changes go back to the region in whose name they were made.

A region asks for them with its identity, when a person there confirms its restore or joins a
mirror, or when it finds that it has gone back in time. The main region may send them at any time,
and any other region only during the refill.
"""

from collections.abc import Sequence

from django.conf import settings

from replication.core.events import ORIGINAL, ReplicationEvent
from replication.core.rules import Rule
from replication.log import entry_conversion
from replication.log.bucket_state import SHARD_MASK
from replication.log.status import rule_index
from replication.models import AppliedActor
from replication.regions.agreed import (
    mirror_notices,
    mirror_terms,
    receipts,
    region_identity,
    rollback_records,
)
from replication.regions.agreed.mirror_notices import Kind
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.core.mirror_rule_checks import describe_copy_changes
from rs3gw.storage.core.siblings import Stamp


def is_refilling_here(mirror: Mirror) -> bool:
    return _is_refill_open(mirror, Kind.BEHIND_HERE)


def is_refilling_there(mirror: Mirror) -> bool:
    return _is_refill_open(mirror, Kind.BEHIND_THERE)


def _is_refill_open(mirror: Mirror, kind: Kind) -> bool:
    notice = mirror_notices.read(mirror, kind)
    return notice is not None and notice.is_restored and notice.is_open


def pass_on_to_mirrors(source: str) -> None:
    """Schedule comparisons that send the changes recovered from `source` on to the mirrors.

    A mirror's lane never sends such a change, and another standby may not have got it before the
    loss. A mirror that is still refilling this region is compared when its own refill ends.
    """
    mirrors = mirror_terms.active_mirrors()
    if any(mirror.region != source for mirror in mirrors):
        for mirror in mirrors:
            if not is_refilling_here(mirror):
                receipts.reset(mirror.region)


def is_wanted_by(mirror: Mirror, event: ReplicationEvent) -> bool:
    """Return whether a mirror's other region gets a change although no rule selects it."""
    theirs = region_identity.load(mirror.region)
    if event.hlc >= theirs.lost_before_hlc:
        return False
    change = _stamp(event)
    if event.written_in == mirror.region:
        may_send = mirror_terms.roles(mirror).is_main or is_refilling_there(mirror)
        return may_send and theirs.has_lost(change)
    # This region has got the others from there.
    is_own = event.written_in == settings.RS3GW_REGION
    was_received = not is_own or region_identity.load_own().has_lost(change)
    return was_received and is_refilling_there(mirror)


def may_return(mirror: Mirror, event: ReplicationEvent) -> bool:
    """Return whether a mirror's other region may send a change in this region's name."""
    # A copy does not count as applied, so its absence is never taken for a delete.
    return entry_conversion.is_copy(event) and _is_returning(mirror, _stamp(event))


def is_part_of_refill(mirror: Mirror, event: ReplicationEvent) -> bool:
    """Return whether an arriving change is from before a refill that is under way here."""
    is_earlier = event.hlc < region_identity.load_own().lost_before_hlc
    return is_earlier and entry_conversion.is_copy(event) and is_refilling_here(mirror)


def is_trusted(mirror: Mirror | None, admitted: ReplicationEvent) -> bool:
    """Return whether a restored main region gets its own change back, so that no limit applies.

    A person must have confirmed the restore. Otherwise a standby could claim that this region has
    gone back in time, and then delete everything here.
    """
    if mirror is None or admitted.origin_region != settings.RS3GW_REGION:
        return False
    notice = mirror_notices.read(mirror, Kind.BEHIND_HERE)
    return mirror_terms.roles(mirror).is_main and not (notice and notice.has_gone_back)


def buckets_copied_unchanged(region: str) -> set[str]:
    """Return the buckets of which a region has copies that can take the originals' place."""
    by_bucket = rule_index.rules_to_region(region).by_bucket
    return {name for name, rules in by_bucket.items() if _copy_unchanged(rules)}


def _copy_unchanged(rules: Sequence[Rule]) -> bool:
    return bool(rules) and not any(map(describe_copy_changes, rules))


def was_lost_by(region: str, event: ReplicationEvent) -> bool:
    """Return whether a region has lost its own change of an object, and has asked for it."""
    is_theirs = bool(event.key) and event.written_in == region
    return is_theirs and region_identity.load(region).has_lost(_stamp(event))


def may_return_without_mirror(region: str, event: ReplicationEvent) -> bool:
    """Return whether the destination of a rule may send a change in this region's name."""
    rules = rule_index.rules_to_region(region).by_bucket.get(event.bucket, ())
    return (
        rollback_records.is_open(region)
        and entry_conversion.is_copy(event)
        and was_lost_by(settings.RS3GW_REGION, event)
        and _stamp(event).actor & ~SHARD_MASK not in region_identity.running_writers()
        and _copy_unchanged(rules)
    )


def is_returning(change: Stamp) -> bool:
    """Return whether a change in this region's name is one that another region may send."""
    return any(_is_returning(mirror, change) for mirror in mirror_terms.active_mirrors())


def was_made_here(change: Stamp) -> bool:
    """Return whether this region has a change from its own nodes, and not from another region."""
    is_remote = AppliedActor.objects.filter(actor=change.actor, is_remote=True).exists()
    return not is_remote and not is_returning(change)


def _is_returning(mirror: Mirror, change: Stamp) -> bool:
    return (
        region_identity.load_own().has_lost(change)
        and (not mirror_terms.roles(mirror).is_main or is_refilling_here(mirror))
        and change.actor & ~SHARD_MASK not in region_identity.running_writers()
    )


def _stamp(event: ReplicationEvent) -> Stamp:
    """Return the stamp under which other regions know a change, also that of a stand-in."""
    original = event.payload.get(ORIGINAL) or {"actor": event.actor, "seq": event.seq}
    return Stamp(original["actor"], original["seq"], event.hlc)
