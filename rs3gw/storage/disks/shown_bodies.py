"""Remembers another region's proof that it has an object's bytes, until the object arrives.

A body is the stored bytes of an object, named by their SHA-256. Another region (another cluster)
that replicates an object to this region sends the body first, and the object's metadata afterwards.
The metadata names the body only by its hash. Knowing a hash must not give access to bytes that are
stored here, so the object is accepted only if the sender has *shown* the body: it has sent the
bytes, or a proof that can be computed only from the bytes.

This module keeps a *mark* for each pair of a region and a body that the region has shown. The code
that receives bytes or proofs calls `add`. When the object arrives, `body_possession` looks for the
mark with `renew`, and calls `remove` once the object is stored.

A mark is an empty file in the data directory's folder `incoming`, so every process of the node sees
it. The module `abandoned_files` deletes a mark that has not been touched for as long as the grace
period of an unused body. A mark is not flushed to the disk: if a crash loses the mark, the region
shows the body once more.
"""

import hashlib
import logging
import os
from contextlib import suppress
from pathlib import Path

from rs3gw.storage.disks.abandoned_files import SHOWN_PREFIX
from rs3gw.storage.disks.body_folders import data_folder

logger = logging.getLogger(__name__)
# The length of the hash in a file's name. With 128 bits, a sender cannot craft a text that has the
# same hash as the text of an existing mark.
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
    """Return whether a region has shown a body, and if so, restart the mark's grace period."""
    try:
        os.utime(_path(region, sha256))
    except OSError:
        return False
    return True


def remove(region: str, sha256: str) -> None:
    """Remove the mark for a region and a body, if the mark exists."""
    with suppress(OSError):
        _path(region, sha256).unlink()


def name_digest(text: str) -> str:
    """Return a hex hash of a text, so that text from another region never gets into a file's name.

    `partial_bodies` names its files with this function too.
    """
    return hashlib.blake2b(text.encode(errors="replace"), digest_size=DIGEST_BYTES).hexdigest()


def _path(region: str, sha256: str) -> Path:
    """Return the path of the mark for a region and a body."""
    digest = name_digest(f"{region}/{sha256}")
    return data_folder().incoming / f"{SHOWN_PREFIX}{digest}"
