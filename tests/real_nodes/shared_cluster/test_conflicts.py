"""Two partitioned nodes write one key: one winner, one conflict record, one resolution."""

import contextlib

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import read


@contextlib.contextmanager
def silence(cluster, nodes):
    """Let nodes bring nothing to others for a while."""
    lanes = [
        (node, lane["id"])
        for node in nodes
        for lane in cluster.api(node, "GET", "/api/lanes/?destination_kind=member")["results"]
    ]
    for node, lane in lanes:
        cluster.api(node, "POST", f"/api/lanes/{lane}/pause/")
    try:
        yield
    finally:
        for node, lane in lanes:
            cluster.api(node, "POST", f"/api/lanes/{lane}/resume/")


def records(cluster, node, bucket):
    found = cluster.api(node, "GET", f"/api/conflicts/?bucket__name={bucket}")["results"]
    return [(row["identity"], row["state"], row["settled_by"]) for row in found]


def all_read(cluster, nodes, bucket, body):
    for node in nodes:
        s3 = cluster.s3(node)
        wait_until(lambda s3=s3: read(s3, bucket, "k") == body, 60, f"{body} on {node['node_id']}")


def test_conflict_has_one_winner_and_one_record_until_resolved(cluster, east, bucket):
    path = f"/api/buckets/{bucket}"
    cluster.api(east[0], "PUT", f"{path}/consistency/", {"write": "async", "read": "local"})
    cluster.api(east[0], "PUT", f"{path}/conflict-resolution/", {"strategy": "first_write_wins"})
    wait_until(
        lambda: (
            not cluster.api(east[0], "GET", f"{path}/conflict-resolution/")["rollout"]["waiting"]
        ),
        60,
        "the strategy is in force everywhere",
    )
    with silence(cluster, east):
        cluster.s3(east[0]).put_object(Bucket=bucket, Key="k", Body=b"first")
        cluster.s3(east[1]).put_object(Bucket=bucket, Key="k", Body=b"second")
        assert read(cluster.s3(east[1]), bucket, "k") == b"second"

    all_read(cluster, east, bucket, b"first")
    # One may serve the winner before it has heard of the other write.
    wait_until(
        lambda: all(len(records(cluster, node, bucket)) == 1 for node in east),
        60,
        "every node has the record",
    )
    (found,) = {tuple(records(cluster, node, bucket)) for node in east}
    ((identity, state, _),) = found
    assert state == "auto"

    values = cluster.api(east[2], "GET", f"/api/conflicts/{identity}/")["writes"]
    keep = {"write": values[1]["write"]}
    cluster.api(east[2], "POST", f"/api/conflicts/{identity}/keep/", keep)
    all_read(cluster, east, bucket, b"second")
    told = ((identity, "resolved", cluster.report["admin_user"]),)
    wait_until(
        lambda: {tuple(records(cluster, node, bucket)) for node in east} == {told},
        60,
        "every node knows who decided",
    )
