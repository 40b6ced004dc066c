"""A bucket's replication settings as one value, with the specification's fields."""

from dataclasses import dataclass

from replication.core.conflict import ConflictResolution
from replication.core.filters import ReplicationFilter
from replication.core.region import ReplicationRegion, by_priority


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketReplicationConfig:
    """Which objects of a bucket go where.

    Attributes:
        filter: Which objects are copied; None for all.
        conflict_resolution: Which of concurrent values readers see, wherever the bucket is.
        conflict_resolver: For the custom resolution: a rule, or the path of a registered function.
        encryption: Whether to encrypt the traffic inside the connection as well.
    """

    source_region: ReplicationRegion
    destination_regions: tuple[ReplicationRegion, ...]
    filter: ReplicationFilter | None = None
    conflict_resolution: ConflictResolution = ConflictResolution.LAST_WRITE_WINS
    conflict_resolver: str = ""
    compression: bool = True
    encryption: bool = False

    def __post_init__(self) -> None:
        """Check the destinations, and order them by priority."""
        ordered = tuple(by_priority(self.destination_regions))
        names = [region.id for region in ordered]
        if not names or len(set(names)) != len(names):
            raise ValueError("name at least one destination region, and name each only once")
        if self.source_region.id in names:
            raise ValueError(f"{self.source_region.id} cannot be both source and destination")
        object.__setattr__(self, "destination_regions", ordered)
        strategy = ConflictResolution(self.conflict_resolution)
        object.__setattr__(self, "conflict_resolution", strategy)

    def destinations_of(self, key: str, tags: dict[str, str]) -> tuple[ReplicationRegion, ...]:
        """Return the regions that get an object with this key and these tags."""
        is_selected = self.filter is None or self.filter.matches(key, tags)
        return self.destination_regions if is_selected else ()
