"""Checks the changes of a whole bucket that the other region of a mirror sends.

Settings are applied, except those that protect the bucket less. Those, and the bucket's deletion,
are held for an admin of this region.
"""

from dataclasses import replace

from django.conf import settings

from replication.core.events import MIRRORED, NOTIFIED, REPLACES, EventKind, ReplicationEvent
from replication.core.failure_causes import Cause
from replication.core.local_only_changes import is_sent_by_mirror
from replication.core.setting_table import SETTINGS, Standby
from replication.log import bucket_state, entry_conversion
from replication.log.notification_hooks import NOTIFY
from replication.log.writes import bucket_writes
from replication.regions.agreed import lost_changes, mirror_terms
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.delete_guard import delete_counts
from replication.regions.gate import s3_rules
from replication.regions.gate.core import weakening
from replication.regions.gate.core.refusal import Refusal
from replication.regions.gate.destination_buckets import Admitted
from replication.regions.standby import held_changes
from replication.regions.transforms.copy_policies import changed_setting_name
from rs3gw.common import hlc
from rs3gw.storage.core.version_at_time import History
from rs3gw.storage.models import Bucket


def is_marked_as_mirrored(event: ReplicationEvent) -> bool:
    """Return whether the sender says that a mirror covers this change."""
    return MIRRORED in event.payload and is_sent_by_mirror(event.kind, event.payload)


def with_notified_mark(event: ReplicationEvent) -> ReplicationEvent:
    """Record in an event that the other region has sent its notifications."""
    if NOTIFY not in event.payload:
        return event
    return replace(event, payload={**event.payload, NOTIFIED: True})


def targets_mirror_bucket(mirror: Mirror, admitted: Admitted) -> bool:
    """Return whether admitted changes go into a bucket of the mirror, or make one."""
    if admitted.is_of_other_account:
        return False
    if admitted.bucket is None:
        source = admitted.source
        is_returned = source.home_region == settings.RS3GW_REGION and source.is_mirrored
        is_expected = is_returned or mirror.may_have_buckets_of(source.home_region)
        return mirror.covers(source.name) and is_expected
    return mirror_terms.includes_bucket(mirror, admitted.bucket)


def check_sender(mirror: Mirror | None, event: ReplicationEvent) -> Refusal | None:
    """Refuse a marked change unless its sender may make it. Either region may learn that late."""
    if mirror and (
        mirror_terms.roles(mirror).takes_writes(mirror.region)
        or lost_changes.is_part_of_refill(mirror, event)
        or mirror_terms.roles(mirror).is_handing_over
    ):
        return None
    return Refusal("retry", Cause.NOT_MAIN)


def retarget_to_local_bucket(event: ReplicationEvent, admitted: Admitted) -> ReplicationEvent:
    """Return a setting for the bucket here, which may have been created again meanwhile."""
    bucket, incarnation = admitted.bucket, admitted.incarnation
    generations = [] if bucket is None else bucket_state.undeleted_generations(bucket)
    if bucket and all(str(one.incarnation) != incarnation for one in generations):
        is_new = bucket_state.find_known_bucket(incarnation) is None
        is_stale = event.hlc < max(one.create_hlc for one in generations)
        if not is_new and not is_stale:
            incarnation = str(bucket.incarnation)
    return replace(event, bucket_incarnation=incarnation)


def order_after_local_setting(
    event: ReplicationEvent, bucket: Bucket | None, mirror: Mirror
) -> ReplicationEvent:
    """Return a setting of the origin with a time that wins over one set here before the mirror."""
    if bucket is None or mirror_terms.roles(mirror).has_originals:
        return event
    since_hlc = hlc.pack(mirror_terms.counts_since_ms(mirror, bucket))
    if event.hlc >= since_hlc:
        return event
    stored = held_changes.setting_write(bucket, changed_setting_name(event))
    if stored is None or not event.hlc <= stored.hlc < since_hlc:
        return event
    is_own = lost_changes.was_made_here(stored.stamp)
    return replace(event, hlc=stored.hlc + 1) if is_own else event


def protecting_mirror(event: ReplicationEvent, admitted: Admitted, region: str) -> Mirror | None:
    """Return the mirror because of which a change may not weaken a setting, if there is one.

    Its earlier terms count too: the other region can end it, and go on with an ordinary rule.
    A standby also holds such changes if a third region passes them on.
    """
    setting = SETTINGS.get(changed_setting_name(event))
    if setting is None or setting.standby is not Standby.SAME_UNLESS_WEAKER:
        return None
    accepted = (one for one in mirror_terms.active_mirrors() if not mirror_terms.roles(one).relays)
    mirrors = (*mirror_terms.mirror_history_with(region), *accepted)
    return next((one for one in mirrors if targets_mirror_bucket(one, admitted)), None)


def describe_weakening(event: ReplicationEvent, bucket: Bucket, mirror: Mirror) -> str:
    """Describe how a change of a setting would protect a bucket less; "" if it would not."""
    name = changed_setting_name(event)
    stored_hlc = held_changes.setting_hlc(bucket, name)
    if stored_hlc > event.hlc:
        # It loses against the stored value.
        return ""
    if not stored_hlc and hlc.physical_ms(event.hlc) < mirror.since_ms:
        # The admin here has accepted the mirror with the settings that it had then.
        return ""
    text = str(event.payload["text"]) if event.kind == EventKind.PUT_BUCKET_SETTING else ""
    in_transit = _values_in_transit(event, bucket, stored_hlc)
    reasons = (_compare_protection(name, former, text) for former in in_transit)
    return describe_weaker_value(bucket, name, text) or next(filter(None, reasons), "")


def _values_in_transit(event: ReplicationEvent, bucket: Bucket, stored_hlc: int) -> list[str]:
    """Return the earlier values of a setting that another node here may have, but not this one."""
    if entry_conversion.is_copy(event) or not event.payload.get(REPLACES):
        return []
    held = held_changes.read(bucket, changed_setting_name(event))
    seen_hlc = max(stored_hlc, held["hlc"] if held else 0)
    return [str(text) for set_hlc, text in event.payload[REPLACES] if set_hlc > seen_hlc]


def describe_weaker_value(bucket: Bucket, name: str, text: str) -> str:
    """Describe how a setting's text protects less than the one in effect; "" if it does not."""
    return _compare_protection(name, bucket_writes.get_bucket_setting(bucket, name) or "", text)


def _compare_protection(name: str, current: str, new: str) -> str:
    match name:
        case "history":
            return weakening.describe_weaker_history(
                History.from_text(current), History.from_text(new)
            )
        case "versioning":
            return weakening.describe_weaker_versioning(current, new)
        case "object_lock":
            parse = s3_rules.current_rules().parse_lock
            return weakening.describe_weaker_lock(
                *(parse(one) if one else None for one in (current, new))
            )
        case "delete_guard":
            return weakening.describe_weaker_guard(*map(delete_counts.parse_limits, (current, new)))
    # A setting without a comparison of its own.
    return "" if current in ("", new) else f"Change the setting {SETTINGS[name].label}."
