"""Tells whether the index has changed since its backups on the disks."""

import hashlib

from django.conf import settings

from rs3gw.backup import row_changes
from rs3gw.backup_status import index_copies
from rs3gw.common import database
from rs3gw.common.commit_detection import cached_while_quiet


def mark() -> str:
    """Return a text that changes with objects, settings and secrets, but not with a backup."""
    secrets = settings.SECRET_KEY, settings.RS3GW_CLUSTER_SECRET, settings.RS3GW_KEYRING
    return hashlib.sha256(repr((_positions(), secrets)).encode()).hexdigest()[:32]


@cached_while_quiet
def _positions() -> object:
    log = database.fetch_all("SELECT actor, position FROM storage_clockshard ORDER BY shard", ())
    return log, row_changes.progress()


def may_need_file(unused_since: float) -> bool:
    """Return whether a backup, or one that is being made, may still have the file's object."""
    copies = index_copies.load().copies.values()
    return any(one.made_at <= unused_since and one.mark != mark() for one in copies)


def follower(disk_id: str) -> str:
    return f"disk-{disk_id}"


def followers() -> list[str]:
    return list(map(follower, index_copies.load().copies))
