"""The specification's manager: replication and bandwidth of buckets, for programs."""

from collections.abc import Sequence

from django.conf import settings

from replication.core.bucket_config import BucketReplicationConfig
from replication.core.filters import ReplicationFilter
from replication.core.rules import OnDeselect
from replication.log.errors import ControlError
from replication.log.status import selectors
from replication.log.writes import bandwidth_limits
from replication.log.writes.bandwidth_limits import NodeBandwidth
from replication.models import BucketReplicationConfig as Rule
from replication.models import ReplicationRegion
from replication.regions.conflicts import resolving
from replication.regions.connections import region_writes
from replication.regions.rules import reserved_destinations, rule_writes
from rs3gw.storage.core.conflict_winner import ConflictResolution
from rs3gw.storage.selectors import find_bucket, get_bucket


class AdvancedReplicationManager:
    def set_bucket_config(
        self,
        bucket: str,
        config: BucketReplicationConfig,
        *,
        pairing_key: str | None = None,
        author: str = "",
    ) -> Sequence[Rule]:
        """Replicate a bucket as `config` says, on every node of this region.

        Args:
            pairing_key: Secret shared with destinations that are unknown here.

        Returns:
            One rule for each destination.

        Raises:
            ControlError: The source is another region, or the config is not supported; nothing was
                changed.
            NoSuchBucket: There is no such bucket to resolve conflicts in.
            BadStrategy, BadRule, UnknownResolver: The conflict resolution is invalid.
        """
        if config.source_region.id != settings.RS3GW_REGION:
            raise ControlError(
                f"Set rules in their source region: this region is {settings.RS3GW_REGION}, but "
                f"the source is {config.source_region.id}."
            )
        for destination in config.destination_regions:
            if refusal := reserved_destinations.refusal_reason(destination.id, bucket):
                raise ControlError(refusal)
        _set_conflict_resolution(bucket, config, author)
        rules = []
        for destination in config.destination_regions:
            region = ReplicationRegion.objects.filter(name=destination.id).first()
            if region is None:
                region = region_writes.save_region(
                    name=destination.id,
                    endpoints=[destination.endpoint],
                    priority=destination.priority,
                    pairing_key=pairing_key or region_writes.new_pairing_key(),
                    author=author,
                )
            name = f"{bucket}-to-{destination.id}"[:63]
            if name in selectors.names_of_former_rules(bucket):
                rule_writes.delete_rule(rule=Rule.objects.get(name=name), author=author)
            rules.append(
                rule_writes.save_rule(
                    name=name,
                    bucket=bucket,
                    region=region,
                    priority=destination.priority,
                    compression=config.compression,
                    encryption=config.encryption,
                    filter=config.filter or ReplicationFilter(),
                    left=OnDeselect.KEEP,
                    author=author,
                )
            )
        return rules

    def set_bandwidth_limit(self, bytes_per_second: int, *, author: str = "") -> None:
        """Limit what this region sends to others; a stored limit for each node remains one.

        Args:
            bytes_per_second: 1024 or more; 0 for no limit.

        Raises:
            ControlError: The limit is invalid.
        """
        bandwidth_limits.save_limit(scope="node", bytes_per_second=bytes_per_second, author=author)

    def get_bandwidth_tracker(self) -> NodeBandwidth:
        return NodeBandwidth()


def _set_conflict_resolution(name: str, config: BucketReplicationConfig, author: str) -> None:
    """Set the conflict resolution of a bucket; one that does not exist yet gets the default."""
    kind, resolver = config.conflict_resolution, config.conflict_resolver
    bucket = find_bucket(name)
    if bucket is None and kind == ConflictResolution.LAST_WRITE_WINS:
        return
    resolving.save_strategy(
        bucket=bucket or get_bucket(name), kind=str(kind), resolver=resolver, author=author
    )
