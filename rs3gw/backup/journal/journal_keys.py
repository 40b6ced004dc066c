"""The key of the journal follows from that of the backups beside it."""

from functools import lru_cache
from typing import NamedTuple

from django.conf import settings

from rs3gw.backup.disk_layout import STORE_ID
from rs3gw.backup.packs.pack_store import key_id
from rs3gw.backup_status import index_copies
from rs3gw.common.crypto import secretbox


class JournalKey(NamedTuple):
    """`id` is that of the backups with the same disk key."""

    id: str
    cipher_key: bytes


def of_disk_key(disk_key: str) -> JournalKey:
    return JournalKey(key_id(disk_key, STORE_ID), secretbox.derive_key(disk_key, "journal"))


def current() -> JournalKey:
    return _of_secret_key(settings.SECRET_KEY)


@lru_cache(maxsize=8)
def _of_secret_key(secret_key: str) -> JournalKey:
    return of_disk_key(index_copies.key(secret_key))
