"""Gives a node its own disks back after it has lost its data directory, and updates disk markers.

Each disk has a *marker*: a file that names the disk's ID, its node and its cluster. A node that has
lost its data directory joins its cluster (also called its region) again with an empty database. The
disks in its settings still have their files, but the node does not know their markers any more, and
lists the disks as `REFUSED`. Once it has copied the index of objects from the other nodes,
`take_back` adds those disks again, with their files.

The storage layer, which knows nothing of the cluster, also has to decide whose disk a marker names,
for example when an operator adds a used disk. It calls `cluster_id` and `owner_named` for that.
"""

import logging
from contextlib import suppress
from functools import partial

from cluster import conf
from cluster import selectors as cluster
from cluster.core.node import Lifecycle, Liveness
from rs3gw.common import identity
from rs3gw.storage.core.disk_states import DiskState, Marker
from rs3gw.storage.disks import disk_changes, disk_list, disk_probes, used_disks
from rs3gw.storage.disks.body_folders import disk_folder
from rs3gw.storage.disks.used_disks import Owner
from rs3gw.storage.errors import DiskError

logger = logging.getLogger(__name__)


def cluster_id() -> str:
    """Return the ID that this node writes into markers; "" if clustering is turned off."""
    return conf.cluster_id() if conf.is_enabled() else ""


def owner_named(node_id: str) -> Owner:
    """Return whether the node that a marker names is running, dead, or unknown in this region.

    Raises:
        DiskError: This node is not an active member of the region yet, and so cannot tell.
    """
    # The snapshot is this node's view of the region. `rows` has the known nodes by their IDs.
    snapshot = cluster.read_fresh_snapshot()
    member = snapshot.rows.get(node_id)
    refuses_writes = bool(snapshot.closed_because)
    is_still_joining = snapshot.is_copying
    if refuses_writes or is_still_joining:
        raise DiskError(
            f"This disk belongs to the node {node_id}. Only an active member can take it over: "
            "try again when `rs3gw status` shows this node as active."
        )
    if member is None:
        was_removed = any(removal.node_id == node_id for removal in snapshot.removals)
        return Owner.DEAD if was_removed else Owner.UNKNOWN
    if member.state == Lifecycle.LEFT:
        return Owner.DEAD
    return Owner.DEAD if member.liveness == Liveness.FAILED else Owner.RUNNING


def tend() -> None:
    """Take this node's former disks back, and write its present proof into the markers.

    Only a node with peers takes disks back, once it has all the writes that were confirmed before
    it joined.

    `disk_jobs` calls this whenever the disks' states have changed, because a disk may be mounted
    only after the node has joined.
    """
    if cluster.peers() and cluster.self_info().has_all_writes:
        take_back()
    _update_markers()


def take_back() -> None:
    """Use this node's own disks again, after the node has lost its data directory.

    The node's list of disks was lost too, so the node has refused these disks as unknown at first.
    A disk that cannot be added is logged and skipped.
    """
    for disk in disk_list.all_disks():
        # Look for a disk that has a marker although the node's list of disks records none.
        # `has_marker` is what the list records, and `marker_at` reads the disk itself.
        is_candidate = disk.state == DiskState.REFUSED and not disk.has_marker
        marker = disk_probes.marker_at(disk) if is_candidate else None
        if not marker:
            continue
        try:
            if _is_own(disk.path, marker):
                disk_changes.add(disk.path)
                logger.info("the disk %s is used again, with the files that it has", disk.path)
        except (DiskError, OSError) as error:
            logger.warning("the disk %s cannot be taken back: %s", disk.path, error)


def _is_own(path: str, marker: Marker) -> bool:
    """Return whether a marker names this node and region, and a disk ID that is not listed yet."""
    if marker.node_id != identity.load().node_id:
        return False
    if disk_list.find(marker.disk_id):
        return False
    return used_disks.is_from_this_region(path, marker)


def _update_markers() -> None:
    """Give each working disk the present proof, which changes with the node's secrets."""
    for disk in disk_list.all_disks():
        marker = disk_probes.marker_at(disk) if disk.is_working else None
        if marker is None or marker.disk_id != disk.id:
            continue
        wanted = disk_probes.with_own_proof(marker)
        cluster_ids = {*disk.cluster_ids, marker.cluster_id, wanted.cluster_id} - {""}
        # The next check of the disk reports a failure.
        with suppress(OSError):
            disk_list.update_disk(disk.id, cluster_ids=tuple(sorted(cluster_ids)))
            if wanted != marker:
                disk_folder(disk).run(partial(disk_probes.store_marker, disk.path, wanted))
