"""Two sites behind one address: health checks, read-through, and the recipes of the docs."""

import io
import json
import socket
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
import requests
from botocore.exceptions import BotoCoreError, ClientError

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.health_requests import health
from tests.helpers.nodes.objects import body_of, list_all, read
from tests.helpers.nodes.proxies import DOMAIN
from tests.helpers.nodes.recipes import SiteProxy, name_server

US, EU = "us-east-1", "eu-west-1"
SECONDS = 60
MIB = 2**20


def sources(sites, node, bucket):
    """Return the regions that a node expects changes of a bucket from."""
    report = sites.api(node, "GET", "/api/cluster/bucket-health")["buckets"]
    return [s["region"] for one in report if one["bucket"] == bucket for s in one["sources"]]


def copy(sites, source, target, bucket, **options):
    """Make a rule with the name of its bucket, and wait until the copy is fresh."""
    rule = {"name": bucket, "bucket": bucket, "region": target["region"], "read_through": True}
    sites.api(source, "POST", "/api/rules/", rule | options)
    there = options.get("destination_bucket", bucket)
    for node in sites.cluster.in_region(target["region"]):
        wait_until(lambda n=node: health(n, there, "fresh").ok, SECONDS, "the copy is fresh")


def pause(sites, region, rule):
    nodes = sites.cluster.in_region(region)
    sites.api(nodes[0], "POST", f"/api/rules/{rule}/pause/")
    wait_until(
        lambda: sites.api(nodes[-1], "GET", f"/api/rules/{rule}/")["is_paused"], SECONDS, "paused"
    )


def answer(call, **arguments):
    """Return status and headers of an S3 call."""
    try:
        found = call(**arguments)
    except ClientError as error:
        found = error.response
    return {
        "status": found["ResponseMetadata"]["HTTPStatusCode"],
        **found["ResponseMetadata"]["HTTPHeaders"],
    }


@contextmanager
def cut(sites):
    """Let what us-east-1 sends to eu-west-1 go unanswered."""
    path = f"/api/regions/{EU}/"
    endpoints = sites.api(sites.us, "GET", path)["endpoints"]
    with socket.create_server(("127.0.0.1", 0)) as silent:
        sites.api(sites.us, "PATCH", path, {"endpoints": [f"127.0.0.1:{silent.getsockname()[1]}"]})
        try:
            yield
        finally:
            sites.api(sites.us, "PATCH", path, {"endpoints": endpoints})


@pytest.fixture(scope="module")
def sites(clusters):
    """One node in us-east-1 and two in eu-west-1, whose copies turn stale soon."""
    settings = {"RS3GW_LAG_TARGET": "8s"}
    cluster = clusters.get(topology="us-east-1:1,eu-west-1:2", mode="async", settings=settings)
    cluster.wait_healthy("eu-west-1")
    us, eu, eu2 = cluster.nodes
    return SimpleNamespace(cluster=cluster, api=cluster.api, s3=cluster.s3, us=us, eu=eu, eu2=eu2)


@pytest.fixture(scope="module")
def behind(sites):
    """Clients of both sites; a paused rule copies `origin/out/` to `copy/in/`."""
    us, eu = sites.s3(sites.us), sites.s3(sites.eu)
    us.create_bucket(Bucket="origin")
    us.put_bucket_versioning(Bucket="origin", VersioningConfiguration={"Status": "Enabled"})
    us.put_object(Bucket="origin", Key="out/arrived", Body=b"first")
    only = {"prefix": "out/", "not": [{"tags": {"secret": "yes"}}]}
    steps = [{"kind": "prefix", "from": "out/", "to": "in/"}, {"kind": "metadata", "remove": ["x"]}]
    copy(
        sites,
        sites.us,
        sites.eu,
        "origin",
        destination_bucket="copy",
        filter=only,
        transforms=steps,
    )
    wait_until(lambda: list_all(eu, "copy"), SECONDS, "the first object arrives")
    pause(sites, US, "origin")
    return us, eu


def test_unreplicated_object_is_read_from_other_region(sites, behind):
    us, eu = behind
    body, there = body_of(1, 9 * MIB), {"Bucket": "copy", "Key": "in/new"}
    old = us.put_object(Bucket="origin", Key="out/new", Body=b"old")["VersionId"]
    put = us.put_object(Bucket="origin", Key="out/new", Body=body, Metadata={"x": "1", "y": "2"})
    for client in (eu, sites.s3(sites.eu2)):
        assert read(client, "copy", "in/new") == body
        assert answer(client.head_object, **there)["x-rs3gw-served-from"] == US
    assert eu.head_object(**there)["Metadata"] == {"y": "2"}
    assert eu.get_object(**there, Range="bytes=5-5000000")["Body"].read() == body[5:5000001]
    assert eu.get_object(**there, VersionId=old)["Body"].read() == b"old"
    assert answer(eu.get_object, **there, IfNoneMatch=put["ETag"])["status"] == 304
    assert answer(eu.get_object, **there, IfMatch='"other"')["status"] == 412
    assert "in/new" not in list_all(eu, "copy")
    assert "x-rs3gw-served-from" not in answer(eu.head_object, Bucket="copy", Key="in/arrived")


def test_encrypted_objects_are_read_through(behind):
    us, eu = behind
    own = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    us.put_object(Bucket="origin", Key="out/sse", Body=b"one", ServerSideEncryption="AES256")
    us.put_object(Bucket="origin", Key="out/own", Body=b"two", **own)
    assert read(eu, "copy", "in/sse") == b"one"
    assert eu.get_object(Bucket="copy", Key="in/own", **own)["Body"].read() == b"two"
    assert answer(eu.get_object, Bucket="copy", Key="in/own")["status"] == 400


@pytest.mark.parametrize("kind", ["plain", "sse-s3", "sse-c"])
def test_multipart_objects_are_read_through(behind, kind):
    us, eu = behind
    own = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32} if kind == "sse-c" else {}
    encryption = {"ServerSideEncryption": "AES256"} if kind == "sse-s3" else own
    body, border = body_of(2, 9 * MIB), 8 * MIB
    us.upload_fileobj(io.BytesIO(body), "origin", f"out/{kind}", encryption)
    there = {"Bucket": "copy", "Key": f"in/{kind}", **own}
    for asked, expected in [
        ({"ChecksumMode": "ENABLED"}, body),
        ({"ChecksumMode": "ENABLED", "PartNumber": 2}, body[border:]),
        ({"Range": f"bytes={border - 3}-{border + 2}"}, body[border - 3 : border + 3]),
    ]:
        found = eu.get_object(**there, **asked)
        assert found["ResponseMetadata"]["HTTPHeaders"]["x-rs3gw-served-from"] == US
        assert found["Body"].read() == expected


def test_read_through_respects_filters_and_permissions(sites, behind):
    us, eu = behind
    for key, tags in (("out/secret", "secret=yes"), ("in/x", ""), ("out/a", "a=b"), ("out/b", "")):
        us.put_object(Bucket="origin", Key=key, Body=b"data", Tagging=tags)
    assert [read(eu, "copy", key) for key in ("in/secret", "in/x", "out/a")] == [None] * 3
    statement = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::copy/*",
        "Condition": {"StringEquals": {"s3:ExistingObjectTag/a": "b"}},
    }
    eu.put_bucket_policy(Bucket="copy", Policy=json.dumps({"Statement": [statement]}))
    allowed, denied = (requests.get(f"{sites.eu['s3_url']}/copy/in/{k}", timeout=90) for k in "ab")
    assert (allowed.content, denied.status_code) == (b"data", 403)
    assert "x-rs3gw-served-from" not in denied.headers


def test_deleted_objects_stay_deleted(behind):
    us, eu = behind
    for key in ("there", "here", "version"):
        version_id = us.put_object(Bucket="origin", Key=f"out/{key}", Body=b"x")["VersionId"]
    us.delete_object(Bucket="origin", Key="out/there")
    eu.delete_object(Bucket="copy", Key="in/here")
    eu.delete_object(Bucket="copy", Key="in/version", VersionId=version_id)
    assert [read(eu, "copy", f"in/{key}") for key in ("there", "here", "version")] == [None] * 3


def test_read_through_is_off_unless_rule_enables_it(sites, behind):
    us, eu = behind
    us.put_object(Bucket="origin", Key="out/late", Body=b"x")
    for is_on, body in ((False, None), (True, b"x")):
        sites.api(sites.us, "PATCH", "/api/rules/origin/", {"read_through": is_on})
        assert read(eu, "copy", "in/late") == body


@pytest.fixture(scope="module")
def photos(sites):
    """A bucket that is copied in both directions, with read-through."""
    sites.s3(sites.us).create_bucket(Bucket="photos")
    copy(sites, sites.us, sites.eu, "photos")
    copy(sites, sites.eu, sites.us, "photos")


def test_read_through_does_not_loop_and_finds_rewritten_object(sites, photos):
    us, eu = sites.s3(sites.us), sites.s3(sites.eu2)
    missing = answer(us.head_object, Bucket="photos", Key="again")
    assert (missing["status"], missing.get("x-rs3gw-unreachable")) == (404, None)
    us.put_object(Bucket="photos", Key="again", Body=b"one")
    wait_until(lambda: "again" in list_all(eu, "photos"), SECONDS, "it arrives")
    us.delete_object(Bucket="photos", Key="again")
    wait_until(lambda: "again" not in list_all(eu, "photos"), SECONDS, "the delete arrives")
    pause(sites, EU, "photos")
    eu.put_object(Bucket="photos", Key="again", Body=b"two")
    assert read(us, "photos", "again") == b"two"

    wait_until(lambda: not health(sites.us, "photos", "fresh").ok, SECONDS, "the lag shows")
    assert (health(sites.us, "", "fresh").ok, health(sites.us, "", "writable").ok) == (False, True)
    report = sites.api(sites.us, "GET", "/api/cluster/bucket-health")["buckets"]
    assert EU in next(one for one in report if one["bucket"] == "photos")["reasons"][0]
    sites.api(sites.eu, "POST", "/api/rules/photos/resume/")
    wait_until(lambda: health(sites.us, "photos", "fresh").ok, SECONDS, "it has caught up")


def test_documented_proxy_setups_handle_partition_failover_and_site_loss(sites, photos, tmp_path):
    nodes = [sites.us, sites.eu]
    for node, other in zip(nodes, (EU, US), strict=True):
        sites.api(node, "PUT", f"/api/regions/{other}/shares/", {"shares": ["failover"]})
    keys = sites.cluster.report["access_key"], sites.cluster.report["secret_key"]
    with (
        SiteProxy("haproxy", nodes) as haproxy,
        SiteProxy("nginx", nodes) as nginx,
        name_server(nodes, tmp_path) as region_of,
    ):
        clients = [
            sites.cluster.client_with({"s3_url": one.url, "region": US}, *keys, verify=one.ca)
            for one in (haproxy, nginx)
        ]

        def site_of(call, **more):
            try:
                found = answer(call, Bucket="photos", Key="a//b c", **more)
            except BotoCoreError:
                # A held write is refused before its body, and the proxy then closes the connection.
                return None
            return found["status"] == 200 and found["x-amz-id-2"].rpartition("-")[0]

        def expect(*, writes):
            for s3 in clients:
                wait_until(
                    lambda c=s3: site_of(c.put_object, Body=b"x" * 50_000) == writes,
                    SECONDS,
                    f"{s3.meta.endpoint_url} writes",
                )
                assert site_of(s3.head_object) == writes
                upload = {"Bucket": "photos", "Key": "open"}
                upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
                assert answer(s3.list_parts, **upload)["status"] == 200
                s3.abort_multipart_upload(**upload)
            wait_until(
                lambda: region_of(DOMAIN) == region_of(f"photos.{DOMAIN}") == writes, SECONDS, "DNS"
            )

        expect(writes=US)
        with cut(sites):
            missing = answer(sites.s3(sites.us).head_object, Bucket="photos", Key="nowhere")
            assert (missing["status"], missing["x-rs3gw-unreachable"]) == (404, EU)
            wait_until(lambda: not health(sites.us, "photos", "fresh").ok, SECONDS, "it is stale")
            expect(writes=US)

        order = {"region": EU, "buckets": ["photos"]}
        wait_until(lambda: health(sites.us, "photos", "fresh").ok, SECONDS, "the link is back")
        sites.api(sites.eu, "POST", "/api/failover/promote", order)
        expect(writes=EU)

        # The old site switches its rule off, so the main site cannot lag behind it.
        wait_until(lambda: not sources(sites, sites.eu, "photos"), SECONDS, "the rule is off")
        sites.api(sites.us, "POST", "/api/failover/release", {})
        wait_until(lambda: US in sources(sites, sites.eu, "photos"), SECONDS, "it is on again")
        expect(writes=US)

        sites.cluster.kill(sites.us["node_id"])
        wait_until(lambda: not health(sites.eu, "photos", "fresh").ok, SECONDS, "silence is lag")
        expect(writes=EU)
