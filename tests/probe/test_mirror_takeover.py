"""A mirror on real nodes: its main region dies, the standby takes over, and both swap back."""

import threading

import pytest
from botocore.exceptions import ClientError

from tests.probe.cluster import wait_until

EAST, WEST = "us-east-1", "eu-west-1"
SECONDS = 180


def wait(condition, what):
    wait_until(lambda: condition() or threading.Event().wait(1), SECONDS, what)


def contents(s3):
    names = [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]
    listings = {name: s3.list_objects_v2(Bucket=name).get("Contents", []) for name in names}
    return {name: {entry["Key"] for entry in found} for name, found in listings.items()}


def create(s3, name):
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="first", Body=b"text")


@pytest.mark.slow
def test_mirror_fails_over_and_back_with_the_buckets_of_both_regions(clusters):
    settings = {"RS3GW_WEB_PROCESSES": "1"}
    cluster = clusters.get(topology=f"{EAST}:1,{WEST}:1", mode="async", settings=settings)
    east, west = cluster.nodes
    at_east, at_west = cluster.s3(east), cluster.s3(west)

    def is_done(node, main):
        mirror = cluster.api(node, "GET", "/api/failover")["mirror"]
        return (mirror["main_site"], (mirror["decision"] or {}).get("phase")) == (main, "done")

    create(at_east, "before")
    cluster.api(east, "POST", "/api/mirrors/", {"region": WEST})
    cluster.api(west, "POST", f"/api/mirrors/{EAST}/accept")
    wait(lambda: contents(at_west) == {"before": {"first"}}, "the bucket is copied")
    with pytest.raises(ClientError, match=f"main region is {EAST}"):
        at_west.put_object(Bucket="before", Key="refused", Body=b"")

    create(at_east, "last-moment")
    cluster.kill(east["node_id"])
    cluster.manage(west["node_id"], "failover", "promote", WEST, "--force", "--yes")
    create(at_west, "meanwhile")
    at_west.put_object(Bucket="before", Key="second", Body=b"text")

    cluster.restart(east["node_id"])
    wait(lambda: is_done(west, WEST), "the old main region has sent everything")
    with pytest.raises(ClientError, match=f"Create other in {WEST}"):
        at_east.create_bucket(Bucket="other")

    cluster.api(west, "POST", "/api/failover/hand-over", {})
    create(at_west, "during")
    wait(lambda: is_done(east, EAST), "the east is the main region again")
    expected = {name: {"first"} for name in ("last-moment", "meanwhile", "during")}
    assert contents(at_east) == contents(at_west) == {"before": {"first", "second"}, **expected}
    create(at_east, "after")
    clusters.end()
