"""Records which copies at a standby were sent by a third region, and not by the origin.

The origin alone says whose buckets it passes on. The record keeps such a copy out of its mirror,
unless the region that made the bucket says that it belongs there.
"""

from django.conf import settings

from replication.log.writes.register_writes import write_register
from replication.regions.agreed import mirror_buckets, mirror_terms
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.gate.core.bucket_admission import Source
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

AUTHOR = "mirror"


def record_arrival(sender: str, source: Source, *, is_new: bool) -> None:
    """Update the record of a copy before its changes are applied; `is_new` if its name is free."""
    name, made_in = source.name, source.home_region
    for mirror in mirror_terms.active_mirrors():
        if mirror_terms.roles(mirror).relays or made_in in (settings.RS3GW_REGION, mirror.origin):
            continue
        is_confirmed = sender == made_in and mirror.origin in source.mirrored_with
        if is_confirmed or (is_new and sender == mirror.origin):
            # A standby's bucket may arrive before the origin has named that standby.
            is_early = is_confirmed and not mirror.may_have_buckets_of(made_in)
            if is_early or mirror_buckets.is_third_region_copy(mirror, made_in, name):
                _record(mirror, made_in, name, is_agreed=True)
        elif is_new:
            _record(mirror, made_in, name, is_agreed=False)


def record_before_claim(mirror: Mirror) -> None:
    """Record the copies that are here already, before a new list of standbys would take them in."""
    history = mirror_terms.mirror_history_with(mirror.region)
    earlier = [one for one in history if one.mirror_id == mirror.mirror_id]
    copies = Bucket.objects.filter(state__in=SERVED_STATES)
    for bucket in copies.filter(region__in={terms.region for terms in mirror.standbys}):
        register = mirror_buckets.third_copy_register(mirror, bucket.region, bucket.name)
        if (
            mirror_buckets.would_include(mirror, bucket)
            and not any(mirror_buckets.would_include(one, bucket) for one in reversed(earlier))
            and mirror_terms.THIRD_COPIES.read(register) is None
        ):
            _record(mirror, bucket.region, bucket.name, is_agreed=False)


def _record(mirror: Mirror, made_in: str, name: str, *, is_agreed: bool) -> None:
    register = mirror_buckets.third_copy_register(mirror, made_in, name)
    value = mirror_buckets.ThirdCopy(made_in=made_in, is_agreed=is_agreed)
    if not name.startswith(DRILL_PREFIX) and mirror_terms.THIRD_COPIES.read(register) != value:
        write_register(mirror_terms.THIRD_COPIES, register, value, author=AUTHOR)
