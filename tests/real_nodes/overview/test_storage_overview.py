"""Space, request rates and writes at a copy, as real nodes report them."""

import pytest

from tests.helpers.nodes.cluster import wait_until

US, EU = "us-east-1", "eu-west-1"
SECONDS = 60


def test_overview_aggregates_all_nodes_and_counts_writes_to_replica_bucket(clusters):
    settings = {"RS3GW_WEB_PROCESSES": "2"}
    cluster = clusters.get(topology=f"{US}:2,{EU}:1", mode="async", settings=settings)
    cluster.wait_healthy()
    first, second, copy = cluster.nodes
    s3 = cluster.s3(second)

    def storage():
        return cluster.api(first, "GET", "/api/overview")["storage"]

    def shows_requests_of_other_node():
        for _ in range(10):
            s3.head_bucket(Bucket="photos")
        return storage()["requests_per_second"] >= 1

    def copied():
        return cluster.api(copy, "GET", "/api/buckets/")["results"]

    s3.create_bucket(Bucket="photos")
    cluster.api(second, "POST", "/api/rules/", {"name": "photos", "bucket": "photos", "region": EU})
    s3.put_object(Bucket="photos", Key="a", Body=b"a")
    wait_until(shows_requests_of_other_node, SECONDS, "the requests of the second node")
    figures = storage()
    assert (figures["disk_count"], figures["copy_count"], figures["silent_nodes"]) == (1, 2, [])
    assert figures["free_bytes"] == pytest.approx(figures["disk_free_bytes"] / 2, abs=2**28)

    def has_one_answer():
        statuses = (cluster.api(node, "GET", "/api/cluster/status") for node in (first, second))
        headlines = {status["may_fail"]["headline"] for status in statuses}
        return headlines == {"Every object is readable; one node may fail, but no disk"}

    wait_until(has_one_answer, SECONDS, "that both nodes count their drive once")

    wait_until(copied, SECONDS, "the copy")
    cluster.s3(copy).put_object(Bucket="photos", Key="stray", Body=b"b")
    status = copied()[0]["copy"]
    assert (status["description"], status["unreturned_write_count"]) == (f"copy of {US}", 1)

    cluster.kill(second["node_id"])
    wait_until(lambda: storage()["silent_nodes"], SECONDS, "the silent node")
    [silent] = storage()["silent_nodes"]
    assert (silent["node_id"], silent["age_seconds"] > 0) == (second["node_id"], True)
    assert storage()["disk_count"] == 1
    cluster.restart(second["node_id"])
