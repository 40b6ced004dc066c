"""Remote regions and the rules that lead there, as pages list them."""

from replication.models import BucketReplicationConfig, ReplicationRegion


def regions() -> list[ReplicationRegion]:
    return list(ReplicationRegion.objects.all())


def buckets_with_rules() -> list[str]:
    """Return the names of buckets that an enabled rule sends to another region."""
    enabled = BucketReplicationConfig.objects.filter(is_enabled=True)
    return list(enabled.values_list("bucket", flat=True).distinct()[:100])


def rule_count() -> int:
    return BucketReplicationConfig.objects.count()
