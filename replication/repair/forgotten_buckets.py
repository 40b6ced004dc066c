"""Deletes, on a returning node, the buckets that the region has deleted and forgotten.

A member that has applied the creation of a bucket and has no row of it has cleaned that row up.
"""

from functools import partial

from django.conf import settings

from replication.log import bucket_state
from replication.log.member_endpoints import ControlSnapshot
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import commit
from rs3gw.storage.core.bucket_name_rules import INTERNAL_BUCKET
from rs3gw.storage.models import Bucket, BucketState


def mark_deleted(member: ControlSnapshot) -> None:
    """Mark the buckets that a member has forgotten. Their objects stay, to be reviewed."""
    known = {record["incarnation"] for record in member["buckets"]}
    # The row of a copy from another region is never cleaned up.
    undeleted = Bucket.objects.filter(delete_hlc=None, region=settings.RS3GW_REGION)
    for bucket in undeleted.exclude(name=INTERNAL_BUCKET):
        incarnation = str(bucket.incarnation)
        applied = member["frontiers"].get(str(bucket.create_actor), 0)
        if incarnation not in known and 0 < bucket.create_seq <= applied:
            # The earliest possible time, so that it is before any later bucket of this name.
            delete = (incarnation, bucket.create_hlc + 1, VectorClock())
            commit.run(partial(bucket_state.apply_delete_from_snapshot, *delete))


def hide_emptied() -> None:
    """Stop serving the deleted buckets in which the review has left no object."""
    served = Bucket.objects.exclude(delete_hlc=None).exclude(state=BucketState.DELETED)
    for name in {bucket_state.base_name(bucket) for bucket in served}:
        commit.run(partial(bucket_state.recompute_bucket_rows, name))
