"""Detects whether the index has changed since its backups on the node's disks were made.

The index is the metadata of all objects, in the database. Between two backups, a journal records
the changed rows. Each backup remembers two fingerprints, which are compared with their current
values:

- `mark` covers objects and settings. If it has changed, the next backup can wait a while, because
  the journal has those changes.
- `basis` covers facts that the journal does not record. If it has changed, a backup is due at once.

Each change of an object or a setting is an event in a log, which is split into shards. The table
`storage_clockshard` has a row for each shard, which each event updates: `position` says how far the
shard has got, `actor` is its writer's ID, and `hlc` is a timestamp from a hybrid logical clock.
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

    The decorator caches the result until a database commit may have changed it.
    """
    shards = database.fetch_all("SELECT actor, position FROM storage_clockshard ORDER BY shard", ())
    # These numbers change when rows of the large tables are added, updated or deleted.
    table_counters = row_changes.progress()
    return _digest(shards, table_counters)


def newest_at() -> float:
    """Return the Unix time of the last change of an object or a setting; 0 if there was none."""
    [(stamp,)] = database.fetch_all("SELECT MAX(hlc) FROM storage_clockshard", ())
    return hlc.physical_ms(stamp or 0) / 1000


def basis(copy_count: int) -> str:
    """Return a fingerprint of the facts that a backup records, but the journal does not.

    These are the secrets, the working disks, the number of backups (`copy_count`), and the
    database's schema.
    """
    secrets = settings.SECRET_KEY, settings.RS3GW_CLUSTER_SECRET, settings.RS3GW_KEYRING
    disks = sorted(
        (disk.id, disk.path, disk.use) for disk in disk_list.all_disks() if disk.is_working
    )
    return _digest(secrets, disks, copy_count, tables.last_migrations())


def _digest(*values: object) -> str:
    return hashlib.sha256(repr(values).encode()).hexdigest()[:32]


def follower(disk_id: str) -> str:
    """Return the name under which a disk's backup is registered with `row_changes`.

    `row_changes` records updated and deleted rows only while a backup, its "follower", needs them.
    """
    return f"disk-{disk_id}"


def followers() -> list[str]:
    """Return the follower name of each disk that has a backup."""
    backups_by_disk_id = index_copies.load().copies
    return [follower(disk_id) for disk_id in backups_by_disk_id]
