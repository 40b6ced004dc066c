"""Admin pages of replication and of buckets. Importing a module registers its pages."""

# ruff: noqa: F401
from replication.admin import buckets, events, lanes
from replication.log.admin import bandwidth_pages, links, setting_revisions
from replication.regions.conflicts import admin as conflicts
from replication.regions.connections.admin import connect_page, region_pages, search
from replication.regions.copying import admin as jobs
from replication.regions.delete_guard import admin as held_deletes
from replication.regions.failover import admin as failover
from replication.regions.instances import admin as instances
from replication.regions.mirrors import admin as mirrors
from replication.regions.openings import admin as openings
from replication.regions.outages import admin as outage
from replication.regions.pauses import admin as pauses
from replication.regions.rules.admin import rule_pages
from replication.regions.standby import admin as held_changes
from replication.regions.tracing import admin as trace
from replication.repair.admin import comparisons, disks, evictions, healing, placement, protection
