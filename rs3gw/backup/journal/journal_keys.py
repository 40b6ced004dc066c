"""Derives the key that encrypts the journal of a node's database.

A node can keep encrypted backups of its database (the index) on the disks that hold its objects.
The journal records the changes since a backup. There are three keys, each derived from the one
before it:

1. The secret key is the node's `SECRET_KEY`.
2. The disk key encrypts the backups. It is the same for all disks of the node.
3. The journal key encrypts the journal. So whoever can open a backup can open its journal.

The code that writes the journal calls `current`. The code that replays a journal is given the disk
keys of the backups, and calls `of_disk_key`.
"""

from functools import lru_cache
from typing import NamedTuple

from django.conf import settings

from rs3gw.backup.disk_layout import STORE_ID
from rs3gw.backup.packs.pack_store import key_id
from rs3gw.backup_status import index_copies
from rs3gw.common.crypto import secretbox


class JournalKey(NamedTuple):
    """The encryption key of a journal.

    Attributes:
        id: A fingerprint of the disk key, which is not secret. The backups that this disk key
            encrypts carry the same fingerprint.
        cipher_key: The key for AES-GCM.
    """

    id: str
    cipher_key: bytes


def of_disk_key(disk_key: str) -> JournalKey:
    """Return the key of the journal that continues the backups with this disk key."""
    # `key_id` computes the fingerprint from a key and the ID of a set of backups. The backups on
    # the disks always have the ID `STORE_ID`.
    return JournalKey(
        id=key_id(disk_key, STORE_ID),
        cipher_key=secretbox.derive_key(disk_key, purpose="journal"),
    )


def current() -> JournalKey:
    """Return the key with which this node writes its journal now."""
    return _of_secret_key(settings.SECRET_KEY)


@lru_cache(maxsize=8)
def _of_secret_key(secret_key: str) -> JournalKey:
    """Derive the journal key from a secret key; cached, as every journal record needs the key."""
    # `index_copies` is the module for the backups on the disks.
    disk_key = index_copies.key(secret_key)
    return of_disk_key(disk_key)
