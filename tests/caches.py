"""Empties what a process remembers of its node, between tests or between two nodes of a test."""

from cluster import conf, selectors
from cluster.rpc import recent_failures
from cluster.services import worker_memory
from replication.log import backlog, deliveries, lane_counters, links, throttling
from replication.log.throttling import meter
from replication.regions import replication_status, resending
from replication.regions.importing import read_through
from replication.regions.refusals import services as refusals
from replication.repair import index_repair, read_repair
from rs3gw.common import cache, identity
from rs3gw.storage import clock_shards, usage


def forget_node():
    for forget in (
        conf.forget,
        selectors.forget,
        worker_memory.forget,
        recent_failures.forget,
        links.forget,
        index_repair.forget,
        read_repair.forget,
        deliveries.forget_windows,
        backlog.forget,
        throttling.forget_limits,
        lane_counters.forget,
        meter.forget,
        replication_status.forget,
        read_through.forget,
        refusals.forget,
        resending.forget,
        usage.forget,
        cache.forget,
    ):
        forget()
    clock_shards.shard_count.cache_clear()
    identity.load.cache_clear()
