"""Buckets and connections at S3 endpoints that no rule may write to, regardless of its author.

`rs3gw check --upgrade` calls `refusal_reason` before the migration, so no query here reads whole
rows.
"""

from replication.log.errors import ControlError
from replication.models import (
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    RegionKind,
    ReplicationRegion,
    StorageClass,
)


def refusal_reason(region: str, bucket: str) -> str:
    """Return why no rule may copy to a bucket of a region, with what to do; "" if one may."""
    # Such a bucket holds the only copy of other accounts' objects.
    if StorageClass.objects.filter(bucket=bucket, endpoint__in=endpoint_aliases(region)).exists():
        return f"{bucket} belongs to a storage class. Choose another bucket."
    if region in minio_connections():
        return (
            f"The region {region} is the connection of a MinIO import, and has MinIO's root key. "
            "To copy to that MinIO, connect it as another region, with a key of its own."
        )
    return ""


def check_unused(region: str, bucket: str) -> None:
    """Raise `ControlError` if a rule copies to the bucket that a storage class is to get."""
    rules = BucketReplicationConfig.objects.filter(region__name__in=endpoint_aliases(region))
    for name, source, destination in rules.values_list("name", "bucket", "destination_bucket"):
        if (destination or source) == bucket:
            raise ControlError(
                f"The rule {name} copies to {bucket}, and could overwrite the objects of a "
                "storage class. Choose another bucket."
            )


def minio_connections() -> set[str]:
    """Return the regions that imports of a whole MinIO read, or have read."""
    jobs = CopyJob.objects.filter(kind=CopyKind.IMPORT).values_list("region", "options")
    return {region for region, options in jobs if options.get("is_exact")}


def endpoint_aliases(region: str) -> set[str]:
    """Return a region's name, and those under which the same S3 endpoint is connected too."""
    rows = ReplicationRegion.objects.filter(kind=RegionKind.S3).values_list("name", "endpoints")
    urls = {name: set(map(str.lower, endpoints)) for name, endpoints in rows}
    return {region, *(name for name in urls if urls[name] & urls.get(region, set()))}
