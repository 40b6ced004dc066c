"""A region is upgraded node by node: this release and the next one understand each other."""

import contextlib
import sqlite3
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from rs3gw.common.releases import Level
from tests.helpers.nodes.cluster import LightCluster, wait_until

NEXT_RELEASE = Path(__file__).parents[2] / "helpers/nodes/next_release.py"


@pytest.fixture
def region(clusters):
    """Two nodes of this release."""
    clusters.end()
    with LightCluster(topology="us-east-1:2", mode="async") as found:
        yield found


def upgrade(region, node):
    """Start a node again as the next release, as an operator would."""
    region.manage_file = NEXT_RELEASE
    region.restart(node["node_id"])


def moods(node):
    """Return the names of the registers of the new kind that a node has."""
    with contextlib.closing(sqlite3.connect(f"{node['data_dir']}/rs3gw.sqlite3")) as database:
        found = database.execute("SELECT name FROM replication_register WHERE scope = 'mood'")
        return {name for (name,) in found}


def reads(s3, key):
    try:
        return s3.get_object(Bucket="photos", Key=key)["Body"].read()
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 404
        return None


def test_new_event_kinds_wait_until_peer_is_upgraded(region):
    new, old = region.nodes
    upgrade(region, new)
    there, here = region.s3(new), region.s3(old)
    there.create_bucket(Bucket="photos")
    wait_until(lambda: not region.waiting_events(old), 20, "the bucket arrives")

    for number in range(3):
        there.put_object(Bucket="photos", Key=f"new-{number}", Body=b"of the next release")
        here.put_object(Bucket="photos", Key=f"old-{number}", Body=b"of this release")
    there.put_object(Bucket="photos", Key="archived/k", Body=b"in a new way")
    there.put_object(Bucket="photos", Key="last", Body=b"behind it")

    wait_until(lambda: reads(here, "last") and reads(there, "old-2"), 20, "both get what they know")
    failures = wait_until(
        lambda: region.api(new, "GET", "/api/failures/")["failures"], 20, "what waits is shown"
    )
    assert {(f["cause"], f["destination"], f["state"]) for f in failures} == {
        ("needs_upgrade", old["node_id"], "retry")
    }
    assert sum(failure["count"] for failure in failures) == 2
    assert not moods(old)
    for node in region.nodes:
        seen = region.api(node, "GET", "/api/cluster/nodes")["nodes"]
        assert {n["node_id"]: n["level"] for n in seen} == {
            new["node_id"]: max(Level) + 1,
            old["node_id"]: max(Level),
        }

    upgrade(region, old)

    wait_until(lambda: reads(here, "archived/k") == b"in a new way", 20, "what waited arrives")
    names = {node["node_id"] for node in region.nodes}
    for node in region.nodes:
        wait_until(lambda node=node: moods(node) == names, 20, "new registers arrive")
    wait_until(
        lambda: not region.api(new, "GET", "/api/failures/")["failures"], 20, "nothing waits"
    )
