"""Gives regions disks, and objects that are large enough to be files."""

from replication.log.sending import large_transfers
from rs3gw.storage.disks import disk_changes, disk_probes
from tests.integration.replication.regions.mirrors.mirrored_regions import work
from tests.integration.storage.disks.disk_helpers import work_once


def large(text):
    return text.ljust(20_000)


def add_disk(region, name):
    path = region.directory / name
    path.mkdir()
    with region.entered():
        disk_changes.add(str(path))


def check_disks(region):
    with region.entered():
        disk_probes.check_all()
        work_once()


def replicate(*regions):
    for _ in range(2):
        work(*regions)
        for region in regions:
            with region.entered():
                for lane_id, stream in large_transfers.due_streams():
                    large_transfers.send_stream(lane_id, stream)
