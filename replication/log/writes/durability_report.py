"""The promise of durability of this region, and of buckets with their own write mode."""

from collections import defaultdict
from dataclasses import asdict

from cluster import selectors as cluster_selectors
from cluster.conf import default_write_mode
from cluster.core.config import ReplicationMode
from replication.log.core.durability import BucketPromise, Durability, advice, promise
from replication.log.writes import bucket_consistency
from replication.log.writes.write_modes import current_layout

NAMES_MAX = 20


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
        # Give no advice without a majority, because the region would refuse the advised change.
        advice=advice(default, layout) if cluster_selectors.is_quorum_available() else "",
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
