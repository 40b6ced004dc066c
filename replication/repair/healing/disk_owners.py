"""Lets a member take back the disks in its settings once it has copied the region's index."""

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
    return conf.cluster_id() if conf.is_enabled() else ""


def owner_named(node_id: str) -> Owner:
    snapshot = cluster.read_fresh_snapshot()
    row = snapshot.rows.get(node_id)
    if snapshot.closed_because or snapshot.is_copying:
        raise DiskError(
            f"This disk belongs to the node {node_id}. Only an active member can take it over: "
            "try again when `rs3gw status` shows this node as active."
        )
    if row is None:
        was_removed = any(removal.node_id == node_id for removal in snapshot.removals)
        return Owner.DEAD if was_removed else Owner.UNKNOWN
    if row.state == Lifecycle.LEFT:
        return Owner.DEAD
    return Owner.DEAD if row.liveness == Liveness.FAILED else Owner.RUNNING


def tend() -> None:
    """Call this when the disks have changed: one may have been mounted after the node joined."""
    if cluster.peers() and cluster.self_info().has_all_writes:
        take_back()
        _update_markers()


def take_back() -> None:
    """Use the disks in the settings that an earlier data directory of this member has written."""
    for disk in disk_list.all_disks():
        is_waiting = disk.state == DiskState.REFUSED and not disk.has_marker
        if not is_waiting or not (marker := disk_probes.marker_at(disk)):
            continue
        try:
            if _is_own(disk.path, marker):
                disk_changes.add(disk.path)
                logger.info("the disk %s is used again, with the files that it has", disk.path)
        except (DiskError, OSError) as error:
            logger.warning("the disk %s cannot be taken back: %s", disk.path, error)


def _is_own(path: str, marker: Marker) -> bool:
    if marker.node_id != identity.load().node_id or disk_list.find(marker.disk_id):
        return False
    return used_disks.is_from_this_region(path, marker)


def _update_markers() -> None:
    """Name the cluster in markers stored up to 0.4.0, and after its secret was changed."""
    for disk in disk_list.all_disks():
        marker = disk_probes.marker_at(disk) if disk.is_working else None
        if marker and marker.disk_id == disk.id and marker.cluster_id != cluster_id():
            # The next probe reports a disk that fails.
            with suppress(OSError):
                disk_folder(disk).run(partial(disk_probes.write_marker, disk, marker.node_id))
