"""The usual kinds of MinIO's compose files, with our `image:` and a set-up job of MinIO's `mc`."""

import shutil

import pytest
import yaml

from tests.helpers.minio_server import MinioServer
from tests.helpers.programs import program

pytestmark = pytest.mark.timeout(1800)
USER, PASSWORD = "storage", "a-long-password"
USUAL = {
    "image": "rs3gw:minio",
    "container_name": "minio",
    "command": "server /data --console-address :9001",
    "environment": {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD},
    "volumes": ["data:/data"],
    "ports": ["9000:9000"],
    "healthcheck": {"test": ["CMD", "mc", "ready", "local"]},
}
KINDS = {
    "named volume": {},
    "the image that is never root": {"image": "rs3gw"},
    "folder of root": {"volumes": ["./data:/data"]},
    "volume below /data": {"command": "minio server /data/s3", "volumes": ["data:/data/s3"]},
    "another user": {"user": "1000"},
    "read-only, with init": {"read_only": True, "tmpfs": ["/tmp"], "init": True},
    "former variables": {
        "environment": {"MINIO_ACCESS_KEY": USER, "MINIO_SECRET_KEY": PASSWORD},
        "healthcheck": {"test": ["CMD", "curl", "-f", "http://localhost:9000/minio/health/live"]},
    },
    "shell": {
        "entrypoint": ["sh", "-c"],
        "command": ["mkdir -p /data/files /data/static && /usr/bin/minio server --quiet /data"],
        "volumes": ["./data:/data"],
    },
    "entry script": {"entrypoint": ["/usr/bin/docker-entrypoint.sh", "silo"]},
    "domains and buckets": {
        "environment": USUAL["environment"]
        | {"MINIO_DOMAIN": "minio,localhost", "MINIO_DEFAULT_BUCKETS": "static,files"}
    },
}
SET_UP = f"""
    /mc alias set s3 http://minio:9000 {USER} {PASSWORD} --api s3v4
    until /mc ls s3; do sleep 1; done
    /mc mb --ignore-existing s3/files
    /mc anonymous set download s3/files
    /mc admin user add s3 app app-password || true
    echo hello | /mc pipe s3/files/a
"""


@pytest.mark.parametrize("differences", KINDS.values(), ids=KINDS)
def test_node_starts_and_its_set_up_job_succeeds(network, host, differences):
    shutil.copy(program("mc"), network.share)
    job = {"image": "rs3gw", "entrypoint": ["sh", "-ec", SET_UP], "volumes": ["/share/mc:/mc"]}
    services = {"minio": USUAL | differences, "job": job | {"container_name": "job"}}
    folder = host.run("mktemp -d")
    file = yaml.safe_dump({"services": services, "volumes": {"data": {}}})
    host.write(f"{folder}/compose.yaml", file)

    host.run(f"cd {folder}; podman-compose --project-name app up --detach")

    host.wait_for("docker logs minio; docker healthcheck run minio")
    host.wait_for("docker logs job; curl -sS http://127.0.0.1:9000/files/a | grep -x hello")
    assert "rs3gw users" in host.run("docker logs job")


def test_changed_image_serves_the_volume_that_minio_has_left(network, host):
    with MinioServer() as minio:
        minio.s3.create_bucket(Bucket="files")
        minio.s3.put_object(Bucket="files", Key="a", Body=b"hello", ServerSideEncryption="AES256")
        minio.mc("anonymous set download old/files")
        minio.shut_down()
        shutil.copytree(minio.drives[0], network.share / "of-minio")
    folder = host.run("mktemp -d")
    service = USUAL | {"environment": minio.variables, "volumes": ["./data:/data"]}
    host.write(f"{folder}/compose.yaml", yaml.safe_dump({"services": {"minio": service}}))

    host.run(f"cd {folder}; cp -a /share/of-minio data; podman-compose --project-name app up -d")

    host.wait_for("docker logs minio; curl -sS http://127.0.0.1:9000/files/a | grep -x hello")
    host.wait_for("docker exec minio rs3gw imports | grep 'files.*done'")
    assert not host.run(f"find {folder}/data -name .rs3gw -prune -o ! -user root -print")
