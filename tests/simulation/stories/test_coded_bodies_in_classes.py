"""A storage class takes a coded body off all disks, and gives it back."""

from replication.regions.connections.region_writes import S3Options, save_s3_region
from rs3gw.s3.tiers import transition_job
from tests.simulation.regions.body_life.coded_regions import LARGE, coded
from tests.simulation.regions.sites import SECRET

RULE = (
    f"<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix>{LARGE}</Prefix><Transition>"
    "<Days>0</Days><StorageClass>COLD</StorageClass></Transition></Rule></LifecycleConfiguration>"
)


def test_transition_frees_all_pieces_and_the_way_back_codes_again(
    region_with_disks, class_copies, settings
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
        raise AssertionError((region.form(LARGE), list(class_copies)))

    with node.entered():
        options = S3Options(access_key="key", secret_key=SECRET)
        save_s3_region(name="far", endpoints=["http://127.0.0.1:9"], options=options)
    node.api("POST", "storage-classes/", {"name": "COLD", "endpoint": "far", "bucket": "cold"})
    assert region.s3("PUT", "", {"lifecycle": ""}, body=RULE).status == 200
    run_jobs_until(lambda: not region.files(LARGE))
    region.s3("DELETE", "", {"lifecycle": ""})
    node.api("PATCH", "storage-classes/COLD/", {"brings_back": True})
    run_jobs_until(lambda: not class_copies and region.form(LARGE) == {4: 6})
