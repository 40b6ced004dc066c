"""Gives regions disks, and objects that are large enough to be files."""

from replication.log.sending import large_transfers
from replication.repair.healing import disk_jobs
from rs3gw.storage.disks import disk_changes, disk_probes
from tests.integration.replication.regions.mirrors.mirrored_regions import work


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
        disk_jobs.disk_round()


def replicate(*regions):
    for _ in range(2):
        work(*regions)
        for region in regions:
            with region.entered():
                for lane_id, stream in large_transfers.due_streams():
                    large_transfers.send_stream(lane_id, stream)
