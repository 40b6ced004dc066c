"""A storage class takes a coded body off all disks, and gives it back."""

import pytest

from replication.regions.connections.region_writes import S3Options, save_s3_region
from rs3gw.s3.tiers import store, transition_job
from tests.simulation.regions.body_life.coded_regions import LARGE, coded
from tests.simulation.regions.sites import SECRET

RULE = (
    f"<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix>{LARGE}</Prefix><Transition>"
    "<Days>0</Days><StorageClass>COLD</StorageClass></Transition></Rule></LifecycleConfiguration>"
)


@pytest.fixture
def copies(monkeypatch):
    """What an endpoint in memory has. A real one would refuse the simulated time."""
    stored = {}

    class Store:
        def __init__(self, tier):
            self.tier = tier

        prepare = abort_old_uploads = listing = staticmethod(tuple)

        def put(self, copy, size_bytes, body, *_):
            stored[copy] = b"".join(body)
            self.tier.add(stored_bytes=size_bytes)

        def has(self, copy, *_):
            return copy in stored

        is_intact = has

        def read(self, copy, _, start, length):
            yield stored[copy][start : start + length]

        def page(self, sha256="", **_):
            return {one: len(stored[one]) for one in stored if sha256 in ("", one.sha256)}, ""

        def delete(self, copy):
            return bool(stored.pop(copy))

    monkeypatch.setattr(store, "EndpointStore", Store)
    return stored


def test_transition_frees_all_pieces_and_the_way_back_codes_again(
    region_with_disks, copies, settings
):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    settings.RS3GW_LIFECYCLE_DAY_SECONDS = 1
    settings.RS3GW_CLASS_CHECK_OBJECTS = settings.RS3GW_BLOB_GRACE_SECONDS = 0
    region = coded(region_with_disks(2, 2, 2))
    node = region.up[0]

    def run_jobs_until(condition):
        for _ in range(30):
            for one in region.up:
                with one.entered():
                    transition_job.start()
            region.wait()
            if condition():
                return region.require_readable()
        raise AssertionError((region.form(LARGE), list(copies)))

    with node.entered():
        options = S3Options(access_key="key", secret_key=SECRET)
        save_s3_region(name="far", endpoints=["http://127.0.0.1:9"], options=options)
    node.api("POST", "storage-classes/", {"name": "COLD", "endpoint": "far", "bucket": "cold"})
    assert region.s3("PUT", "", {"lifecycle": ""}, body=RULE).status == 200
    run_jobs_until(lambda: not region.files(LARGE))
    region.s3("DELETE", "", {"lifecycle": ""})
    node.api("PATCH", "storage-classes/COLD/", {"brings_back": True})
    run_jobs_until(lambda: not copies and region.form(LARGE) == {4: 6})
