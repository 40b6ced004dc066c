"""Applies the deletions that Silo, a fork of MinIO, records in its IAM files.

The IAM files are the JSON records of users, groups, policies and keys that an import from MinIO
reads. A "mapping" attaches policies to a user or a group. The import must not revive rights that
Silo had revoked.

Silo keeps a file with the field `deleted` for each deleted user, key, group, policy and mapping. If
the name of a user or a group is used again, its field `revokedBefore` has the time of the deletion,
and the memberships, policy mappings and service accounts from before that time are void. Such a
deletion is a "revocation". A service account is an access key that belongs to a user.

`ZERO_TIME` is the timestamp of the year 1 that Go writes for a time that is not set.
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

    A grant is valid if it is newer than the last deletion of each user or group in `principals`.
    MinIO records no deletions, so all its grants are valid.

    Args:
        granted_at: When the membership or the mapping was made; None if that is not recorded.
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
        claims: The fields of the service account's token. Silo notes in them the user's last
            revocation at the time when the account was made.
        user: The present record of the user to whom the account belongs.
    """
    revocation_known_to_key = _exact_time(claims.get("siloParentRevocation"))
    last_revocation = _exact_time(user.get("revokedBefore"))
    return revocation_known_to_key < last_revocation


def _exact_time(text: str | None) -> tuple[datetime, int]:
    """Parse a timestamp into whole seconds and nanoseconds; a missing timestamp is the zero time.

    Silo's changes can be one nanosecond apart, and `datetime` keeps only microseconds.
    """
    text = text or ZERO_TIME
    fraction = _FRACTION.search(text)
    fraction_digits = fraction.group(1) if fraction else ""
    nanoseconds = int(fraction_digits.ljust(9, "0"))
    return datetime.fromisoformat(_FRACTION.sub("", text)), nanoseconds
