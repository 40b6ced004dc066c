"""Three nodes in `async` mode behave as one S3.

Their lanes are paused, so nothing that a test reads has arrived by luck.
"""

import contextlib
import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import body_of, list_all, put_many, read

_numbers = itertools.count()


@pytest.fixture(scope="module", params=["sqlite", "postgres"])
def region(request, clusters):
    settings = {"RS3GW_WEB_PROCESSES": "2"}
    running = clusters.get(
        topology="us-east-1:3", mode="async", database=request.param, settings=settings
    )
    running.wait_healthy()
    steer_lanes(running, "pause")
    yield running
    clusters.end()


@pytest.fixture
def clients(region):
    return [region.s3(node) for node in region.nodes]


@pytest.fixture
def s3(clients):
    """Returns the client of the next node."""
    return itertools.cycle(clients).__next__


@pytest.fixture
def name(s3):
    bucket = f"one-{next(_numbers)}"
    s3().create_bucket(Bucket=bucket)
    return bucket


def steer_lanes(region, action):
    for node in region.nodes:
        region.steer_lanes(node, action)


def deliver_all(region):
    steer_lanes(region, "resume")
    wait_until(lambda: not any(map(region.waiting_events, region.nodes)), 90, "all is delivered")


def outcome(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "OK"


@pytest.mark.parametrize("size_bytes", [500, 200_000])
def test_commit_by_rename_loses_no_file(s3, name, size_bytes):
    for task in range(4):
        key, body = f"_temporary/{task}/ü", body_of((name, task), size_bytes)
        s3().put_object(Bucket=name, Key=key, Body=body)
        assert list_all(s3(), name, "_temporary/") == {key: size_bytes}
        s3().copy_object(Bucket=name, Key="out", CopySource=f"{name}/{key}")
        s3().delete_objects(Bucket=name, Delete={"Objects": [{"Key": key}]})
        assert read(s3(), name, key) is None
        assert list_all(s3(), name) == {"out": size_bytes}
        assert read(s3(), name, "out") == body


def test_listing_has_more_new_keys_than_one_fetch_brings(s3, name):
    bodies = {f"k{number}": b"x" for number in range(230)}
    put_many(s3(), name, bodies)

    assert list_all(s3(), name).keys() == bodies.keys()


def test_overwrites_in_turn_are_no_conflict(region, s3, name):
    for number in range(5):
        s3().put_object(Bucket=name, Key="k", Body=b"%d" % number)

    assert [read(s3(), name, "k") for _ in range(3)] == [b"4"] * 3
    for node in region.nodes:
        assert region.api(node, "GET", f"/api/conflicts/?bucket__name={name}")["results"] == []


def test_versioning_tags_and_legal_holds_apply_at_the_next_node(s3, name):
    s3().put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    lock = {"ObjectLockEnabled": "Enabled"}
    s3().put_object_lock_configuration(Bucket=name, ObjectLockConfiguration=lock)
    version = {"Bucket": name, "Key": "k"}
    version["VersionId"] = s3().put_object(**version, Body=body_of(name, 100_000))["VersionId"]
    tags = [{"Key": "state", "Value": "done"}]
    s3().put_object_tagging(**version, Tagging={"TagSet": tags})
    assert s3().get_object_tagging(**version)["TagSet"] == tags
    s3().put_object_legal_hold(**version, LegalHold={"Status": "ON"})

    assert outcome(s3().delete_object, **version) == "AccessDenied"


def test_bucket_is_deleted_and_made_again_through_all_nodes(s3, name):
    for turn in range(3):
        s3().put_object(Bucket=name, Key="k", Body=body_of((name, turn), 100_000))
        assert outcome(s3().delete_bucket, Bucket=name) == "BucketNotEmpty"
        s3().delete_object(Bucket=name, Key="k")
        s3().delete_bucket(Bucket=name)
        assert name not in [one["Name"] for one in s3().list_buckets()["Buckets"]]
        assert outcome(s3().put_object, Bucket=name, Key="k") == "NoSuchBucket"
        s3().create_bucket(Bucket=name)
        assert list_all(s3(), name) == {}


def test_one_of_many_conditional_writes_wins(clients, name):
    condition = {"IfNoneMatch": "*"}

    def write(number):
        put = clients[number % 3].put_object
        return outcome(put, Bucket=name, Key="k", Body=b"%d" % number, **condition)

    with ThreadPoolExecutor(6) as pool:
        for first in range(0, 48, 6):
            outcomes = list(pool.map(write, range(first, first + 6)))
            assert sorted(outcomes) == ["OK", *["PreconditionFailed"] * 5]
            stored = clients[0].get_object(Bucket=name, Key="k")
            assert int(stored["Body"].read()) == first + outcomes.index("OK")
            condition = {"IfMatch": stored["ETag"]}


def test_rest_lists_a_write_of_another_node(region, clients, name):
    clients[0].put_object(Bucket=name, Key="k")

    page = region.api(region.nodes[1], "GET", f"/api/buckets/{name}/versions")
    assert [version["key"] for version in page["versions"]] == ["k"]


def test_bucket_with_local_reads_fetches_nothing(region, clients, name):
    path = f"/api/buckets/{name}/consistency/"
    region.api(region.nodes[0], "PUT", path, {"read": "local"})
    clients[0].put_object(Bucket=name, Key="k", Body=b"x")
    assert list_all(clients[1], name) == {}

    region.api(region.nodes[2], "PUT", path, {})
    assert list_all(clients[1], name) == {"k": 1}


def test_clients_go_on_while_a_node_is_frozen(region, clients, name):
    frozen = region.nodes[0]["node_id"]
    assert [read(client, name, "k") for client in clients] == [None] * 3
    with contextlib.ExitStack() as stack:
        region.command("pause", "--node", frozen)
        stack.callback(region.command, "resume", "--node", frozen)
        clients[1].put_object(Bucket=name, Key="k", Body=b"first", IfNoneMatch="*")
        second = outcome(clients[2].put_object, Bucket=name, Key="k", IfNoneMatch="*")
        clients[2].put_object(Bucket=name, Key="k", Body=b"last")
        assert (second, read(clients[1], name, "k")) == ("PreconditionFailed", b"last")

    assert read(clients[0], name, "k") == b"last"
    region.wait_healthy()
    deliver_all(region)
    wait_until(lambda: list_all(clients[0], name), 60, "the node has caught up")
    steer_lanes(region, "pause")


def test_lanes_still_deliver_what_was_fetched_early(region, clients, name):
    bodies = {f"k{number}": body_of((name, number), 100_000) for number in range(6)}
    put_many(clients[0], name, bodies)
    assert [len(list_all(client, name)) for client in clients] == [6] * 3

    deliver_all(region)
    region.kill(region.nodes[0]["node_id"])

    assert {key: read(clients[1], name, key) for key in bodies} == bodies
