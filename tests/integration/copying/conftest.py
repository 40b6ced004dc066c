"""Two regions, and a bucket in the first whose log is gone."""

import pytest

from replication.jobs import turns
from replication.log.sending import event_transport
from replication.log.sending.worker_wakeup import Doorbell
from replication.log.writes import bucket_writes
from replication.models import CopyJob, ReplicationEventRecord, ReplicationRegion
from replication.regions.connections import region_writes
from replication.regions.copying import compare_and_copy
from tests.integration.copying.regions import EAST, WEST, Regions, put


@pytest.fixture
def regions(db, one_shard, settings, monkeypatch, tmp_path):
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    settings.RS3GW_COMPARE_INTERVAL_SECONDS = 0
    settings.RS3GW_DATA_DIR = tmp_path
    settings.RS3GW_REGION = ""
    monkeypatch.setattr(Doorbell, "ring", lambda *_, **__: None)
    monkeypatch.setattr(compare_and_copy, "SECOND_LOOK_SECONDS", 0)
    made = Regions(tmp_path)
    monkeypatch.setattr(event_transport, "reachable_client", lambda to: made.client(to.name))
    monkeypatch.setattr(event_transport, "peer_clients", lambda to: [made.client(to.name)])
    for here, there in ((WEST, EAST), (EAST, WEST)):
        with made.at(here):
            region_writes.save_region(name=there, endpoints=["127.0.0.2:9"], pairing_key="k" * 32)
    return made


@pytest.fixture
def west(regions):
    return ReplicationRegion.objects.get(name=WEST)


@pytest.fixture
def old(regions):
    """A bucket of five objects that no event tells of any more."""
    bucket = bucket_writes.create_bucket(name="photos")
    for number in range(5):
        put(bucket, f"k{number}", f"text {number}")
    ReplicationEventRecord.objects.all().delete()
    return bucket


@pytest.fixture
def finish():
    """Work on a job until it is over."""

    def work(name):
        job = CopyJob.objects.get(name=name)
        for _ in range(20):
            turns.work_on(job)
            if job.state != "running" or job.last_error:
                break
        return job

    return work
