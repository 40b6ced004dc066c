"""Coding that cannot go on for now leaves no body unprotected, and goes on by itself later."""

import shutil
from unittest.mock import patch

from replication.repair.healing.queue_jobs import WAIT_SECONDS_MAX
from rs3gw.common import clock
from tests.simulation.regions.body_life import storage_nodes
from tests.simulation.regions.body_life.disk_region import SMALL_BYTES
from tests.simulation.regions.body_life.storage_nodes import REBUILD_AFTER_SECONDS


def full_disks(disks):
    def disk_usage(path):
        usage = storage_nodes.disk_usage(path)
        if str(path).startswith(tuple(map(str, disks))):
            usage.free = storage_nodes.FREE_BYTES["full"]
            usage.used = usage.total - usage.free
        return usage

    return patch.object(shutil, "disk_usage", disk_usage)


def test_node_makes_copies_while_another_has_one_full_disk(region_with_disks):
    region = region_with_disks(2, 2)

    def all_have(form):
        return all(region.form(key) == form for key in keys)

    def open_jobs():
        lists = (node.api("GET", "cluster/healing/jobs/")["results"] for node in region.up)
        return [job for jobs in lists for job in jobs if job["state"] == "running"]

    with full_disks(region.disks[-1:]):
        region.wait(2)
        keys = [region.put() for _ in range(4)]
        region.wait(2)
        region.protect(disks=2)
        region.wait_for(lambda: all_have({1: 2, 2: 3}))
        region.wait(2)
        assert all_have({1: 2, 2: 3})
        clock.sleep(REBUILD_AFTER_SECONDS)
        region.wait_for(lambda: all_have({1: 3, 2: 3}))
        region.wait(2)
        clock.sleep(WAIT_SECONDS_MAX)
        region.wait_for(lambda: not open_jobs())
    region.wait_for_forms(large={2: 4}, small={})


def test_small_objects_get_their_third_copy_beside_a_full_node(region_with_disks):
    region = region_with_disks(2, 2, 2)
    region.protect(disks=2)
    region.wait(2)
    with full_disks(region.disks[-2:]):
        keys = [region.put(SMALL_BYTES, node=region.up[0]) for _ in range(4)]
        region.wait_for_forms(large={}, small={1: 3})

    def is_on_last_node(key):
        return any(path.parents[3] in region.disks[-2:] for path in region.files(key))

    region.wait_for(lambda: all(map(is_on_last_node, keys)))
    region.wait_for_forms(large={}, small={1: 3})
