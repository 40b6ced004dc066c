"""Three nodes share a bandwidth limit, as measured on the line to the other region."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.helpers.line.lines import FAR, Line
from tests.helpers.nodes.cluster import wait_until

LIMIT = 200_000
SETTLE_SECONDS, MEASURE_SECONDS = 10, 12
BUCKET, EAST, WEST = "shared", "us-east-1", "eu-west-1"


@pytest.fixture(scope="module")
def line():
    with Line() as made:
        yield made


@pytest.fixture(scope="module")
def regions(clusters, line):
    running = clusters.get(topology=f"{EAST}:3,{WEST}:1", mode="async")
    east = running.in_region(EAST)
    (direct,) = running.api(east[0], "GET", f"/api/regions/{WEST}/")["endpoints"]
    address = line.forward(FAR, int(direct.rstrip("/").rpartition(":")[2]))
    running.api(east[0], "PATCH", f"/api/regions/{WEST}/", {"endpoints": [f"http://{address}"]})
    running.s3(east[0]).create_bucket(Bucket=BUCKET)
    rule = {"name": BUCKET, "bucket": BUCKET, "region": WEST, "bandwidth_bytes_per_second": LIMIT}
    running.api(east[0], "POST", "/api/rules/", rule)
    for node in east:
        wait_until(lambda node=node: has_finished_job(running, node), 60, "the rule has begun")
    return running


def has_finished_job(regions, node):
    return {job["state"] for job in regions.api(node, "GET", "/api/jobs/")["results"]} == {"done"}


def write(regions, node, count, size_bytes):
    s3 = regions.s3(node)

    def put(number):
        key = f"{node['node_id']}/{size_bytes}/{number}"
        s3.put_object(Bucket=BUCKET, Key=key, Body=os.urandom(size_bytes))

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(put, range(count)))


def multiple_of_limit(line):
    """Return the rate on the line, both directions together, once the nodes have had their time."""
    # The promise is about time: ten seconds after a change, and then for a while.
    time.sleep(SETTLE_SECONDS)
    began, before = time.monotonic(), line.counts()
    time.sleep(MEASURE_SECONDS)
    return (line.counts() - before).size_bytes / (time.monotonic() - began) / LIMIT


def test_line_carries_the_limit_with_writers_at_one_node_and_at_all(regions, line):
    first, second, third = regions.in_region(EAST)
    write(regions, first, 30, 500_000)
    assert 0.9 <= multiple_of_limit(line) <= 1.1

    write(regions, second, 2, 4_000_000)
    write(regions, third, 500, 10_000)
    assert 0.9 <= multiple_of_limit(line) <= 1.1

    for node in (first, second, third):
        (limit,) = regions.api(node, "GET", "/api/bandwidth")["limits"]
        assert 0.8 * LIMIT < limit["current_bytes_per_second"] < 1.2 * LIMIT
        assert limit["peak_bytes_per_second"] >= limit["current_bytes_per_second"]
        progress = regions.api(node, "GET", f"/api/rules/{BUCKET}/")["progress"]
        assert 0 < progress["percent"] < 100
        assert 30 < progress["seconds_left"] < 200

    # A node that does not answer may only be cut off, and go on sending its third.
    regions.kill(third["node_id"])
    assert 0.6 <= multiple_of_limit(line) <= 0.73
    progress = regions.api(first, "GET", f"/api/rules/{BUCKET}/")["progress"]
    assert progress["percent"] is None
    assert third["node_id"] in progress["unknown"][0]


def test_first_copy_keeps_to_the_limit_of_the_region_and_shows_its_progress(regions, line):
    regions.start_stopped_nodes()
    regions.wait_healthy()
    first, second, _ = regions.in_region(EAST)
    regions.api(first, "POST", "/api/bandwidth/lift", {"scope": "rule", "name": BUCKET})
    wait_until(
        lambda: regions.api(first, "GET", f"/api/rules/{BUCKET}/")["progress"]["percent"] == 100,
        120,
        "the other rule has sent everything",
    )
    limit = {"scope": "region", "name": WEST, "bytes_per_second": LIMIT}
    regions.api(first, "PUT", "/api/bandwidth", limit)
    # Each worker caches the limits for a second, in which a fast line would carry the whole bucket.
    time.sleep(2)
    s3 = regions.s3(first)
    s3.create_bucket(Bucket="existing")
    for number in range(25):
        s3.put_object(Bucket="existing", Key=f"old/{number}", Body=os.urandom(400_000))
    regions.api(first, "POST", "/api/rules/", {"name": "old", "bucket": "existing", "region": WEST})

    assert 0.9 <= multiple_of_limit(line) <= 1.1
    progress = regions.api(second, "GET", "/api/rules/old/")["progress"]
    assert 25 < progress["percent"] < 60
    assert 15 < progress["seconds_left"] < 45
