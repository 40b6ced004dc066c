"""With all tasks running, the index on the disks comes to rest, and ends when nodes have it too."""

import pytest

from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.disk_layout import HEADS, files_on
from rs3gw.backup.on_disks.disk_recovery import Recovery
from rs3gw.backup_status import index_copies
from rs3gw.common import clock


def heads(region):
    return [file for disk in region.disks for file in files_on(disk, HEADS)]


def contents(region):
    files = (file for disk in region.disks for file in files_on(disk, "**/*"))
    return {file: file.read_bytes() for file in files if file.is_file()}


def pass_minutes(region, count):
    for _ in range(count):
        clock.sleep(60)
        region.wait()


def test_backup_rests_and_is_refused_once_the_region_has_grown(region_with_disks):
    region = region_with_disks(4)
    assert not heads(region)
    region.protect(disks=2)
    region.put_some(1)
    pass_minutes(region, 6)
    before, files = heads(region), contents(region)
    pass_minutes(region, 30)
    assert len(before) == 3 and contents(region) == files

    region.join(2)
    region.wait_for(lambda: len(heads(region)) == 5)
    with region.without(heads(region)[0].parents[2]):
        region.join(2)
        region.wait_for(lambda: not heads(region))
    with region.nodes[0].entered(), pytest.raises(BackupError, match="got more nodes"):
        Recovery(list(map(str, region.nodes[0].disks)), BackupKey(index_copies.key(), False))
