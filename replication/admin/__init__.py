"""Admin pages of replication and of buckets. Importing a module registers its pages."""

# ruff: noqa: F401
from replication.admin import buckets, events, lanes
from replication.log.admin import bandwidth, history, links
from replication.regions.admin import (
    conflicts,
    connect,
    jobs,
    openings,
    outage,
    pauses,
    regions,
    rules,
    search,
    trace,
)
from replication.regions.failover import admin as failover
from replication.repair.admin import comparisons, evictions, healing
