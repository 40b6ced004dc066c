"""Derives the key that encrypts the journal.

A node can keep an encrypted backup of its database on its object disks, with a journal of the later
changes. The backup's key, the disk key, is derived from the node's secret key, and the journal's
key is derived from the disk key. So whoever can open the backup can open the journal.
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
        id: The public name of the key. The backups with the same disk key have the same ID.
        cipher_key: The key for AES-GCM.
    """

    id: str
    cipher_key: bytes


def of_disk_key(disk_key: str) -> JournalKey:
    """Return the key of the journal that continues the backups with this disk key."""
    return JournalKey(key_id(disk_key, STORE_ID), secretbox.derive_key(disk_key, "journal"))


def current() -> JournalKey:
    """Return the key with which this node writes its journal now."""
    return _of_secret_key(settings.SECRET_KEY)


@lru_cache(maxsize=8)
def _of_secret_key(secret_key: str) -> JournalKey:
    """Derive the journal's key from a node's secret key; cached, as each record needs it."""
    return of_disk_key(index_copies.key(secret_key))
