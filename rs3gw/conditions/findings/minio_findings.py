"""Findings of a node that shares its drives with MinIO's files."""

from collections.abc import Iterator

from django.conf import settings

from replication.models import TakenBucket
from rs3gw.common.cache import Expiring
from rs3gw.common.environment import minio_drives
from rs3gw.common.prepared_query import prepared_exists
from rs3gw.common.slots import Slot
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.storage.disks import disk_list

FRESH_SECONDS = 60.0
key_findings: Slot[[], list[Finding]] = Slot()
takeover_findings: Slot[[], Iterator[Finding]] = Slot()


def _why_folders_are_unsafe() -> list[str]:
    disks = [disk.path for disk in disk_list.all_disks() if disk.is_working]
    return minio_drives.why_any_is_unsafe([settings.RS3GW_DATA_DIR, *disks])


_unsafe_folders = Expiring(_why_folders_are_unsafe, FRESH_SECONDS)
# A node without the drives checks their objects if it has replaced the node that had them.
_has_taken_buckets = Expiring(prepared_exists(TakenBucket.objects.all()), FRESH_SECONDS)


def minio_findings() -> Iterator[Finding]:
    if reasons := _unsafe_folders.get():
        yield declared.FOLDER_IN_MINIO.finding(detail=reasons[0], value=len(reasons))
    if settings.RS3GW_MINIO_DRIVES:
        yield from key_findings()
    if settings.RS3GW_MINIO_DRIVES or _has_taken_buckets.get():
        yield from takeover_findings()
