"""The specification's manager: replication and bandwidth of buckets, for programs."""

from collections.abc import Sequence

from django.conf import settings

from replication.core.bucket_config import BucketReplicationConfig
from replication.core.rules import OnDeselect
from replication.log.errors import ControlError
from replication.log.status import selectors
from replication.log.writes import bandwidth_limits
from replication.log.writes.bandwidth_limits import NodeBandwidth
from replication.models import BucketReplicationConfig as Rule
from replication.models import ReplicationRegion
from replication.regions.conflicts import resolving
from replication.regions.connections import region_writes
from replication.regions.core.mirror_rule_checks import is_made_by_mirror
from replication.regions.rules import reserved_destinations, rule_names, rule_writes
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

        Only what `config` names is changed. If the bucket has a rule to a destination, that rule
        is edited, whatever its name. Rules to other regions stay.

        Args:
            pairing_key: Secret shared with destinations that are unknown here.

        Returns:
            One rule for each destination.

        Raises:
            ControlError: The source is another region, the config is not supported, or it is
                unclear which of several rules is meant; nothing was changed.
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
            region = ReplicationRegion.objects.filter(name=destination.id).first()
            rule_writes.validate_rule(
                name=_rule_name(bucket, destination.id),
                bucket=bucket,
                region=region or ReplicationRegion(pk=0, name=destination.id),
                **config.rule_options(destination),
            )
        _set_conflict_resolution(bucket, config, author)
        rules = []
        for destination in config.destination_regions:
            region = ReplicationRegion.objects.filter(name=destination.id).first()
            if region is None:
                region = region_writes.save_region(
                    name=destination.id,
                    endpoints=[destination.endpoint],
                    priority=destination.priority or 1,
                    pairing_key=pairing_key or region_writes.new_pairing_key(),
                    author=author,
                )
            rules.append(
                rule_writes.save_rule(
                    name=_rule_name(bucket, destination.id),
                    bucket=bucket,
                    region=region,
                    left=OnDeselect.KEEP,
                    author=author,
                    **config.rule_options(destination),
                )
            )
        return rules

    def set_bandwidth_limit(self, bytes_per_second: int, *, author: str = "") -> None:
        """Limit what this region sends to others, outside the hours of the limit's schedule.

        The schedule stays, and a limit for each node remains one.

        Args:
            bytes_per_second: 1024 or more; 0 for no limit.

        Raises:
            ControlError: The limit is invalid.
        """
        bandwidth_limits.save_limit(scope="node", bytes_per_second=bytes_per_second, author=author)

    def get_bandwidth_tracker(self) -> NodeBandwidth:
        return NodeBandwidth()


def _rule_name(bucket: str, region: str) -> str:
    """Return the name of the bucket's rule to a region, or a free name if it has none."""
    rules = (rule for rule in selectors.bucket_rules(bucket) if rule.region == region)
    names = [rule.name for rule in rules if not is_made_by_mirror(rule)]
    if len(names) <= 1:
        return names[0] if names else rule_names.suggested_name(bucket, region)
    if (usual := rule_names.usual_name(bucket, region)) in names:
        return usual
    raise ControlError(
        f"{bucket} has several rules to {region}: {', '.join(sorted(names))}. Change the one that "
        "you mean in the admin or by REST."
    )


def _set_conflict_resolution(name: str, config: BucketReplicationConfig, author: str) -> None:
    """Set the strategy or the resolver of a bucket, if the config names one."""
    kind, resolver = config.conflict_resolution, config.conflict_resolver
    if kind is None and not resolver:
        return
    bucket = find_bucket(name)
    stored = resolving.get_strategy(bucket).kind if bucket else ConflictResolution.LAST_WRITE_WINS
    if kind != stored or resolver:
        resolving.save_strategy(
            bucket=bucket or get_bucket(name),
            kind=str(kind or stored),
            resolver=resolver,
            author=author,
        )
