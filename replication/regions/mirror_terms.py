"""Looks up the accepted mirrors of this region, from a cache.

Each is a register under the other region's name. `replication.regions.mirrors` writes them.
"""

from collections.abc import Sequence

from django.conf import settings

from replication.log import registers
from replication.regions.core.mirror_agreement import WRITES_BOTH, WRITES_MAIN, Mirror, parse_mirror
from rs3gw.common import cache
from rs3gw.storage.models import Bucket

__all__ = ["WRITES_BOTH", "WRITES_MAIN", "Mirror"]

SCOPE = "mirror"


def define_registers() -> None:
    registers.define(SCOPE, _apply)


def _apply(region: str, value: registers.Value) -> None:
    cache.invalidate()


def active() -> Sequence[Mirror]:
    """Return the accepted mirrors, by the name of the other region."""
    return _stored("")


@cache.cached
def _stored(_: str) -> Sequence[Mirror]:
    values = registers.read_all([SCOPE])
    return tuple(parse_mirror(region, values[region]) for region in sorted(values))


def active_with(region: str) -> Mirror | None:
    return next((mirror for mirror in active() if mirror.region == region), None)


def main_region(mirror: Mirror) -> str:
    """Return the mirror's main region: its origin, until a fail-over of the whole mirror."""
    return mirror.origin


def has_bucket(mirror: Mirror, bucket: Bucket) -> bool:
    """Return whether a bucket of this region is part of a mirror, as source or as copy."""
    return mirror.has_bucket(
        bucket.name,
        own=settings.RS3GW_REGION,
        made_in=bucket.region,
        made_at_ms=round(bucket.created_at.timestamp() * 1000),
        incarnation=str(bucket.incarnation),
    )


def mirrors_of(bucket: Bucket) -> Sequence[Mirror]:
    """Return the mirrors that a bucket is part of; a covered name alone is not enough."""
    return [mirror for mirror in active() if has_bucket(mirror, bucket)]


def is_main_for(bucket: Bucket) -> bool:
    """Return whether this region is the main region of all mirrors that a bucket is part of."""
    return all(main_region(mirror) == settings.RS3GW_REGION for mirror in mirrors_of(bucket))
