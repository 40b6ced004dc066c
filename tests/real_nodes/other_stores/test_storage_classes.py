"""Two nodes move objects to MinIO, while another region keeps its copies on its disk."""

import secrets
import shutil
import signal
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from rs3gw.server.devcluster import control, state
from tests.faults.crash.client import SECRET_KEY
from tests.helpers.minio_server import ROOT_USER, MinioServer
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.health_requests import health

QUICK = {
    "RS3GW_LIFECYCLE_DAY_SECONDS": "6",
    "RS3GW_BLOB_GRACE": "2s",
    "RS3GW_HEAL_INTERVAL": "2s",
    "RS3GW_COMPARE_MARGIN": "0s",
    # A canary is a file on the disks for a moment.
    "RS3GW_CANARY_INTERVAL": "1h",
}
B = {"Bucket": "old-photos"}
OWN_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
RULE = {
    "Status": "Enabled",
    "Filter": {"Prefix": "old/"},
    "Transitions": [{"Days": 0, "StorageClass": "STANDARD_IA"}],
    "NoncurrentVersionTransitions": [{"NoncurrentDays": 0, "StorageClass": "STANDARD_IA"}],
}


class Site:
    def __init__(self, cluster, minio):
        self.cluster, self.minio, self.far = cluster, minio, minio.s3
        self.nodes = cluster.in_region("us-east-1")
        self.clients = [cluster.s3(node) for node in self.nodes]
        cluster.wait_healthy()
        keys = {"access_key": ROOT_USER, "secret_key": SECRET_KEY}
        self.post("regions", name="far", kind="s3", endpoints=[minio.url], **keys)
        self.post("storage-classes", name="STANDARD_IA", endpoint="far", bucket="cold", prefix="a")
        self.clients[0].create_bucket(**B)

    def post(self, path, **body):
        return self.cluster.api(self.nodes[0], "POST", f"/api/{path}/", body)

    def add_rule(self):
        rules = {"Rules": [RULE]}
        self.clients[0].put_bucket_lifecycle_configuration(**B, LifecycleConfiguration=rules)

    def cost(self):
        return self.cluster.api(self.nodes[0], "GET", "/api/storage-classes/STANDARD_IA/")["cost"]

    def there(self):
        pages = self.far.get_paginator("list_objects_v2").paginate(Bucket="cold")
        return [one["Size"] for page in pages for one in page.get("Contents", [])]

    def files(self):
        return [file for node in self.nodes for file in directory(node).glob("blobs/*/*")]


def directory(node):
    return Path(node["env"]["RS3GW_DATA_DIR"])


def get(s3, key, **more):
    return s3.get_object(**B, Key=key, **more)["Body"].read()


def versions(s3):
    names = [one["Name"] for one in s3.list_buckets()["Buckets"]]
    return s3.list_object_versions(**B).get("Versions", []) if B["Bucket"] in names else []


@pytest.fixture
def minio():
    with MinioServer() as server:
        yield server


def test_transitioned_objects_can_be_read_copied_and_deleted(clusters, minio):  # noqa: PLR0915
    cluster = clusters.get(topology="us-east-1:2,eu-west-1:1", settings=QUICK)
    site, west = Site(cluster, minio), cluster.s3(cluster.in_region("eu-west-1")[0])
    s3, other = site.clients
    data, large = secrets.token_bytes(300_000), secrets.token_bytes(17 * 2**20)
    s3.put_bucket_versioning(**B, VersioningConfiguration={"Status": "Enabled"})
    first = s3.put_object(**B, Key="old/plain", Body=data[1:])["VersionId"]
    s3.put_object(**B, Key="old/plain", Body=data)
    s3.put_object(**B, Key="old/sse", Body=data, ServerSideEncryption="AES256")
    s3.put_object(**B, Key="old/sse-c", Body=data, **OWN_KEY)
    upload = {**B, "Key": "old/parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=body)["ETag"]}
        for n, body in enumerate([large, b"end"], 1)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    on_disks = sum(file.stat().st_size for file in site.files())
    site.add_rule()
    wait_until(lambda: site.cost()["freed_bytes"] == on_disks, 60, "the disks are freed")
    assert not site.files()
    wait_until(lambda: site.cost()["stored_bytes"] == sum(site.there()), 30, "it is counted")

    s3.delete_bucket_lifecycle(**B)
    for client in site.clients:
        listed = versions(client) + client.list_objects_v2(**B)["Contents"]
        listed.append(client.head_object(**B, Key="old/plain"))
        assert {one["StorageClass"] for one in listed} == {"STANDARD_IA"}
        assert get(client, "old/plain", VersionId=first) == data[1:]
        assert get(client, "old/sse", Range="bytes=65000-140000") == data[65000:140001]
        assert get(client, "old/sse-c", **OWN_KEY) == data
        assert get(client, "old/parts", Range="bytes=-10") == large[-7:] + b"end"
    assert get(other, "old/parts", PartNumber=1) == large
    wait_until(lambda: site.cost()["read_bytes"] > len(large), 30, "reads are counted")

    site.post("rules", name="west", bucket=B["Bucket"], region="eu-west-1")
    wait_until(lambda: len(versions(west)) == 5, 90, "the other region has all versions")
    site.add_rule()
    s3.put_object(**B, Key="old/late", Body=data[2:])
    wait_until(lambda: not site.files() and len(versions(west)) == 6, 60, "one more has moved")
    name = site.post("jobs", kind="verify", region="eu-west-1", bucket=B["Bucket"])["name"]
    compared = lambda: cluster.api(site.nodes[0], "GET", f"/api/jobs/{name}/")  # noqa: E731
    wait_until(lambda: compared()["state"] == "done", 60, "the regions are compared")
    assert compared()["differing"] == 0
    other.copy_object(**B, Key="copy", CopySource={**B, "Key": "old/plain"})

    minio.kill()
    assert {one["StorageClass"] for one in versions(west)} == {"STANDARD"}
    assert (get(west, "old/parts"), get(west, "old/sse")) == (large + b"end", data)
    assert get(s3, "copy") == data
    assert "StorageClass" not in other.head_object(**B, Key="copy")
    # The other region stands in for the endpoint, as long as it has a copy.
    assert get(s3, "old/sse") == data
    there = {**B, "Key": "old/sse"}
    west.delete_object(**there, VersionId=west.head_object(**there)["VersionId"])
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        get(s3, "old/sse")
    for one in versions(s3)[1:]:
        s3.delete_object(**B, Key=one["Key"], VersionId=one["VersionId"])
    wait_until(lambda: site.cost()["problems"], 60, "the outage is shown")
    minio.start()
    wait_until(lambda: not site.there() and not site.cost()["problems"], 60, "deletes follow")
    assert get(other, "copy") == data


def test_transitioned_objects_survive_node_kill_and_replacement(clusters, minio, laptop):
    slowly = {**QUICK, "RS3GW_HEAL_BYTES_PER_SECOND": "1000000"}
    cluster = clusters.get(topology="us-east-1:2", mode="async", settings=slowly)
    site = Site(cluster, minio)
    (s3, other), (first, second) = site.clients, (node["node_id"] for node in site.nodes)
    objects = {f"old/{n}": secrets.token_bytes(600_000) for n in range(10)}
    for key, data in objects.items():
        s3.put_object(**B, Key=key, Body=data)
    wait_until(lambda: len(site.files()) == 20, 60, "both nodes have all")
    site.add_rule()
    wait_until(lambda: len(site.there()) >= 3, 60, "the move has begun")
    cluster.kill(first)
    wait_until(lambda: len(site.there()) == 10, 120, "the other node takes over")
    cluster.restart(first)
    wait_until(lambda: not site.files(), 180, "the disks are freed")

    cluster.kill(second)
    s3.delete_object(**B, Key=objects.popitem()[0])
    wait_until(lambda: "Deletes at" in str(site.cost()["problems"]), 60, "deletes wait")
    assert len(site.there()) == 10
    shutil.rmtree(directory(site.nodes[1]))
    cluster.restart(second)
    cluster.wait_healthy()
    wait_until(lambda: len(site.there()) == 9, 120, "the delete follows")
    assert {one["StorageClass"] for one in versions(other)} == {"STANDARD_IA"}
    assert {key: get(other, key) for key in objects} == objects

    login = {"username": cluster.report["admin_user"], "password": cluster.report["admin_password"]}
    env = {
        "RS3GW_URL": site.nodes[0]["s3_url"],
        "RS3GW_TOKEN": site.post("token", **login)["token"],
    }

    def command(words):
        done = laptop(f"rs3gw storage-classes {words}", **env)
        return done.stdout + done.stderr

    assert "still holds" in command("delete STANDARD_IA")
    command("change STANDARD_IA --brings-back true")
    wait_until(lambda: not site.there(), 180, "all objects are back")
    assert len(site.files()) == 18
    assert command("delete STANDARD_IA") == ""
    command("create COLD far cold --prefix rs3gw/")
    assert "COLD" in command("")
    assert {key: get(other, key) for key in objects} == objects


@pytest.mark.parametrize("copies", [1, 2])
def test_objects_survive_node_freeze_during_transition(clusters, minio, copies):
    total = 60
    cluster = clusters.get(
        topology="us-east-1:2",
        mode="async",
        settings={**QUICK, "RS3GW_HEAL_BYTES_PER_SECOND": str(total * 2000)},
        words=("--replication-factor", str(copies)),
    )
    site = Site(cluster, minio)
    s3, other = site.clients
    objects = {f"old/{n}": secrets.token_bytes(17_000) for n in range(total)}
    for key, data in objects.items():
        s3.put_object(**B, Key=key, Body=data)
    wait_until(lambda: not cluster.waiting_events(site.nodes[0]), 120, "both nodes know all")
    site.add_rule()
    wait_until(site.there, 60, "the move has begun")
    mover = state.load(cluster.directory)["nodes"][0]
    control.send_signal(mover, signal.SIGSTOP)
    try:
        count = len(site.there())
        wait_until(lambda: len(site.there()) > count + 3, 120, "the other node moves its share")
    finally:
        control.send_signal(mover, signal.SIGCONT)
    wait_until(lambda: not site.files(), 180, "the disks are freed")
    wait_until(lambda: site.cost()["stored_bytes"] == total * 17_032, 90, "all is counted")
    assert {key: get(other, key) for key in objects} == objects

    other.delete_objects(
        **B, Delete={"Objects": [{"Key": objects.popitem()[0]} for _ in range(total - 30)]}
    )
    cluster.api(site.nodes[0], "PATCH", "/api/storage-classes/STANDARD_IA/", {"brings_back": True})
    wait_until(lambda: not site.cost()["stored_bytes"], 180, "all is deleted or back")
    assert (site.there(), len(site.files())) == ([], 30 * copies)
    assert {key: get(s3, key) for key in objects} == objects


def try_to_repair(cluster, node):
    try:
        cluster.manage(node["node_id"], "compare", "--region", "mirror", "--repair")
    except AssertionError as error:
        if "is already running" in str(error):
            return False
        raise
    return True


def test_transitioned_objects_can_be_replicated_copied_and_restored(clusters, minio):
    cluster = clusters.get(topology="us-east-1:1,eu-west-1:1", settings=QUICK)
    site, west = Site(cluster, minio), cluster.s3(cluster.in_region("eu-west-1")[0])
    [s3], [node], bucket = site.clients, site.nodes, B["Bucket"]
    old, new = secrets.token_bytes(200_000), secrets.token_bytes(200_000)
    s3.put_bucket_versioning(**B, VersioningConfiguration={"Status": "Enabled"})
    site.post("rules", name="west", bucket=bucket, region="eu-west-1", read_through=True)
    far = cluster.in_region("eu-west-1")[0]
    wait_until(lambda: health(far, bucket, "fresh").ok, 60, "the other region knows the rule")
    site.post("rules/west/pause")
    s3.put_object(**B, Key="old/a", Body=old)
    then = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=1)
    wait_until(lambda: datetime.now(UTC) > then + timedelta(seconds=1), 10, "the moment is over")
    s3.put_object(**B, Key="old/a", Body=new)
    site.add_rule()
    wait_until(lambda: not site.files(), 60, "the disk is freed")
    s3.delete_bucket_lifecycle(**B)

    assert (get(west, "old/a"), versions(west)) == (new, [])
    past = {"Bucket": f"{bucket}--at-{then:%Y%m%d-%H%M%S}", "Key": "old/a"}
    assert s3.get_object(**past)["Body"].read() == old
    upload = {**B, "Key": "part"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = s3.upload_part_copy(
        **upload, PartNumber=1, CopySource=past, CopySourceRange="bytes=9-70000"
    )
    parts = [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})

    with MinioServer() as mirror:
        keys = {"access_key": ROOT_USER, "secret_key": SECRET_KEY}
        site.post("regions", name="mirror", kind="s3", endpoints=[mirror.url], **keys)
        minio.kill()
        site.post("rules", name="mirror", bucket=bucket, region="mirror")

        def states():
            jobs = cluster.api(node, "GET", "/api/jobs/")["results"]
            return {job["state"] for job in jobs if job["region"] == "mirror"}

        wait_until(lambda: states() == {"done"}, 60, "the copy job has skipped what is moved")
        assert [one["Key"] for one in versions(mirror.s3)] == ["part"]
        minio.start()
        wait_until(lambda: try_to_repair(cluster, node), 120, "no other comparison runs")
        assert get(mirror.s3, "old/a") == new

    site.post(f"buckets/{bucket}/restore", as_of=then.isoformat())
    wait_until(lambda: get(s3, "old/a") == old, 60, "the bucket is restored")
    minio.kill()
    assert (get(s3, "old/a"), get(s3, "part")) == (old, old[9:70001])
