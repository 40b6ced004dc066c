"""Free space of each node's data disk, sent by gossip.

A node that stores objects at an S3 endpoint reports none. Small changes are not stored.
"""

import logging
import shutil

from django.conf import settings

from cluster import selectors
from cluster.models import Node
from rs3gw.common import identity

logger = logging.getLogger(__name__)
SECTION = "disk"
NOTED_SHARE = 0.005
BYTES_MAX = 2**62


def measure() -> tuple[int, int]:
    """Return free and total bytes; like `df`, leave out what is reserved for others."""
    found = shutil.disk_usage(settings.RS3GW_DATA_DIR)
    return found.free, found.used + found.free


def used_share(free_bytes: int, total_bytes: int) -> float:
    return (total_bytes - free_bytes) / max(1, total_bytes)


def produce() -> list[int] | None:
    if settings.RS3GW_BODY_STORE == "s3":
        _forget(identity.load().node_id)
        return None
    free_bytes, total_bytes = measure()
    _note(identity.load().node_id, free_bytes, total_bytes)
    return [free_bytes, total_bytes]


def consume(sender: str, section: object) -> None:
    if section is None:
        _forget(sender)
        return
    space = _read(section)
    if space is None:
        logger.warning("%s sent malformed disk space", sender)
        return
    _note(sender, *space)


def _read(section: object) -> tuple[int, int] | None:
    """Return free and total bytes of a message, None if it is malformed."""
    if not isinstance(section, list) or [type(part) for part in section] != [int, int]:
        return None
    free_bytes, total_bytes = section
    return (free_bytes, total_bytes) if 0 <= free_bytes <= total_bytes <= BYTES_MAX else None


def _forget(node_id: str) -> None:
    row = selectors.snapshot().rows.get(node_id)
    if row is not None and row.disk_total_bytes is not None:
        Node.objects.filter(pk=row.pk).update(disk_free_bytes=None, disk_total_bytes=None)


def _note(node_id: str, free_bytes: int, total_bytes: int) -> None:
    row = selectors.snapshot().rows.get(node_id)
    if row is None:
        return
    change_bytes = abs(free_bytes - (row.disk_free_bytes or 0))
    if row.disk_total_bytes == total_bytes and change_bytes < NOTED_SHARE * total_bytes:
        return
    Node.objects.filter(pk=row.pk).update(disk_free_bytes=free_bytes, disk_total_bytes=total_bytes)
