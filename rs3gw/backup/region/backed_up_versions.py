"""Turns a row of a backup's index into an object again."""

import json
from contextlib import suppress
from dataclasses import replace

from replication.log.errors import WriteIndeterminate
from replication.log.writes import bucket_consistency, object_writes
from rs3gw.backup.core.region_format import Row
from rs3gw.common.crypto import keyring, named_keys
from rs3gw.common.errors import SealError
from rs3gw.s3.objects import admin_actions
from rs3gw.storage import rows
from rs3gw.storage.core.copy_wanted import HERE, is_removed
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

_COLUMNS = [name.strip(' "') for name in rows.ENTRY_COLUMNS.split(",")]
# Stored before 807d75d1: a row may lack these.
_DEFAULTS: Row = {"origin_region": "", "settles": {}, "placing": HERE}


def is_current(row: Row) -> bool:
    return bool(row["is_latest"] and row["state"] == "live" and not is_removed(row["placing"]))


def to_entry(row: Row) -> Entry:
    # A wrong checksum would be reported for this node's row with that ID.
    values = map({**_DEFAULTS, **row, "listed_sum": None, "entry_sum": None}.get, _COLUMNS)
    entry = rows.to_entry([json.dumps(v) if isinstance(v, dict | list) else v for v in values])
    return replace(entry, headers=replace(entry.headers, tier="", kept={}, original={}))


def write_again(
    bucket: Bucket, entry: Entry, condition: object_writes.Condition | None = None
) -> None:
    """Write a new version with the same bodies, which this node must have."""
    if "key" in (encryption := entry.headers.encryption):
        # Raises if the key of that time is gone.
        keyring.unwrap(encryption["key_id"], encryption["key"])
    elif named_keys.protects(encryption):
        _require_not_erased(encryption)
    bucket_consistency.preflight(bucket)
    headers = admin_actions.headers_of_copy(bucket, entry, None, bucket, entry.key)
    # A write that times out is stored here, and the other nodes get it later.
    with suppress(WriteIndeterminate):
        object_writes.copy_object(
            bucket=bucket, key=entry.key, source=entry, headers=headers, condition=condition
        )


def _require_not_erased(encryption: named_keys.Encryption) -> None:
    """A disabled key may come back, so its version is better than one whose bytes are lost."""
    named_keys.service().require_known(encryption)
    try:
        named_keys.service().unwrap(encryption)
    except SealError as error:
        if error.code == "KMS.NotFoundException":
            raise
