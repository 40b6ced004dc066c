"""A cluster whose ports all speak TLS."""

import time

import pytest
import requests

from tests.helpers.nodes.cluster import wait_until


@pytest.fixture(scope="module")
def encrypted(clusters):
    return clusters.get(topology="us-east-1:2,eu-west-1:1", words=["--tls"])


def test_nodes_serve_https_only(encrypted):
    for node in encrypted.nodes:
        assert node["s3_url"].startswith("https://127.0.0.1:")
        assert node["admin_url"].startswith(node["s3_url"])
        url = node["s3_url"] + "/healthz/ready"
        assert requests.get(url, timeout=90, verify=encrypted.verify).status_code == 200
        by_name = url.replace("127.0.0.1", "localhost")
        assert requests.get(by_name, timeout=90, verify=encrypted.verify).status_code == 200
        assert requests.get(url.replace("https", "http"), timeout=90).status_code == 400
        with pytest.raises(requests.exceptions.SSLError):
            requests.get(url, timeout=90)


def test_objects_reach_the_other_nodes(encrypted):
    first, second = encrypted.in_region("us-east-1")
    body = b"encrypted on its way" * 10_000
    encrypted.s3(first).create_bucket(Bucket="tls")
    encrypted.s3(first).put_object(Bucket="tls", Key="a", Body=body)
    assert encrypted.s3(second).get_object(Bucket="tls", Key="a")["Body"].read() == body


def test_nodes_advertise_https_addresses(encrypted):
    nodes = encrypted.in_region("us-east-1")
    wanted = {node["s3_url"] for node in nodes}

    def told(node):
        found = encrypted.api(node, "GET", "/api/cluster/nodes")["nodes"]
        return {entry["s3_url"] for entry in found}

    for node in nodes:
        wait_until(lambda node=node: told(node) == wanted, 30, "the addresses are known")


def test_restarted_node_keeps_its_certificate(encrypted):
    node = encrypted.in_region("us-east-1")[1]
    encrypted.restart(node["node_id"])
    answer = requests.get(node["s3_url"] + "/healthz/ready", timeout=90, verify=encrypted.verify)
    assert answer.status_code == 200


def test_nodes_talk_to_each_other_over_tls_only(encrypted):
    for node in encrypted.nodes:
        url = node["cluster_url"] + "/_cluster/ping"
        assert url.startswith("https://")
        assert requests.get(url, timeout=90, verify=encrypted.verify).status_code == 401
        assert requests.get(url.replace("https", "http"), timeout=90).status_code == 400
    said = encrypted.manage("us-east-1-1", "region_test", "eu-west-1")
    assert "ok       Endpoint https://" in said


def test_cluster_secret_rotates_during_writes(encrypted):
    first, second = encrypted.in_region("us-east-1")
    encrypted.s3(first).create_bucket(Bucket="secret")
    newest = encrypted.api(first, "POST", "/api/cluster/secret")["newest"]

    def is_used_by_all():
        key = f"{time.monotonic()}"
        # A quorum of two nodes is both: each write needs that they understand each other.
        encrypted.s3(first).put_object(Bucket="secret", Key=key, Body=b"x")
        encrypted.s3(second).put_object(Bucket="secret", Key=key, Body=b"y")
        found = encrypted.api(second, "GET", "/api/cluster/secret")
        return {member["signs_with"] for member in found["members"]} == {newest}

    wait_until(is_used_by_all, 60, "both sign with the new secret")
    encrypted.s3(first).put_object(Bucket="secret", Key="after", Body=b"z")
