"""Admin pages of replication, and of buckets, whose changes must reach other nodes."""

from replication.admin import buckets, events, lanes
from replication.log.admin import bandwidth, history, links
from replication.regions.admin import (
    conflicts,
    connect,
    jobs,
    outage,
    pauses,
    regions,
    rules,
    search,
    trace,
)
from replication.regions.failover import admin as failover
from replication.repair.admin import comparisons, evictions, healing

__all__ = [
    "bandwidth",
    "buckets",
    "comparisons",
    "conflicts",
    "connect",
    "events",
    "failover",
    "healing",
    "history",
    "jobs",
    "lanes",
    "links",
    "outage",
    "pauses",
    "regions",
    "rules",
    "search",
    "evictions",
    "trace",
]
