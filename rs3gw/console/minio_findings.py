"""Findings of a node that shares its drives with MinIO's files."""

from collections.abc import Iterator

from django.conf import settings

from rs3gw.common.cache import Expiring
from rs3gw.common.environment import minio_drives
from rs3gw.common.slots import Slot
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.storage.disks import disk_list

FRESH_SECONDS = 60.0
key_findings: Slot[[], list[Finding]] = Slot()


def _why_folders_are_unsafe() -> list[str]:
    disks = [disk.path for disk in disk_list.all_disks() if disk.is_working]
    return minio_drives.why_any_is_unsafe([settings.RS3GW_DATA_DIR, *disks])


_unsafe_folders = Expiring(_why_folders_are_unsafe, FRESH_SECONDS)


def minio_findings() -> Iterator[Finding]:
    if reasons := _unsafe_folders.get():
        yield declared.FOLDER_IN_MINIO.finding(detail=reasons[0], value=len(reasons))
    if not settings.RS3GW_MINIO_DRIVES:
        return
    yield from key_findings()
    # Few nodes need this code.
    from replication.regions.importing.drives.takeover_status import Stage, current

    if takeover := current():
        condition = {
            Stage.MINIO_HAS_RUN: declared.MINIO_HAS_RUN,
            Stage.INCOMPLETE: declared.MINIO_COPY_INCOMPLETE,
        }.get(takeover.stage, declared.MINIO_FILES)
        button = Button(
            "Show how" if takeover.stage is Stage.DONE else "Show the copy", "admin:minio"
        )
        yield condition.finding(takeover.headline, advice=takeover.advice, buttons=[button])
