"""Tells an import which users, keys and rights were revoked in Silo, a fork of MinIO.

An import from MinIO or Silo reads the server's IAM files. These are JSON records of users, groups,
policies, *mappings* (which attach policies to a user or a group) and *service accounts* (access
keys that belong to a user). Silo leaves revoked entries in these files, and the import must not
revive them. Silo shows a deletion in two ways:

- The record of a deleted entry stays, with the field `deleted`.
- If a user or a group is deleted and its name is used again, the new record has the time of the
  deletion in `revokedBefore`. That deletion is a *revocation*: the group memberships, mappings and
  service accounts from before that time are void.

MinIO and Silo are written in Go, which writes an unset time as `ZERO_TIME`, a date in the year 1.
"""

import re
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from rs3gw.importing.minio.core.known_settings import ZERO_TIME

Record = Mapping[str, Any]
# Matches the fraction of a second in a timestamp.
_FRACTION = re.compile(r"\.(\d{1,9})")


def is_deleted(record: Record) -> bool:
    """Return whether a record is the tombstone that Silo leaves for a deleted IAM entry."""
    return bool(record.get("deleted") or record.get("Deleted"))


def is_granted_after_revocation(granted_at: str | None, *principals: Record) -> bool:
    """Return whether a group membership or a policy mapping is still valid in Silo.

    Such a grant is valid if it is newer than the last revocation of each of the `principals`.
    MinIO itself records no revocations, so all its grants are valid.

    Args:
        granted_at: When the membership or the mapping was made. None, for an unrecorded time,
            counts as older than any revocation.
        principals: The records of the users and groups that the grant concerns.
    """
    revocations = (principal.get("revokedBefore") or ZERO_TIME for principal in principals)
    return all(
        revoked_at == ZERO_TIME or _exact_time(granted_at) > _exact_time(revoked_at)
        for revoked_at in revocations
    )


def is_key_revoked(claims: Record, user: Record) -> bool:
    """Return whether a service account belongs to an earlier, deleted user of the same name.

    Args:
        claims: The fields of the service account's token. When Silo creates the account, it notes
            the time of the user's last revocation in `siloParentRevocation`. A later revocation
            makes the account void.
        user: The present record of the user to whom the account belongs.
    """
    revocation_known_to_key = _exact_time(claims.get("siloParentRevocation"))
    last_revocation = _exact_time(user.get("revokedBefore"))
    return revocation_known_to_key < last_revocation


def _exact_time(text: str | None) -> tuple[datetime, int]:
    """Parse a timestamp into a comparable pair: the time in whole seconds, and the nanoseconds.

    Silo's changes can be one nanosecond apart, and `datetime` keeps only microseconds. A missing
    timestamp counts as `ZERO_TIME`.
    """
    text = text or ZERO_TIME
    fraction = _FRACTION.search(text)
    fraction_digits = fraction.group(1) if fraction else ""
    nanoseconds = int(fraction_digits.ljust(9, "0"))
    return datetime.fromisoformat(_FRACTION.sub("", text)), nanoseconds
