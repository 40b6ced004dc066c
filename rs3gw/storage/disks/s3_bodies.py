"""This node's bodies at an S3 endpoint, if one is configured.

S3 has no locks or renames. So empty marker files in the data directory keep a delete from removing
a body that is written again at the same time.

`s3-unneeded/<sha256>` says that the body has been unused since the file's time.
`s3-deleting/<sha256>` says that a delete has begun. For one grace period after that, a new body
with this hash stays a local file, in case the endpoint deletes late.

A writer checks for the second marker before and after its upload, and renews the first. The
collector renames the first marker to the second, and then checks its age again.
"""

import contextlib
import hashlib
import logging
import os
from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from pathlib import Path
from typing import TYPE_CHECKING

from django.conf import settings

from rs3gw.common import clock, identity, node_confirmation, path_checks, process_state
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment.body_endpoint import BodyEndpoint
from rs3gw.storage.disks import blind_periods
from rs3gw.storage.disks.body_folders import BodyFile, Folder, Wait
from rs3gw.storage.errors import BodyStoreRefused, StoredBodyMismatch

if TYPE_CHECKING:
    from rs3gw.storage.disks.s3_body_client import S3Endpoint

logger = logging.getLogger(__name__)
SWEEPS_IN_GRACE = 4


def endpoint() -> S3Endpoint | None:
    """Return the S3 endpoint for bodies; None if there is none.

    Raises:
        BodyStoreDown: It has not answered since this process started.
        BodyStoreRefused: It refuses this node, or another node has its bodies there.
    """
    config = settings.RS3GW_BODY_ENDPOINT
    return None if config is None else _open_endpoint(config)


@process_state.resettable
@lru_cache(maxsize=1)
def _open_endpoint(config: BodyEndpoint) -> S3Endpoint:
    # Import boto3 only if it is needed: it takes time and memory.
    from rs3gw.storage.disks.s3_body_client import S3Endpoint

    store = S3Endpoint(config, identity.load().node_id)
    _claim(store)
    return store


def _claim(store: S3Endpoint) -> None:
    """Mark the node's folder at the endpoint as its own; raise if it is another node's."""
    node_id = identity.load().node_id
    # This id survives a lost disk, and differs for another node with the same name.
    purpose = f"owner of bodies/{settings.RS3GW_REGION}/{node_id}"
    own_id, *former_ids = (secretbox.derive_key(s, purpose).hex() for s in secretbox.node_secrets())
    owner = store.owner()
    if owner not in {"", own_id, *former_ids}:
        reason = (
            f"{store} holds the bodies of another node that is called {node_id}, or of this node "
            "from before its RS3GW_SECRET_KEY or RS3GW_REGION changed. Set another prefix in "
            "RS3GW_BODY_STORE_URL; or, if no other node uses it, delete the object "
            f"{store.owner_key} and start again."
        )
        logger.error(reason)
        _open_endpoint.cache_clear()
        raise BodyStoreRefused(reason)
    if owner != own_id and node_confirmation.is_confirmed():
        if not owner and next(store.names(), None):
            # Nothing says whose these bodies are, so those that the index lacks must be kept.
            blind_periods.record_used_disk(blind_periods.BODY_STORE)
        store.claim(own_id)


def upload(sha256: str, folder: Folder, path: Path) -> bool:
    """Store a file at the endpoint; return False when it must stay a file of this node.

    Raises:
        BodyStoreDown: The endpoint has not confirmed it.
        DiskTimeout: The folder's disk is slow or hangs.
    """
    store = endpoint() if node_confirmation.is_confirmed() else None
    if store is None or is_being_deleted(sha256):
        return False
    try:
        open_file = partial(BodyFile, folder, path, wait=Wait.IF_FEW)
        with folder.run(open_file, wait=Wait.IF_FEW) as file:
            store.put(sha256, file)
    except StoredBodyMismatch:
        # Keep the local file; the endpoint is not tried again during the grace period.
        _delete(store, sha256)
        return False
    reset_age(sha256)
    return not is_being_deleted(sha256)


def size_of(sha256: str) -> int | None:
    """Return the size of a body at the endpoint; None if it is missing or being deleted."""
    store = endpoint()
    if store is None:
        return None
    body = store.find(sha256)
    return None if body is None or is_being_deleted(sha256) else body.size_bytes


def open_range(
    sha256: str, size_bytes: int, start: int, length: int
) -> tuple[Iterator[bytes], str]:
    """Begin to read a range of a body of that size, as `S3Endpoint.open_range` does."""
    store = endpoint()
    if store is None or length <= 0:
        return iter(()), ""
    return store.open_range(sha256, size_bytes, start, length)


def read_whole(sha256: str) -> Iterator[bytes] | None:
    """Return the bytes of a body at the endpoint, None when it is not there."""
    size_bytes = size_of(sha256)
    return None if size_bytes is None else open_range(sha256, size_bytes, 0, size_bytes)[0]


def is_intact(sha256: str) -> bool:
    """Return whether the endpoint has a body, by reading all of it."""
    chunks, digest = read_whole(sha256), hashlib.sha256()
    for chunk in chunks or ():
        digest.update(chunk)
    return chunks is not None and digest.hexdigest() == sha256


def iter_body_names(after: str = "") -> Iterator[str]:
    """Yield the names of the bodies at the endpoint that come after `after`, in order."""
    store = endpoint()
    if store is not None:
        yield from store.names(after)


def reset_age(sha256: str) -> None:
    """Reset the age of a body, so that the collector keeps it for another grace period."""
    if settings.RS3GW_BODY_ENDPOINT is not None:
        with contextlib.suppress(FileNotFoundError):
            os.utime(_unused_marker(sha256))


def is_being_deleted(sha256: str) -> bool:
    return path_checks.exists(_deleting_marker(sha256))


def mark_unused(sha256: str) -> None:
    """Let the collector look at a body after the grace period, unless it is marked already."""
    if not path_checks.exists(_unused_marker(sha256)):
        _touch(_unused_marker(sha256))


def mark_used(sha256: str) -> None:
    _unused_marker(sha256).unlink(missing_ok=True)


def unused_since(sha256: str) -> float | None:
    with contextlib.suppress(FileNotFoundError):
        return _unused_marker(sha256).stat().st_mtime
    return None


def drop(sha256: str, *, older_than: float) -> bool:
    """Delete a body unless it arrived after `older_than` (Unix seconds); return if it is gone."""
    store = endpoint()
    body = None if store is None else store.find(sha256)
    if store is None or body is None:
        return True
    if clock.now() - body.age_seconds >= older_than:
        return False
    # From now on, a new copy stays a local file. Check whether one arrived before.
    was_marked, is_old = is_being_deleted(sha256), False
    _touch(_deleting_marker(sha256))
    try:
        body = store.find(sha256)
        is_old = body is None or clock.now() - body.age_seconds < older_than
    finally:
        if not is_old and not was_marked:
            _deleting_marker(sha256).unlink(missing_ok=True)
    if not is_old:
        return False
    _delete(store, sha256)
    return True


def quarantine(sha256: str, target: Path) -> bool:
    """Move a damaged body to a file; return False if it is intact after all, or gone."""
    store, mark = endpoint(), _deleting_marker(sha256)
    if store is None or path_checks.exists(mark) or not node_confirmation.is_confirmed():
        return False
    # From now on, a new copy stays a local file. Check whether one arrived before.
    _touch(mark)
    body = store.find(sha256)
    size_bytes = 0 if body is None else body.size_bytes
    digest = hashlib.sha256()
    with target.open("wb") as file:
        for chunk in open_range(sha256, size_bytes, 0, size_bytes)[0]:
            digest.update(chunk)
            file.write(chunk)
    if body is None or digest.hexdigest() == sha256:
        target.unlink()
        mark.unlink(missing_ok=True)
        return False
    _delete(store, sha256)
    return True


def _delete(store: S3Endpoint, sha256: str) -> None:
    """Delete a body without endangering a new copy that arrives meanwhile."""
    _touch(_deleting_marker(sha256))
    store.delete(sha256)
    _touch(_deleting_marker(sha256))
    _unused_marker(sha256).unlink(missing_ok=True)


def delete_unused(sha256: str, cutoff: float, is_needed: Callable[[str], bool]) -> bool:
    """Delete a body that has been marked as unused since before `cutoff`; return if it is gone."""
    store = endpoint()
    if store is None or not _mark_for_deletion(sha256, cutoff, is_needed):
        return False
    # If the delete fails, this marker has it tried again.
    _touch(_unused_marker(sha256))
    _delete(store, sha256)
    return True


def tidy(*, now: float, grace_seconds: float) -> list[str]:
    """Remove old markers and uploads if that is due, and return the bodies marked as unused."""
    store, swept = endpoint(), _unused_marker("swept")
    if store is None:
        return []
    if _is_marker_older(swept, now - grace_seconds / SWEEPS_IN_GRACE, or_absent=True):
        # Two nodes of one name may have claimed the folder at the same moment.
        _claim(store)
        for mark in path_checks.matching(_deleting_marker("")):
            if _is_marker_older(mark, now - grace_seconds):
                mark.unlink(missing_ok=True)
        _touch(swept)
        store.abort_old_uploads(clock.utcnow())
    return [mark.name for mark in swept.parent.iterdir() if mark != swept]


def _mark_for_deletion(sha256: str, cutoff: float, is_needed: Callable[[str], bool]) -> bool:
    """Mark a body that has been unneeded since before `cutoff`; return whether it was."""
    unneeded, deleting = _unused_marker(sha256), _deleting_marker(sha256)
    if not _is_marker_older(unneeded, cutoff):
        return False
    deleting.parent.mkdir(exist_ok=True)
    unneeded.replace(deleting)
    # It may have been renewed or used since the check.
    if _is_marker_older(deleting, cutoff) and not is_needed(sha256):
        return True
    _touch(unneeded)
    deleting.unlink(missing_ok=True)
    return False


def _unused_marker(sha256: str) -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "s3-unneeded" / sha256


def _deleting_marker(sha256: str) -> Path:
    return Path(settings.RS3GW_DATA_DIR) / "s3-deleting" / sha256


def _touch(mark: Path) -> None:
    mark.parent.mkdir(exist_ok=True)
    mark.touch()


def _is_marker_older(mark: Path, cutoff: float, *, or_absent: bool = False) -> bool:
    try:
        return mark.stat().st_mtime < cutoff
    except FileNotFoundError:
        return or_absent
