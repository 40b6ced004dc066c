"""Three real nodes replicate among themselves, and a rule copies a prefix to a second region.

These tests need no program beyond Python, so that `make test` can run them for an ordinary user.
They judge by what S3 returns, and not by the status that the nodes report.
"""

import pytest

from tests.helpers.nodes.admin_sessions import AdminSession
from tests.helpers.nodes.cluster import LightCluster, wait_until
from tests.helpers.nodes.objects import body_of, list_all, read, wait_for_bodies

SECONDS = 60
# A body that stays in the database, a body in a file, and a body that travels in several spans.
SIZES = {"small": 100, "medium": 200_000, "large": 9 * 2**20}


@pytest.fixture(scope="module")
def cluster():
    plan = {"topology": "us-east-1:3,eu-west-1:1", "mode": "quorum"}
    with LightCluster(**plan, words=["--replication-factor", "2"]) as running:
        yield running


@pytest.fixture
def east(cluster):
    """An S3 client for each of the three nodes of us-east-1."""
    return [cluster.s3(node) for node in cluster.in_region("us-east-1")]


@pytest.fixture
def west(cluster):
    """An S3 client for the node of eu-west-1."""
    return cluster.s3(cluster.in_region("eu-west-1")[0])


def create_bucket_with_rule(cluster, bucket):
    """Create a bucket in us-east-1, and a rule that copies its `logs/` to eu-west-1."""
    node = cluster.in_region("us-east-1")[0]
    cluster.s3(node).create_bucket(Bucket=bucket)
    rule = {"name": bucket, "bucket": bucket, "region": "eu-west-1", "filter": {"prefix": "logs/"}}
    cluster.api(node, "POST", "/api/rules/", rule)


def test_each_node_takes_writes_and_all_nodes_show_them_at_once(east):
    east[0].create_bucket(Bucket="shared")
    for writer, (key, size) in zip(east, SIZES.items(), strict=True):
        body = body_of(key, size)
        writer.put_object(Bucket="shared", Key=key, Body=body)
        assert all(read(reader, "shared", key) == body for reader in east), key

    east[2].delete_object(Bucket="shared", Key="small")

    left = {key: size for key, size in SIZES.items() if key != "small"}
    assert [list_all(reader, "shared") for reader in east] == [left] * 3


def test_rule_copies_the_writes_and_deletes_of_its_prefix_to_the_second_region(cluster, east, west):
    create_bucket_with_rule(cluster, "app")
    logs = {f"logs/{key}": body_of(f"logs/{key}", size) for key, size in SIZES.items()}
    for writer, (key, body) in zip(east, logs.items(), strict=True):
        writer.put_object(Bucket="app", Key=f"private/{key}", Body=b"stays at home")
        writer.put_object(Bucket="app", Key=key, Body=body)
    wait_for_bodies(west, "app", logs, SECONDS, "eu-west-1")

    east[1].delete_object(Bucket="app", Key="logs/small")

    wait_until(lambda: read(west, "app", "logs/small") is None, SECONDS, "the delete arrives")
    assert set(list_all(west, "app")) == {"logs/medium", "logs/large"}


def test_admin_of_another_node_lists_a_new_rule(cluster):
    create_bucket_with_rule(cluster, "listed-in-the-admin")
    login = cluster.report["admin_user"], cluster.report["admin_password"]
    admin = AdminSession(cluster.in_region("us-east-1")[1], *login)

    def is_listed():
        return "listed-in-the-admin" in admin.get("replication/bucketreplicationconfig/").text

    wait_until(is_listed, SECONDS, "the admin lists the rule")


def test_writes_go_on_while_a_node_is_dead_and_reach_it_and_the_second_region(cluster, east, west):
    create_bucket_with_rule(cluster, "outage")
    victim = cluster.in_region("us-east-1")[2]["node_id"]
    bodies = {key: body_of(key, SIZES["medium"]) for key in ("logs/before", "logs/during")}
    east[2].put_object(Bucket="outage", Key="logs/before", Body=bodies["logs/before"])

    cluster.kill(victim)
    east[0].put_object(Bucket="outage", Key="logs/during", Body=bodies["logs/during"])
    assert all(read(east[1], "outage", key) == body for key, body in bodies.items())
    cluster.restart(victim)

    wait_for_bodies(east[2], "outage", bodies, SECONDS, victim)
    wait_for_bodies(west, "outage", bodies, SECONDS, "eu-west-1")
