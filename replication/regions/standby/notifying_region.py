"""Decides which region of a mirror sends the notifications of a change, so that only one does."""

from django.conf import settings

from replication.core.events import NOTIFIED, ReplicationEvent
from replication.log import entry_conversion
from replication.regions.agreed import mirror_terms
from replication.regions.agreed.mirror_terms import WRITES_BOTH
from rs3gw.common import hlc
from rs3gw.storage.models import Bucket


def should_notify_locally(
    event: ReplicationEvent, bucket: Bucket, *, is_late: bool = False
) -> bool:
    """Return whether this region sends the notifications of a change.

    Args:
        is_late: Whether the change was found in the log afterwards.
    """
    if not mirror_terms.active_mirrors():
        return True
    if event.origin_region == settings.RS3GW_REGION and entry_conversion.is_copy(event):
        # This region reported the change before it lost it.
        return False
    if not mirror_terms.is_main_for(bucket):
        return not is_late and _was_in_transit_at_failover(event, bucket)
    for mirror in mirror_terms.mirrors_with_bucket(bucket):
        is_earlier = hlc.physical_ms(event.hlc) < mirror_terms.main_since_ms(mirror)
        if event.written_in == mirror.region:
            # Without writes at the standby, it was written while that region was main.
            return mirror.writes == WRITES_BOTH and not is_earlier and NOTIFIED not in event.payload
        if is_late and is_earlier:
            return False
    return True


def _was_in_transit_at_failover(event: ReplicationEvent, bucket: Bucket) -> bool:
    """Return whether the new main region took a write as the standby, and so did not report it."""
    if NOTIFIED in event.payload or entry_conversion.is_copy(event):
        return False
    return any(
        mirror.writes == WRITES_BOTH
        and event.written_in == mirror.region == mirror_terms.main_region(mirror)
        and hlc.physical_ms(event.hlc) <= mirror_terms.handed_over_ms(mirror)
        for mirror in mirror_terms.mirrors_with_bucket(bucket)
    )
