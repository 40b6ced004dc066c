"""A bucket that is older than the log, and its copy in another region."""

import contextlib
import json
import sqlite3
from pathlib import Path

import pytest

from tests.helpers.nodes.cluster import LightCluster, wait_until
from tests.helpers.nodes.objects import body_of, list_all, put_many, read, wait_for_bodies

# What takes a day takes seconds here; a node that joins must still find the first events.
HASTE = {
    "RS3GW_EVENT_RETENTION": "20s",
    "RS3GW_TRIM_INTERVAL": "1s",
    "RS3GW_COMPARE_MARGIN": "0s",
    # Nobody mends a copy before the test has looked at it.
    "RS3GW_COMPARE_INTERVAL": "0s",
    "RS3GW_DELETE_GUARD_COUNT": "50",
}
BUCKET = "older"
OBJECTS = {f"k{number:03}": body_of(number, 100) for number in range(300)}
LARGE = {"large": body_of("large", 200_000)}


@pytest.fixture(scope="module")
def pair():
    with LightCluster(topology="us-east-1:2,eu-west-1:1", mode="async", settings=HASTE) as running:
        yield running


@pytest.fixture(scope="module")
def east(pair):
    """Both nodes of the region with the bucket, whose log is empty by now."""
    first, second = pair.in_region("us-east-1")
    pair.s3(first).create_bucket(Bucket=BUCKET)
    put_many(pair.s3(first), BUCKET, OBJECTS | LARGE)
    wait_for_bodies(pair.s3(second), BUCKET, OBJECTS, 60, "the other node")
    for node in (first, second):
        wait_until(
            lambda node=node: not pair.api(node, "GET", f"/api/events/?bucket={BUCKET}")["results"],
            60,
            f"the log of {node['node_id']} is trimmed",
        )
    return first, second


@pytest.fixture(scope="module")
def west(pair, east):
    """The node of the other region, where a rule has sent everything."""
    [node] = pair.in_region("eu-west-1")
    rule = {"name": "older-west", "bucket": BUCKET, "region": "eu-west-1"}
    pair.api(east[0], "POST", "/api/rules/", rule)
    wait_for_bodies(pair.s3(node), BUCKET, OBJECTS | LARGE, 90, "the other region")
    return node


def test_new_rule_backfills_objects_trimmed_from_log(pair, east, west):
    for node in east:
        job = wait_until(
            lambda node=node: finished(pair, node, "backfill:older-west"), 60, "the job is over"
        )
        assert (job["percent"], job["left"], job["done_objects"]) == (100, 0, len(OBJECTS) + 1)


def finished(pair, node, name):
    job = pair.api(node, "GET", f"/api/jobs/{name}/")
    return job if job["state"] == "done" else None


def test_key_lost_at_destination_is_detected_and_repaired(pair, east, west):
    delete_index_row(west, "k007")
    s3 = pair.s3(west)
    assert read(s3, BUCKET, "k007") is None
    # With a difference that is left, the command fails.
    with pytest.raises(AssertionError):
        compare(pair, east[1])
    found = compare(pair, east[1], "--repair")
    assert (found["causes"], found["repaired"]) == ({"missing_there": 1}, 1)
    assert read(s3, BUCKET, "k007") == OBJECTS["k007"]
    assert compare(pair, east[1])["differing"] == 0


def delete_index_row(node, key):
    """Take a row out of a node's index behind its back."""
    path = Path(node["env"]["RS3GW_DATA_DIR"]) / "rs3gw.sqlite3"
    with contextlib.closing(sqlite3.connect(path, timeout=20)) as index:
        assert index.execute("DELETE FROM storage_objectversion WHERE key = ?", [key]).rowcount == 1
        index.commit()


def compare(pair, node, *words):
    asked = ("compare", "--region", "eu-west-1", "--bucket", BUCKET, "--json", *words)
    return json.loads(pair.manage(node["node_id"], *asked))


def test_rule_edit_removes_and_restores_replicas(pair, east, west):
    rule, s3 = "/api/rules/older-west/", pair.s3(west)
    left = {key for key in OBJECTS if key.startswith("k00")}
    narrowed = {"filter": {"not": [{"prefix": "k00"}]}, "left": "remove"}
    pair.api(east[1], "PATCH", rule, narrowed)
    rest = {*OBJECTS, *LARGE} - left
    wait_until(lambda: set(list_all(s3, BUCKET)) == rest, 60, "they are gone")
    pair.api(east[0], "PATCH", rule, {"filter": {}})
    wait_for_bodies(s3, BUCKET, OBJECTS | LARGE, 60, "the other region")


def test_mass_delete_waits_for_manual_release(pair, east, west):
    s3 = pair.s3(east[0])
    gone = sorted(OBJECTS)[:200]
    s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": key} for key in gone]})
    s3.put_object(Bucket=BUCKET, Key="after", Body=b"goes on")
    wait_until(lambda: read(pair.s3(west), BUCKET, "after") == b"goes on", 60, "the write")
    [hold] = wait_until(lambda: held(pair, west), 60, "deletes are held")
    left = wait_until(lambda: final_held_count(pair, west, len(gone)), 60, "all of them arrived")
    assert left >= 150
    pair.api(west, "POST", f"/api/held-deletes/{hold['name']}/release/")
    wanted = {*OBJECTS, *LARGE, "after"} - set(gone)
    wait_until(lambda: set(list_all(pair.s3(west), BUCKET)) == wanted, 60, "they happened")


def held(pair, node):
    return pair.api(node, "GET", "/api/held-deletes/?state=held")["results"]


def final_held_count(pair, node, deletes):
    """Return how many deletes are held once each one passed or is held, else 0."""
    passed = len(OBJECTS | LARGE) + 1 - len(list_all(pair.s3(node), BUCKET))
    count = sum(hold["held"] for hold in held(pair, node))
    return count if passed + count == deletes else 0
