"""Decides which changes need one of a standby's own people instead of a shared login.

Whoever controls a mirror's origin controls the logins that it shares, and can end the mirror or
force a fail-over. So the protection outlasts the mirror, and the first days after a fail-over.
"""

from dataclasses import replace

from django.conf import settings

from replication.regions.agreed import mirror_terms
from rs3gw.common import clock
from rs3gw.people import current_login
from rs3gw.storage.models import Bucket

# Long enough for the region's own people to notice a fail-over at a weekend.
AFTER_FAILOVER_SECONDS = 72 * 3600


def require(action: str, bucket: Bucket) -> None:
    """Raise `OwnPersonNeeded` if a shared login would weaken the protection of a copy."""
    if refuses(bucket):
        raise current_login.OwnPersonNeeded(action)


def refuses(bucket: Bucket) -> bool:
    """Return whether the acting person may not weaken the protection of a bucket."""
    return current_login.is_shared() and any(
        _is_or_was_copy(mirror, bucket) and _protects(mirror, clock.to_ms(bucket.created_at))
        for mirror in mirror_terms.accepted_mirror_history()
    )


def require_for_origin(action: str, region: str) -> None:
    """Raise `OwnPersonNeeded` if a shared login would keep a standby from watching its origin."""
    if current_login.is_shared() and any(
        mirror.origin == region and _protects(mirror, 0)
        for mirror in mirror_terms.accepted_mirror_history()
    ):
        raise current_login.OwnPersonNeeded(f"{action} the region {region}")


def is_region_protected() -> bool:
    """Return whether this region is or lately was the standby of a mirror that it accepted."""
    return any(_protects(mirror, 0) for mirror in mirror_terms.accepted_mirror_history())


def _is_or_was_copy(mirror: mirror_terms.Mirror, bucket: Bucket) -> bool:
    # The origin can leave a bucket out, which must not lift its protection.
    unfiltered = replace(mirror, include=(), exclude=())
    if bucket.region != settings.RS3GW_REGION:
        # A third region's copy is protected too, whoever has sent it.
        return unfiltered.covers(bucket.name)
    return mirror_terms.includes_bucket(unfiltered, bucket)


def _protects(mirror: mirror_terms.Mirror, created_ms: int) -> bool:
    taken_over_ms = mirror_terms.taken_over_ms(mirror)
    # After the origin was rebuilt, this region can be the standby of the mirror that refilled it.
    for later in mirror_terms.mirror_history_with(mirror.region):
        if later.origin != mirror.origin and later.since_ms > mirror.since_ms:
            is_standby = mirror_terms.handed_over_ms(later)
            taken_over_ms = 0 if is_standby else mirror_terms.taken_over_ms(later) or taken_over_ms
    if not taken_over_ms:
        return True
    is_recent = clock.now_ms() < taken_over_ms + AFTER_FAILOVER_SECONDS * 1000
    return is_recent and created_ms <= taken_over_ms
