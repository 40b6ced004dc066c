"""Detects whether the index has changed since its backups on the node's disks were made.

The index is the metadata of all objects, in the database. Each backup remembers two fingerprints,
`mark` and `basis`, which are compared with their current values. A changed mark means that a backup
should follow some time, since the journal of changed rows covers the gap. A changed basis means
that a backup is needed at once.

The table `storage_clockshard` has a row for each shard of the event log, and each change of an
object or a setting updates one of these rows. `position` is the shard's place in the log, `actor`
is its writer's ID, and `hlc` is its timestamp from a hybrid logical clock.
"""

import hashlib

from django.conf import settings

from rs3gw.backup import row_changes, tables
from rs3gw.backup_status import index_copies
from rs3gw.common import database, hlc
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.storage.disks import disk_list


@cached_while_quiet
def mark() -> str:
    """Return a fingerprint that changes with objects and settings, but not with a backup.

    The decorator caches the result until the next database commit that concerns it.
    """
    log = database.fetch_all("SELECT actor, position FROM storage_clockshard ORDER BY shard", ())
    return _digest(log, row_changes.progress())


def newest_at() -> float:
    """Return the Unix time of the last change of an object or a setting."""
    [(stamp,)] = database.fetch_all("SELECT MAX(hlc) FROM storage_clockshard", ())
    return hlc.physical_ms(stamp or 0) / 1000


def basis(copy_count: int) -> str:
    """Return a fingerprint of the facts that only a backup's manifest records, and no journal.

    These are the secrets, the working disks, the number of backups and the database's schema.
    """
    secrets = settings.SECRET_KEY, settings.RS3GW_CLUSTER_SECRET, settings.RS3GW_KEYRING
    disks = sorted(
        (disk.id, disk.path, disk.use) for disk in disk_list.all_disks() if disk.is_working
    )
    return _digest(secrets, disks, copy_count, tables.last_migrations(), settings.RS3GW_HAS_OWN_KEY)


def _digest(*values: object) -> str:
    return hashlib.sha256(repr(values).encode()).hexdigest()[:32]


def follower(disk_id: str) -> str:
    """Return the name under which a disk's backup is registered with `row_changes`.

    `row_changes` records updated and deleted rows only while a backup, its "follower", needs them.
    """
    return f"disk-{disk_id}"


def followers() -> list[str]:
    """Return the follower name of each disk that has a backup."""
    return list(map(follower, index_copies.load().copies))
