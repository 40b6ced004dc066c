"""The bodies of a failed disk are read from other nodes, and only they are fetched again."""

import pytest

from replication.models import HealingJob
from replication.repair.healing import disk_jobs
from replication.repair.peer_views import body_inventory
from rs3gw.storage.disks import disk_list, disk_probes
from tests.integration.storage.disks import disk_helpers
from tests.integration.storage.disks.disk_helpers import checked, files_on, run_jobs, unmount


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("is_replaced", [False, True])
def test_only_bodies_of_failed_disk_are_fetched(region, bucket, settings, tmp_path, is_replaced):
    mounts = [tmp_path / name for name in "abc"]
    settings.RS3GW_BODY_DIRS = list(map(str, mounts))
    disk_probes.check_all()
    written = disk_helpers.put_many(30)
    [peer] = region.add("node-2")
    peer.take(*((disk_helpers.entry(key).sha256, data) for key, data in written.items()))
    sizes = dict.fromkeys(peer.bodies, disk_helpers.SIZE_BYTES)
    lost = set(files_on(mounts[0]))

    unmount(mounts[0])
    assert disk_helpers.read_all(written) == written
    assert checked(mounts[0]).state == "missing"
    assert set(body_inventory(sizes)["held"]) == sizes.keys() - lost

    if is_replaced:
        disk_jobs.replace(str(mounts[0]))
    run_jobs()
    job = HealingJob.objects.get(kind="refill")
    assert (job.moved_bodies, job.done_bodies, job.total_bodies) == (len(lost),) * 3
    peer.is_down = True
    assert disk_helpers.read_all(written) == written
    assert bool(files_on(mounts[0])) == is_replaced
    run_jobs()
    assert len(disk_list.all_disks()) == 3
