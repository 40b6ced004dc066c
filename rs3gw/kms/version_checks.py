"""Tries to delete each version under a key, without storing the deletes.

Whatever refuses such a delete also refuses to erase the key.
"""

import copy
import functools
from collections.abc import Callable

from replication.log.errors import WritesHeld
from replication.models import DeleteHold, HoldState
from replication.regions.failover import key_checks
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.kms import key_usage
from rs3gw.kms.stored_keys import Key
from rs3gw.people.members import NotForMember
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.member_access import Actor, NotInTeam
from rs3gw.s3.objects import bulk_jobs
from rs3gw.storage import selectors
from rs3gw.storage.errors import ProtectedByHistory
from rs3gw.storage.models import Bucket, BucketState

# For a person or a node that waits for the answer. The erasure itself checks every version.
QUICK_SECONDS = 5.0
_UNDECIDED = "It protects deleted objects that can still be brought back under Held deletes."
_REASONS: dict[type[Rs3gwError], str] = {
    NotInTeam: "It protects objects in another team's bucket, which only an admin may erase.",
    NotForMember: "It protects objects in {bucket} that a role or a policy forbids to delete.",
    ProtectedByHistory: "It protects versions that the history of {bucket} keeps.",
    S3Error: "It protects objects in {bucket} under a retention or a legal hold.",
    WritesHeld: "It protects objects in {bucket}, whose writes another region takes.",
}


def first_refusal(
    key: Key, actor: Actor, seconds_max: float = QUICK_SECONDS, *, skips_deleted: bool = False
) -> str:
    """Return why somebody cannot delete all versions under a key; "" if none was refused in time.

    Args:
        skips_deleted: Leaves out the versions whose delete is held or can be undone.
    """
    deadline, bucket_of = clock.monotonic() + seconds_max, _bucket_lookup()
    holds = DeleteHold.objects.filter(state=HoldState.HELD, is_outgoing=False)
    guarded = set(holds.values_list("bucket", flat=True))
    for batch in key_usage.versions_under(key):
        rows = batch.values_list("bucket", "key", "version_id", "headers__kept")
        for bucket_id, name, version_id, kept in rows:
            bucket = bucket_of(bucket_id)
            if bucket.state == BucketState.INTERNAL or (kept and bucket.name in guarded):
                if not skips_deleted:
                    return _UNDECIDED
            elif refusal := _refusal(actor, bucket, name, version_id):
                return refusal
            if clock.monotonic() > deadline:
                break
        if clock.monotonic() > deadline:
            break
    return ""


def _refusal(actor: Actor, bucket: Bucket, name: str, version_id: str) -> str:
    try:
        bulk_jobs.check_permanent_delete(actor, bucket, name, version_id)
    except Rs3gwError as error:
        if reason := _REASONS.get(type(error)):
            return reason.format(bucket=bucket.name)
        return f"It protects objects in {bucket.name} that cannot be deleted. {error.message}"
    return ""


def _bucket_lookup() -> Callable[[int], Bucket]:
    agreeing = key_checks.regions_with_keys()

    @functools.cache
    def bucket_of(bucket_id: int) -> Bucket:
        row = Bucket.objects.get(pk=bucket_id)
        bucket = copy.copy(selectors.find_incarnation(str(row.incarnation)) or row)
        if bucket.writes_held_for in agreeing:
            # The region that may delete here is asked before the erasure.
            bucket.writes_held_for = ""
        return bucket

    return bucket_of
