"""Disks of a few megabytes, which the files of bodies really fill."""

import glob
import os
from collections import defaultdict
from pathlib import Path
from types import SimpleNamespace

from rs3gw.storage.disks import disk_reserve
from tests.simulation.regions.body_life import storage_nodes

MB = 10**6


def use_small_disks(patch, taken=None):
    """Call it before a region starts. It returns the size of each disk, by its folder's name.

    Args:
        taken: By the same names: the bytes that something else uses.
    """
    sizes, large_disk = defaultdict(lambda: 6 * MB), storage_nodes.disk_usage

    def disk_usage(path):
        disk = next((p for p in (Path(path), *Path(path).parents) if "-disk-" in p.name), None)
        if disk is None:
            return large_disk(path)
        used = sum(map(os.path.getsize, glob.glob(f"{disk}/*/[bp]*/??/*")))  # noqa: PTH207  (speed)
        used += (taken or {}).get(disk.name, 0)
        return SimpleNamespace(total=sizes[disk.name], used=used, free=sizes[disk.name] - used)

    patch.setattr(storage_nodes, "disk_usage", disk_usage)
    patch.setattr(disk_reserve, "FULL_BYTES", 1000)
    return sizes
