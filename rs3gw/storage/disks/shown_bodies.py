"""Remembers which bodies a paired region has shown that it possesses, until their objects arrive.

A body is the stored bytes of an object, named by their SHA-256. A paired region is another cluster
that replicates objects to this one, and sends each body ahead of its object. It may replicate an
object only if it really has the object's body, because knowing a hash must not give access to bytes
that are stored here. The region *shows* a body by sending its bytes, or a proof that can be
computed only from the bytes. This module keeps a mark for each such pair of a region and a body.

A mark is an empty file in the data directory's folder `incoming`. So every process of the node sees
the mark. The module `abandoned_files` deletes a mark that has not been touched for a grace period,
the same as for an unused body. A mark is not synced to the disk: if it is lost, the region shows
the body once more.
"""

import hashlib
import logging
import os
from contextlib import suppress
from pathlib import Path

from rs3gw.storage.disks.abandoned_files import SHOWN_PREFIX
from rs3gw.storage.disks.body_folders import data_folder

logger = logging.getLogger(__name__)
# The length of a digest in a file's name. Nobody can find a second text with the same 128 bits.
DIGEST_BYTES = 16


def add(region: str, sha256: str) -> None:
    """Mark that a region has all bytes of a body. The caller must have verified that.

    If the mark cannot be written, that is only logged.
    """
    path = _path(region, sha256)
    try:
        path.parent.mkdir(mode=0o700, exist_ok=True)
        path.touch(mode=0o600)
    except OSError as error:
        logger.warning("%s has to send the body %s again: %s", region, sha256, error)


def renew(region: str, sha256: str) -> bool:
    """Return whether a body is marked for a region, and if so, begin the grace period anew."""
    try:
        os.utime(_path(region, sha256))
    except OSError:
        return False
    return True


def remove(region: str, sha256: str) -> None:
    """Remove the mark of a body for a region, if there is one."""
    with suppress(OSError):
        _path(region, sha256).unlink()


def name_digest(text: str) -> str:
    """Return a digest of a text from another region, which is safe to use in a file's name."""
    return hashlib.blake2b(text.encode(errors="replace"), digest_size=DIGEST_BYTES).hexdigest()


def _path(region: str, sha256: str) -> Path:
    """Return the path of the mark for a region and a body."""
    digest = name_digest(f"{region}/{sha256}")
    return data_folder().incoming / f"{SHOWN_PREFIX}{digest}"
