"""The record of why each bucket is part of a mirror, or why it is not.

It is decided when the bucket's row is made and when a mirror is agreed, and stored in that row.
"""

import json
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import TypedDict

from django.conf import settings

from replication.log import registers
from replication.regions.core import mirror_membership
from replication.regions.core.mirror_agreement import Mirror
from replication.regions.core.mirror_membership import Creation, Reason
from rs3gw.storage.models import Bucket


class ThirdCopy(TypedDict):
    made_in: str
    is_agreed: bool


# The copies that a third region has sent to this standby; see `gate.third_region_copies`.
THIRD_COPIES = registers.Kind("third-region-copy", ThirdCopy)


def stored_reason(mirror: Mirror, bucket: Bucket) -> Reason:
    """Return a bucket's reason. It is decided now for a mirror that is offered or has ended."""
    return _parse(bucket.mirror_reasons).get(mirror.mirror_id) or decide(mirror, bucket)


@lru_cache(maxsize=256)
def _parse(text: str) -> Mapping[str, Reason]:
    return {mirror_id: Reason(reason) for mirror_id, reason in json.loads(text or "{}").items()}


def record_for(mirrors: Sequence[Mirror], bucket: Bucket) -> str:
    """Return the value of `Bucket.mirror_reasons`."""
    return json.dumps({one.mirror_id: decide(one, bucket) for one in mirrors}) if mirrors else ""


def would_include(mirror: Mirror, bucket: Bucket) -> bool:
    """Return whether a bucket is part of a mirror under terms that may not be in effect."""
    return mirror.covers(bucket.name) and decide(mirror, bucket).is_member


def decide(mirror: Mirror, bucket: Bucket) -> Reason:
    if is_third_region_copy(mirror, bucket.region, bucket.name):
        return Reason.THIRD_REGIONS_OWN
    made = Creation(
        name=bucket.name,
        incarnation=str(bucket.incarnation),
        region=bucket.region,
        at_ms=round(bucket.created_at.timestamp() * 1000),
    )
    return mirror_membership.decide(mirror, made, own=settings.RS3GW_REGION)


def is_third_region_copy(mirror: Mirror, made_in: str, name: str) -> bool:
    """Return whether a region other than the mirror's origin has sent a copy to this standby."""
    if mirror.origin != mirror.region or made_in in (settings.RS3GW_REGION, mirror.origin):
        return False
    record = THIRD_COPIES.read(third_copy_register(mirror, made_in, name))
    return record is not None and not record["is_agreed"]


def third_copy_register(mirror: Mirror, made_in: str, name: str) -> str:
    return f"{mirror.mirror_id}/{made_in}/{name}"
