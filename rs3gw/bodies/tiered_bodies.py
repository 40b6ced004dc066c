"""Queries about bodies that were moved to a storage class, for the log and for healing."""

from collections.abc import Iterator

from rs3gw.common import database
from rs3gw.common.slots import Slot
from rs3gw.storage.core.attribute_merging import TIER, TierMark
from rs3gw.storage.models import VersionAttribute

# Given hash, size, start and length, yields that range from an endpoint, checked, or nothing if no
# endpoint has the body. Raises `BodyMissing` if the endpoint is silent or its copy is damaged.
read: Slot[[str, int, int, int], Iterator[bytes]] = Slot()

_VERSIONS = (
    "SELECT actor, seq FROM storage_objectversion WHERE sha256 = %s AND NOT (sha256 = '') "
    "UNION ALL SELECT actor, seq FROM storage_objectversion v "
    "JOIN storage_partreference p ON p.version_id = v.id WHERE p.sha256 = %s"
)
_MOVED = (
    "EXISTS (SELECT 1 FROM storage_versionattribute a WHERE a.actor = n.actor AND a.seq = n.seq "
    "AND a.name = 'tier' AND CAST(a.value AS TEXT) LIKE %s)"
)
_HAS_UID = '%"uid"%'
_ON_DISKS = (
    f"SELECT 1 FROM ({_VERSIONS}) n WHERE NOT {_MOVED} "  # noqa: S608  (our own text)
    "UNION ALL SELECT 1 FROM storage_uploadpart WHERE sha256 = %s "
    "UNION ALL SELECT 1 FROM storage_keptbody WHERE sha256 = %s LIMIT 1"
)
_ONE_MOVED = f"SELECT actor, seq FROM ({_VERSIONS}) n WHERE {_MOVED} LIMIT 1"  # noqa: S608


def is_needed_on_disk(sha256: str) -> bool:
    """Return whether anything that was not moved needs a body: objects share equal bodies."""
    return database.fetch_one(_ON_DISKS, (sha256, sha256, _HAS_UID, sha256, sha256)) is not None


def find_tiered_version(sha256: str) -> tuple[int, int] | None:
    """Return the dot of a moved version that has this body."""
    found = database.fetch_one(_ONE_MOVED, (sha256, sha256, _HAS_UID))
    return None if found is None else (found[0], found[1])


def tier_mark(actor: int, seq: int) -> TierMark:
    found = VersionAttribute.objects.filter(actor=actor, seq=seq, name=TIER).first()
    return TierMark.from_json({} if found is None else found.value)
