"""Names a new rule after its bucket and its destination."""

from itertools import count

from replication.models import BucketReplicationConfig
from replication.regions.rules.core.rule_commands import NAME_CHARS_MAX


def usual_name(bucket: str, region: str) -> str:
    return f"{bucket}-to-{region}"[:NAME_CHARS_MAX]


def suggested_name(bucket: str, region: str) -> str:
    """Return a name that no rule has, such as `photos-to-eu-west-1`."""
    base = usual_name(bucket, region)
    endings = (f"-{number}" if number > 1 else "" for number in count(1))
    names = (base[: NAME_CHARS_MAX - len(ending)] + ending for ending in endings)
    rules = BucketReplicationConfig.objects
    return next(name for name in names if not rules.filter(name=name).exists())
