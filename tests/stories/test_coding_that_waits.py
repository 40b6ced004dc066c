"""Coding that cannot go on for now leaves no body unprotected, and goes on by itself later."""

import shutil

import pytest

from replication.repair.healing.queue_jobs import WAIT_SECONDS_MAX
from rs3gw.common import clock
from tests.simulation.regions.body_life import storage_nodes
from tests.simulation.regions.body_life.storage_nodes import REBUILD_AFTER_SECONDS


def test_node_makes_copies_while_another_has_one_full_disk(region_with_disks):
    region = region_with_disks(2, 2)
    full = str(region.disks[-1])

    def disk_usage(path):
        usage = storage_nodes.disk_usage(path)
        if str(path).startswith(full):
            usage.free = storage_nodes.FREE_BYTES["full"]
            usage.used = usage.total - usage.free
        return usage

    def all_have(form):
        return all(region.form(key) == form for key in keys)

    def open_jobs():
        lists = (node.api("GET", "cluster/healing/jobs/")["results"] for node in region.up)
        return [job for jobs in lists for job in jobs if job["state"] == "running"]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(shutil, "disk_usage", disk_usage)
        region.wait(2)
        keys = [region.put() for _ in range(4)]
        region.wait(2)
        region.protect(disks=2)
        region.wait_for(lambda: all_have({1: 2, 2: 2}))
        region.wait(2)
        assert all_have({1: 2, 2: 2})
        clock.sleep(REBUILD_AFTER_SECONDS)
        region.wait_for(lambda: all_have({1: 3, 2: 2}))
        region.wait(2)
        clock.sleep(WAIT_SECONDS_MAX)
        region.wait_for(lambda: not open_jobs())
    region.wait_for_forms(large={2: 4}, small={})
