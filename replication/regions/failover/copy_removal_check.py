"""Decides whether a person may remove the copy of a bucket at the standby of a mirror."""

from cluster.errors import PeerError
from replication.log.errors import ControlError
from replication.regions import mirror_terms
from replication.regions.failover import report_exchange
from replication.regions.region_endpoints import MIRRORED_BUCKET, MirroredBucket
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket


def require_deleted_at_main(bucket: Bucket) -> None:
    """Raise `ControlError` unless the main region confirms that it no longer has a bucket."""
    main, name = bucket.writes_held_for, bucket.name
    try:
        answer = report_exchange.call_region(main, MIRRORED_BUCKET, MirroredBucket(bucket=name))
    except PeerError as error:
        raise ControlError(
            f"{main} cannot confirm that {name} was deleted there: {error.message.rstrip('.')}. "
            "Try again later, or leave the bucket out of the mirror."
        ) from None
    if answer.get("exists", True):
        raise ControlError(
            f"{name} is a copy of a bucket that {main} still has. Delete it there first, or "
            "leave it out of the mirror."
        )


def exists_for(region: str, name: str) -> bool:
    """Return whether this region has a bucket that is part of its mirror with another one."""
    mirror, bucket = mirror_terms.active_with(region), selectors.find_bucket(name)
    if mirror is None or not mirror.covers(name):
        raise ControlError(f"No mirror with {region} covers {name}.")
    return bucket is not None and mirror_terms.has_bucket(mirror, bucket)
