"""Moves bodies from files to the S3 endpoint or back, as `RS3GW_BODY_STORE` says.

Reads find a body in either place, so a move can stop and start again at any time.
"""

import logging
import random
from collections.abc import Iterator
from contextlib import suppress
from itertools import takewhile

from django.conf import settings

from rs3gw.common import clock, stopping
from rs3gw.storage import commit, rows
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks import blobs, body_locations, body_references, body_upkeep, s3_bodies
from rs3gw.storage.disks.body_locations import ENDPOINT_ID
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.errors import BodyStoreDown

logger = logging.getLogger(__name__)


def move_all() -> Iterator[int]:
    """Move the bodies that are in the wrong place; yield the size of each, 0 if it stays.

    It starts at a random hash, so that many short runs cover all bodies.

    Raises:
        BodyStoreDown: The endpoint does not respond.
    """
    if settings.RS3GW_BODY_ENDPOINT is None:
        return
    is_to_endpoint = settings.RS3GW_BODY_STORE == "s3"
    move = _move_to_endpoint if is_to_endpoint else _copy_to_disk
    middle = f"{random.randrange(256):02x}"
    for disk_id in body_locations.working_ids():
        if (disk_id != ENDPOINT_ID) == is_to_endpoint:
            yield from map(move, body_locations.names_on(disk_id, middle))
            yield from map(
                move, takewhile(lambda name: name < middle, body_locations.names_on(disk_id, ""))
            )


def move_with_time_limit(seconds_max: float) -> None:
    """Move bodies for a while; if the endpoint does not respond, a later run continues."""
    ends_at = clock.monotonic() + seconds_max
    with suppress(BodyStoreDown):
        for _ in move_all():
            if clock.monotonic() > ends_at or stopping.is_stopping():
                return


def _move_to_endpoint(sha256: str) -> int:
    """Send the file of a body to the endpoint and delete it. Pieces stay on their disks."""
    if not is_hash(sha256):
        return 0
    folder = body_locations.locate(sha256)
    path, status = folder.file_path(sha256), blobs.file_status(sha256)
    if status is None or not body_references.is_referenced(sha256):
        return 0
    try:
        if not s3_bodies.upload(sha256, folder, path):
            return 0
        body_locations.record(ENDPOINT_ID, sha256, status.st_size)
        body_locations.delete_spare_copy(folder, sha256)
    except FileNotFoundError, DiskTimeout:
        return 0
    except BodyStoreDown:
        reading = body_upkeep.verify_file(sha256)
        if reading is not None and reading.problem:
            # The file is damaged; the scrub repairs it.
            return 0
        raise
    return status.st_size


def _copy_to_disk(sha256: str) -> int:
    """Copy a body to the disk; the collector deletes the other copy after the grace period."""
    if not body_references.is_referenced(sha256):
        return 0
    chunks = s3_bodies.read_whole(sha256)
    if chunks is None:
        return 0
    staged = blobs.stage_raw(chunks)
    if staged.sha256_hex != sha256:
        staged.discard()
        logger.warning("the body %s is damaged at the endpoint, and is not moved", sha256)
        return 0
    small = staged.inline
    if small is not None:
        commit.run(lambda: rows.upsert_inline(sha256, small))
        s3_bodies.mark_unused(sha256)
        body_locations.forget(ENDPOINT_ID, [sha256])
    staged.install()
    return staged.size_bytes
