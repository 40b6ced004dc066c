"""A request is traced by its request id through the logs of all nodes."""

import json
from pathlib import Path

from replication.log.sending.deliveries import EVENTS_PER_LINE
from tests.helpers.nodes.cluster import wait_until


def logged(cluster, request_id, message, **wanted):
    """Wait for a line about a request that has these fields, in the log of any node."""
    logs = [path for node in cluster.nodes for path in Path(node["data_dir"]).glob("*.log")]
    wanted["message"] = message

    def find():
        # The last line may be half written.
        whole = (line for path in logs for line in path.read_bytes().split(b"\n")[:-1])
        lines = (json.loads(line) for line in whole if request_id.encode() in line)
        return next((line for line in lines if wanted.items() <= line.items()), None)

    return wait_until(find, 30, f"a line with {wanted}")


def test_logs_trace_write_across_nodes_and_regions(cluster, east, west, bucket):
    cluster.wait_healthy()
    rule = {"name": f"{bucket}-logs", "bucket": bucket, "region": "eu-west-1"}
    # Without a job for existing objects, only the lane can bring the write.
    cluster.api(east[0], "POST", "/api/rules/", rule | {"copies_existing": False})
    answer = cluster.s3(east[0]).put_object(Bucket=bucket, Key="päge", Body=b"1")
    request_id = answer["ResponseMetadata"]["RequestId"]

    request = logged(cluster, request_id, "S3 request", node=east[0]["node_id"])
    assert (request["request_id"], request["bucket"], request["key"]) == (
        request_id,
        bucket,
        "päge",
    )
    for node in (*east[1:], west):
        line = logged(cluster, request_id, "arrived", node=node["node_id"])
        # With whatever else was in the batch.
        assert request_id in line["requests"]
        # A long batch has several lines, each with the outcomes of all.
        total = sum(line["outcomes"].values())
        assert line["count"] in (min(total, EVENTS_PER_LINE), total % EVENTS_PER_LINE)
    # Both ends of a delivery have the same id.
    sent = logged(cluster, request_id, "delivered", destination="eu-west-1")
    taken = logged(cluster, sent["request_id"], "arrived", node=west["node_id"])
    assert request_id in taken["requests"]

    # And from the change back to its request.
    events = cluster.api(east[0], "GET", f"/api/trace/?bucket={bucket}&key=p%C3%A4ge")["events"]
    assert {event["request_id"] for event in events} == {request_id}
