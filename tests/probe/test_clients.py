"""Common S3 clients (boto3, aws-cli, rclone, s3cmd) against every S3 port."""

import itertools

import pytest
import requests
from boto3.s3.transfer import TransferConfig

from tests.probe.cluster import DevCluster, wait_until
from tests.probe.command_line_clients import AwsCli, Rclone, S3cmd
from tests.probe.objects import body_of, list_all, read

pytestmark = pytest.mark.clients

SMALL = {"a.txt": 11, "docs/read me.txt": 4096, "docs/größe.bin": 70_000}
# Above the size from which every client sends an object in parts.
LARGE_BYTES = 24 * 2**20


def _tree(directory):
    paths = [path for path in directory.rglob("*") if path.is_file()]
    return {str(path.relative_to(directory)): path.read_bytes() for path in paths}


def _fill(directory):
    for name, size in {**SMALL, "large.bin": LARGE_BYTES}.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(body_of(name, size))
    return _tree(directory)


class Boto3:
    """boto3, with its transfer manager."""

    def __init__(self, node, report, directory):
        self._s3 = DevCluster.client_with(node, report["access_key"], report["secret_key"])
        self._transfer = TransferConfig(multipart_threshold=8 * 2**20)

    def make_bucket(self, bucket):
        self._s3.create_bucket(Bucket=bucket)

    def upload(self, directory, bucket):
        for name in _tree(directory):
            self._s3.upload_file(str(directory / name), bucket, f"up/{name}", Config=self._transfer)

    def download(self, bucket, directory):
        for key in list_all(self._s3, bucket, "up/"):
            target = directory / key.removeprefix("up/")
            target.parent.mkdir(parents=True, exist_ok=True)
            self._s3.download_file(bucket, key, str(target), Config=self._transfer)

    def listing(self, bucket):
        return "\n".join(list_all(self._s3, bucket, "up/"))

    def remove(self, bucket):
        keys = [{"Key": key} for key in list_all(self._s3, bucket)]
        answer = self._s3.delete_objects(Bucket=bucket, Delete={"Objects": keys})
        assert "Errors" not in answer, answer
        self._s3.delete_bucket(Bucket=bucket)


@pytest.mark.parametrize(
    "program",
    [
        Boto3,
        AwsCli,
        pytest.param(Rclone, marks=pytest.mark.needs("rclone")),
        pytest.param(S3cmd, marks=pytest.mark.needs("s3cmd")),
    ],
)
def test_client_writes_lists_reads_and_deletes(program, cluster, east, tmp_path):
    node, other = east[0], cluster.s3(east[1])
    client = program(node, cluster.report, tmp_path)
    bucket = f"client-{program.__name__.lower()}"
    source, target = tmp_path / "source", tmp_path / "target"
    files = _fill(source)
    target.mkdir()

    client.make_bucket(bucket)
    client.upload(source, bucket)
    listing = client.listing(bucket)
    client.download(bucket, target)

    assert all(name in listing for name in files)
    assert _tree(target) == files
    for name, body in files.items():
        wait_until(
            lambda name=name, body=body: read(other, bucket, f"up/{name}") == body,
            20,
            f"{name} is on the next node",
        )
    client.remove(bucket)
    names = [entry["Name"] for entry in cluster.s3(node).list_buckets()["Buckets"]]
    assert bucket not in names


@pytest.mark.needs("rclone")
def test_client_works_on_every_s3_port(cluster, tmp_path):
    (tmp_path / "source").mkdir()
    (tmp_path / "source" / "hello.txt").write_bytes(b"hello from anywhere")
    for node, program in zip(cluster.nodes, itertools.cycle([Rclone, Boto3])):
        bucket = f"{program.__name__.lower()}-{node['node_id']}"
        place = tmp_path / node["node_id"]
        place.mkdir()
        client = program(node, cluster.report, place)
        client.make_bucket(bucket)
        client.upload(tmp_path / "source", bucket)
        client.download(bucket, place / "target")
        assert _tree(place / "target") == {"hello.txt": b"hello from anywhere"}


def test_presigned_url_works_without_credentials(cluster, east, bucket):
    s3 = cluster.s3(east[0], signature_version="s3v4")
    names = {"Bucket": bucket, "Key": "shared/größe 1.bin"}
    put = s3.generate_presigned_url("put_object", Params=names, ExpiresIn=60)
    assert requests.put(put, data=b"signed", timeout=90).status_code == 200
    get = s3.generate_presigned_url("get_object", Params=names, ExpiresIn=60)
    assert requests.get(get, timeout=90).content == b"signed"
    assert requests.get(get.partition("?")[0], timeout=90).status_code == 403
