"""The promise of durability of this region, and of buckets with their own write mode."""

from collections import defaultdict
from dataclasses import asdict, dataclass

from cluster import selectors as cluster_selectors
from cluster.conf import default_write_mode
from cluster.core.config import ReplicationMode
from replication.log.core.durability import Promise, advice, promise
from replication.log.writes import bucket_consistency
from replication.log.writes.write_modes import current_layout

NAMES_MAX = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketPromise(Promise):
    """The promise for the buckets that are now in another write mode than the region's."""

    bucket_count: int
    buckets: list[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Durability(Promise):
    """What the region can lose at once. Nodes that are down count as lost already."""

    members: int
    members_down: int
    advice: str
    other_modes: list[BucketPromise]


def current() -> Durability:
    """Return the promise for writes from now on, as this node sees the region."""
    layout, default = current_layout(), default_write_mode()
    promises = {mode: promise(mode, layout) for mode in ReplicationMode}
    names: dict[ReplicationMode, list[str]] = defaultdict(list)
    for name, mode in sorted(bucket_consistency.own_write_modes().items()):
        names[mode].append(name)
    return Durability(
        **asdict(promises[default]),
        members=layout.members,
        members_down=layout.members - len(cluster_selectors.routable()),
        advice=advice(default, layout),
        other_modes=[
            BucketPromise(
                **asdict(promises[mode]),
                bucket_count=len(found),
                buckets=found[:NAMES_MAX],
            )
            for mode, found in sorted(names.items())
            if mode != default
        ],
    )
