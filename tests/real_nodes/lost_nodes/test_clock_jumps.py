"""Real nodes whose clocks are corrected while they run."""

import time

from tests.faults.chaos.lab import shim
from tests.helpers.nodes.cluster import LightCluster, wait_until

# More than nodes accept of each other, and less than they accept of a client.
AHEAD_SECONDS = 800
SECONDS = 60


def versions(s3):
    found = s3.list_object_versions(Bucket="photos").get("Versions", [])
    return [(one["VersionId"], one["LastModified"].timestamp()) for one in found]


def test_members_that_were_ahead_together_recover(tmp_path):
    clocks = shim.Shim(tmp_path / "control", shim.build(tmp_path))
    with LightCluster(topology="us-east-1:2", mode="async", settings=clocks.env()) as cluster:
        first, second = map(cluster.s3, cluster.nodes)
        first.create_bucket(Bucket="photos")
        first.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
        clocks.set_clock(AHEAD_SECONDS)
        early = first.put_object(Bucket="photos", Key="k", Body=b"early")["VersionId"]
        wait_until(lambda: versions(second), SECONDS, "the early version arrives")
        assert versions(second)[0][1] > time.time() + AHEAD_SECONDS / 2

        clocks.set_clock(0)
        later = second.put_object(Bucket="photos", Key="k", Body=b"later")["VersionId"]
        wait_until(lambda: len(versions(first)) == 2, SECONDS, "the later version arrives")
        for s3 in (first, second):
            assert [version_id for version_id, _ in versions(s3)] == [later, early]
            assert all(at < time.time() + SECONDS for _, at in versions(s3))
    clocks.close()
