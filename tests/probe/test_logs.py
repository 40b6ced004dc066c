"""A request is traced by its request id through the logs of all nodes."""

import json
from pathlib import Path

from tests.probe.cluster import wait_until


def lines_with(cluster, text):
    """Return the lines of all nodes' logs that hold a text, the oldest first."""
    logs = [path for node in cluster.nodes for path in Path(node["data_dir"]).glob("*.log")]
    found = [line for path in logs for line in path.read_text().splitlines() if text in line]
    return sorted((json.loads(line) for line in found), key=lambda line: line["time"])


def test_logs_trace_write_across_nodes_and_regions(cluster, east, west, bucket):
    rule = {"name": f"{bucket}-logs", "bucket": bucket, "region": "eu-west-1"}
    cluster.api(east[0], "POST", "/api/rules/", rule)
    answer = cluster.s3(east[0]).put_object(Bucket=bucket, Key="päge", Body=b"1")
    request_id = answer["ResponseMetadata"]["RequestId"]

    def arrived():
        lines = lines_with(cluster, request_id)
        places = {line["node"] for line in lines if line["message"] == "arrived"}
        return places >= {east[1]["node_id"], east[2]["node_id"], west["node_id"]} and lines

    lines = wait_until(arrived, 30, "the logs tell of all arrivals")
    (request,) = [line for line in lines if line["request_id"] == request_id]
    assert (request["node"], request["bucket"], request["key"]) == (
        east[0]["node_id"],
        bucket,
        "päge",
    )
    for line in lines:
        if line["message"] == "arrived":
            # With whatever else was in the batch.
            assert request_id in line["requests"]
            assert sum(line["outcomes"].values()) == line["count"]
    # Both ends of a delivery have the same id.
    taken = {line["request_id"]: line for line in lines if line["message"] == "arrived"}
    sent = wait_until(
        lambda: [
            line
            for line in lines_with(cluster, request_id)
            if line["message"] == "delivered" and line["destination"] == "eu-west-1"
        ],
        10,
        "the log tells of the delivery",
    )
    assert taken[sent[0]["request_id"]]["node"] == west["node_id"]

    # And from the change back to its request.
    events = cluster.api(east[0], "GET", f"/api/trace/?bucket={bucket}&key=p%C3%A4ge")["events"]
    assert {event["request_id"] for event in events} == {request_id}
