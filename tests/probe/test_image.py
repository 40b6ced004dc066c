"""One container is a whole node, with keys and buckets from its environment."""

import signal

import boto3
import pytest
import requests

from tests.probe import image
from tests.probe.cluster import free_base_port
from tests.servers import wait_until

START_SECONDS = 60
KEY, SECRET = "FIRSTKEY", "a secret of 20 signs"


@pytest.fixture
def container(tmp_path):
    """Start containers on one volume and one port, one after the other."""
    volume = tmp_path / "volume"
    volume.mkdir()
    port = free_base_port(1)
    started = []

    def run(**settings):
        address = {"RS3GW_BIND_ADDR": f"127.0.0.1:{port}"}
        log = tmp_path / "log"
        written = log.stat().st_size if log.exists() else 0
        started.append(image.start(volume, log, **address, **settings))
        wait_until(
            lambda: started[-1].poll() is not None or "serving on" in log.read_text()[written:],
            seconds=START_SECONDS,
            what="the start of the container",
        )
        wait_until(
            lambda: started[-1].poll() is not None or image.is_healthy(volume, **address),
            seconds=START_SECONDS,
            what="a healthy container",
        )
        return started[-1], volume, log, f"http://127.0.0.1:{port}"

    yield run
    for process in started:
        process.kill()
        process.wait()


def client(url, secret, region):
    return boto3.client(
        "s3",
        endpoint_url=url,
        region_name=region,
        aws_access_key_id=KEY,
        aws_secret_access_key=secret,
    )


def test_container_runs_full_node_configured_by_environment(container, tmp_path):
    (tmp_path / "secret").write_text(SECRET + "\n")
    (tmp_path / "secret").chmod(0o444)
    settings = {
        "RS3GW_REGION": "eu-central-1",
        "RS3GW_INIT_ACCESS_KEY": KEY,
        "RS3GW_INIT_BUCKETS": "photos,backups",
    }
    process, volume, log, url = container(**settings, RS3GW_INIT_SECRET_KEY=SECRET)
    s3 = client(url, SECRET, "eu-central-1")
    assert [b["Name"] for b in s3.list_buckets()["Buckets"]] == ["backups", "photos"]
    s3.put_object(Bucket="photos", Key="a", Body=b"x" * 100_000)
    assert requests.get(f"{url}/healthz/ready", timeout=90).text == "ok"

    worker = volume / "run" / "broker.pid"
    wait_until(worker.exists, seconds=START_SECONDS, what="the start of the worker")
    assert image.stop(process) == 0

    s3.close()
    process, _, log, url = container(**settings, RS3GW_INIT_SECRET_KEY="another secret of mine")
    assert client(url, SECRET, "eu-central-1").get_object(Bucket="photos", Key="a")["Body"].read()
    assert f"the access key {KEY} keeps its original secret" in log.read_text()


def test_container_stops_promptly_during_startup(tmp_path):
    volume = tmp_path / "volume"
    volume.mkdir()
    address = f"127.0.0.1:{free_base_port(1)}"
    process = image.start(volume, tmp_path / "log", RS3GW_BIND_ADDR=address)
    wait_until(
        (volume / "secret-key").exists, seconds=START_SECONDS, what="the first file of the node"
    )
    assert image.stop(process, seconds=10) == 128 + signal.SIGTERM
    assert "serving on" not in (tmp_path / "log").read_text()


def test_container_reports_invalid_environment(container):
    process, _, log, _ = container(RS3GW_INIT_BUCKETS="photos,My Photos")
    assert process.wait(60) != 0
    assert "RS3GW_INIT_BUCKETS='My Photos' cannot be used" in log.read_text()
