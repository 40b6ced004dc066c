"""Applies the deletions that Silo, a fork of MinIO, records in its IAM files.

The IAM files are the JSON records of users, groups, policies and keys that an import from MinIO
reads. A "mapping" attaches policies to a user or a group. The import must not revive rights that
Silo had revoked.

Silo keeps a file with the field `deleted` for each deleted user, key, group, policy and mapping. If
the name of a user or a group is used again, its field `revokedBefore` has the time of the deletion,
and the memberships, policy mappings and service accounts from before that time are void.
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
    """
    revocations = (one.get("revokedBefore") or ZERO_TIME for one in principals)
    return all(
        revoked_at == ZERO_TIME or _exact_time(granted_at) > _exact_time(revoked_at)
        for revoked_at in revocations
    )


def is_key_revoked(claims: Record, user: Record) -> bool:
    """Return whether a service account belongs to an earlier, deleted user of the same name."""
    seen_revocation = claims.get("siloParentRevocation")
    return _exact_time(seen_revocation) < _exact_time(user.get("revokedBefore"))


def _exact_time(text: str | None) -> tuple[datetime, int]:
    """Parse a timestamp into whole seconds and nanoseconds; a missing timestamp is the zero time.

    Silo's changes can be one nanosecond apart, and `datetime` keeps only microseconds.
    """
    text = text or ZERO_TIME
    fraction = _FRACTION.search(text)
    nanoseconds = int(fraction[1].ljust(9, "0")) if fraction else 0
    return datetime.fromisoformat(_FRACTION.sub("", text)), nanoseconds
