"""Records which copies at a standby were sent by a third region, and not by the origin.

The origin alone says whose buckets it passes on. The record keeps such a copy out of its mirror,
unless the region that made the bucket says that it belongs there.
"""

from django.conf import settings

from cluster import selectors as cluster
from replication.log.writes.register_writes import delete_register, put_register
from replication.regions import mirror_terms
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.gate.core.bucket_admission import Source
from replication.regions.mirror_terms import THIRD_COPY_SCOPE, Mirror
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

FEATURE = "third-region-copies"
AUTHOR = "mirror"


def record_arrival(sender: str, source: Source, *, is_new: bool) -> None:
    """Update the record of a copy before its changes are applied; `is_new` if its name is free."""
    name, made_in = source.name, source.home_region
    for mirror in mirror_terms.active_mirrors():
        if mirror.origin != mirror.region or made_in in (settings.RS3GW_REGION, mirror.origin):
            continue
        is_agreed = sender == made_in and mirror.origin in source.mirrored_with
        if is_agreed or (is_new and sender == mirror.origin):
            if mirror_terms.is_third_region_copy(mirror, made_in, name):
                register = mirror_terms.third_copy_register(mirror, made_in, name)
                delete_register(scope=THIRD_COPY_SCOPE, name=register, author=AUTHOR)
        # An earlier release parks the record. `record_before_claim` covers such a copy later.
        elif is_new and (mirror.may_have_buckets_of(made_in) or not cluster.nodes_without(FEATURE)):
            _record(mirror, made_in, name)


def record_before_claim(mirror: Mirror) -> None:
    """Record the copies that are here already, before a new list of standbys would take them in."""
    history = mirror_terms.mirror_history_with(mirror.region)
    earlier = [one for one in history if one.mirror_id == mirror.mirror_id]
    copies = Bucket.objects.filter(state__in=SERVED_STATES)
    for bucket in copies.filter(region__in={terms.region for terms in mirror.standbys}):
        if mirror_terms.includes_bucket(mirror, bucket) and not any(
            mirror_terms.includes_bucket(one, bucket) for one in reversed(earlier)
        ):
            _record(mirror, bucket.region, bucket.name)


def _record(mirror: Mirror, made_in: str, name: str) -> None:
    if not (
        name.startswith(DRILL_PREFIX) or mirror_terms.is_third_region_copy(mirror, made_in, name)
    ):
        register = mirror_terms.third_copy_register(mirror, made_in, name)
        put_register(
            scope=THIRD_COPY_SCOPE, name=register, value={"made_in": made_in}, author=AUTHOR
        )
