"""On a throttled link small changes pass, and a large body resumes where it stopped."""

import statistics
import time
from pathlib import Path

import pytest

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import body_of, read

LARGE_BYTES = 32 * 2**20
LIMIT = 256 * 1024
BEFORE_CUT_BYTES = 2**20
# Sent twice at most: what was under way when the link broke.
LOST_BYTES_MAX = 4 * 2**20
SMALL_SECONDS_MAX = 1.0
SMALL_OBJECTS = 7
BUCKET = "narrow"


@pytest.fixture(scope="module")
def regions(clusters):
    running = clusters.get(topology="us-east-1:1,eu-west-1:1", mode="async")
    east, west = running.nodes
    running.s3(east).create_bucket(Bucket=BUCKET)
    rule = {"name": "narrow", "bucket": BUCKET, "region": "eu-west-1"}
    running.api(east, "POST", "/api/rules/", rule)
    limit = {"scope": "region", "name": "eu-west-1", "bytes_per_second": LIMIT}
    running.api(east, "PUT", "/api/bandwidth", limit)
    running.s3(east).put_object(Bucket=BUCKET, Key="first", Body=b"first")
    wait_until(
        lambda: exists(running, west, "first"), 60, "the bucket is known in the other region"
    )
    wait_until(
        lambda: (
            {job["state"] for job in running.api(east, "GET", "/api/jobs/")["results"]} == {"done"}
        ),
        60,
        "the job of the new rule has looked through the bucket",
    )
    return running


def exists(regions, node, key):
    s3 = regions.s3(node)
    try:
        return read(s3, BUCKET, key)
    except s3.exceptions.NoSuchBucket:
        return None


def arrived_bytes(node):
    """Return how much of a body has come to a node that does not have all of it."""
    incoming = Path(node["env"]["RS3GW_DATA_DIR"]) / "incoming"
    return sum(path.stat().st_blocks * 512 for path in incoming.glob("pieces-*"))


def seconds_for_small_ones(regions, name):
    """Return the median time from the write of a small object to its arrival."""
    east, west = regions.nodes
    waits = []
    for number in range(SMALL_OBJECTS):
        key, began = f"{name}-{number}", time.monotonic()
        regions.s3(east).put_object(Bucket=BUCKET, Key=key, Body=b"small")
        wait_until(lambda key=key: exists(regions, west, key), 30, f"{key} arrives")
        waits.append(time.monotonic() - began)
    return statistics.median(waits)


def test_throttled_link_passes_small_changes_and_resumes_large_body(regions):
    east, west = regions.nodes
    alone_seconds = seconds_for_small_ones(regions, "alone")
    large = body_of("large", LARGE_BYTES)
    regions.s3(east).put_object(Bucket=BUCKET, Key="large", Body=large)
    wait_until(lambda: arrived_bytes(west), 30, "the large object is on its way")

    # However busy the machine is: the large one may cost the small ones no second.
    assert seconds_for_small_ones(regions, "beside") < alone_seconds + SMALL_SECONDS_MAX
    assert exists(regions, west, "large") is None

    wait_until(lambda: arrived_bytes(west) > BEFORE_CUT_BYTES, 30, "a part has arrived")
    regions.kill(west["node_id"])
    kept = arrived_bytes(west)
    assert kept > BEFORE_CUT_BYTES
    regions.restart(west["node_id"])
    wait_until(lambda: arrived_bytes(west) > kept, 60, "it goes on where it stopped")

    lift = {"scope": "region", "name": "eu-west-1", "seconds": 600}
    regions.api(east, "POST", "/api/bandwidth/lift", lift)
    wait_until(lambda: exists(regions, west, "large") == large, 60, "the large object is whole")
    lanes = regions.api(east, "GET", "/api/lanes/?destination=eu-west-1")["results"]
    assert sum(lane["bytes_delivered"] for lane in lanes) < LARGE_BYTES + LOST_BYTES_MAX
    assert sum(lane["throttled_seconds"] for lane in lanes) > 1
