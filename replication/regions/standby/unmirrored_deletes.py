"""Forgets the deletes that were made in a copy while no mirror covered it.

They never reach the original, and their tombstones would keep its objects from being copied again.
Each node removes its own rows, once all members have the delete.
"""

from functools import partial
from typing import NamedTuple

from django.conf import settings
from django.db.models import Q

from replication.log.status import member_progress
from replication.regions.agreed import mirror_buckets, mirror_terms, region_identity
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.core.mirror_membership import Reason
from rs3gw.common import hlc
from rs3gw.storage import commit, versions
from rs3gw.storage.core.copy_wanted import HERE
from rs3gw.storage.models import Bucket, ObjectState, ObjectVersion
from rs3gw.storage.selectors import SERVED_STATES

ROWS_MAX = 1000


class Progress(NamedTuple):
    removed: int
    is_done: bool


def forget_some(mirror: Mirror) -> Progress:
    """Remove the next tombstones from before a mirror that this region accepted covered them."""
    own = settings.RS3GW_REGION
    if mirror_terms.roles(mirror).has_originals:
        return Progress(0, is_done=True)
    newest_ms = max(terms.since_ms for terms in (mirror, *mirror.revisions))
    tombstones = ObjectVersion.objects.filter(
        state=ObjectState.TOMBSTONE, hlc__lt=hlc.pack(newest_ms), origin_region=own, placing=HERE
    )
    tombstones = tombstones.filter(_was_not_lost())
    copies = Bucket.objects.filter(pk__in=tombstones.values("bucket"), state__in=SERVED_STATES)
    removed, is_done = 0, True
    for bucket in copies:
        is_own = mirror_buckets.stored_reason(mirror, bucket) in (
            Reason.MADE_AT_PARTNER,
            Reason.ADOPTED,
        )
        if is_own or not mirror_terms.includes_bucket(mirror, bucket):
            continue
        since_hlc = hlc.pack(mirror_terms.counts_since_ms(mirror, bucket))
        rows = tombstones.filter(bucket=bucket, hlc__lt=since_hlc)
        page = list(rows.values_list("pk", "key", "version_id", "actor", "seq")[:ROWS_MAX])
        common = member_progress.region_progress().common
        ready = [row[:3] for row in page if row[4] <= common.stable.get(row[3], 0)]
        removed += commit.run(partial(_remove, bucket, ready)) if ready else 0
        is_done &= len(ready) == len(page) < ROWS_MAX
    return Progress(removed, is_done)


def _was_not_lost() -> Q:
    """Return a condition that leaves out the deletes which have come back from the origin."""
    identity = region_identity.load_own()
    condition = Q(hlc__gte=identity.lost_before_hlc)
    for actor, seq in identity.kept.items():
        condition |= Q(actor=int(actor), seq__lte=seq)
    return condition


def _remove(bucket: Bucket, rows: list[tuple[int, str, str]]) -> int:
    return sum(_remove_row(bucket, *row) for row in sorted(rows, key=lambda row: row[1]))


def _remove_row(bucket: Bucket, row_id: int, key: str, version_id: str) -> int:
    return versions.purge_values(
        bucket.pk, key, version_id, lambda values: [one for one in values if one.row_id == row_id]
    )
