"""Counts the files of each object on the nodes' disks. A read succeeds with a single one."""

from collections import Counter
from contextlib import suppress
from functools import partial

from tests.faults.chaos.history import etag_of
from tests.faults.chaos.region import COPIES
from tests.faults.chaos.workload import wait_for_none


def wait_for_right_number(cluster, snapshots, deadline_seconds):
    """Wait until no object or version that the nodes show lacks a copy, or has a spare one."""
    etags = {one.etag for shown in snapshots for one in (*shown.objects.values(), *shown.versions)}
    find = partial(_wrong_numbers, cluster, etags, {})
    wait_for_none(find, deadline_seconds, f"each body has {COPIES} copies")


def _wrong_numbers(cluster, etags, known):
    copies = Counter(
        (cluster.region_of(node), name)
        for node in cluster.all
        for name, etag in _files_of(cluster, node, known).items()
        if etag in etags
    )
    return [
        f"{name} is on {count} nodes of {region}"
        for (region, name), count in copies.items()
        if count != min(COPIES, len(cluster.members(region)))
    ]


def _files_of(cluster, node, known):
    """Return the entity tag of each file by its name; `known` keeps those that were read."""
    on_disks = (root for disk in cluster.body_disks[node] for root in disk.mount_point.iterdir())
    found = {}
    for root in (cluster.data_dir(node), *on_disks):
        for path in root.glob("blobs/*/*"):
            with suppress(FileNotFoundError):
                version = path, path.stat().st_mtime_ns
                found[path.name] = known[version] = known.get(version) or etag_of(path.read_bytes())
    return found
