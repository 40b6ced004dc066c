"""Records the bodies that a region has named although they were here already.

It is not asked for such bytes, so it may know only their hash. Its version must not entitle it to
fetch them, not even after the object that had them first is gone.
"""

from collections.abc import Container
from typing import TypedDict

from replication.core.events import ReplicationEvent
from replication.log import entry_conversion, registers
from replication.log.writes.register_writes import write_register
from rs3gw.common import database
from rs3gw.storage import conflicts

_OF_OTHERS = (
    "SELECT 1 FROM storage_objectversion "
    "WHERE sha256 = %s AND NOT (sha256 = '') AND origin_region <> %s "
    "UNION ALL SELECT 1 FROM storage_partreference p "
    "JOIN storage_objectversion v ON v.id = p.version_id "
    "WHERE p.sha256 = %s AND v.origin_region <> %s "
    "UNION ALL SELECT 1 FROM storage_uploadpart WHERE sha256 = %s "
    "UNION ALL SELECT 1 FROM storage_keptbody WHERE sha256 = %s AND holder NOT LIKE %s LIMIT 1"
)


class Unproven(TypedDict):
    """The name of the register, `REGION/SHA256`, says all."""


UNPROVEN = registers.Kind("unproven-body", Unproven)


def record(region: str, event: ReplicationEvent, *, inline: Container[str]) -> None:
    """Check the bodies of an arriving object, except those whose bytes its batch has."""
    for sha256, _ in entry_conversion.event_bodies(event):
        is_known = sha256 not in inline and _is_here_from_others(region, sha256)
        if is_known and not is_unproven(region, sha256):
            write_register(UNPROVEN, f"{region}/{sha256}", Unproven(), author=region)


def _is_here_from_others(region: str, sha256: str) -> bool:
    values = sha256, region, sha256, region, sha256, sha256, f"{conflicts.HOLDER_PREFIX}%"
    return bool(database.fetch_one(_OF_OTHERS, values)) or any(
        one.origin_region != region for one in conflicts.entries_with_body(sha256)
    )


def is_unproven(region: str, sha256: str) -> bool:
    return UNPROVEN.read(f"{region}/{sha256}") is not None
