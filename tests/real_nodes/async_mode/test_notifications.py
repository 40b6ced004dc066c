"""Events of writes that the other node does not have yet."""

from contextlib import suppress

from botocore.exceptions import EndpointConnectionError

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.notification_targets import API, sizes, wait_for
from tests.helpers.webhooks import rule, subscribe, webhook


def test_async_object_is_readable_on_every_node_when_its_event_arrives(pair):
    nodes = pair.in_region("us-east-1")
    clients = [pair.s3(node) for node in nodes]
    clients[0].create_bucket(Bucket="announced")
    clients[1].get_waiter("bucket_exists").wait(Bucket="announced", WaiterConfig={"Delay": 1})
    with webhook() as hook:
        pair.api(nodes[0], "PUT", f"{API}announced/", {"endpoint": hook.url})
        pair.steer_lanes(nodes[0], "pause")
        try:
            # With the lanes paused, only the acknowledgement can carry the rule to the other node.
            subscribe(clients[0], rule("announced"), bucket="announced")
            clients[1].put_object(Bucket="announced", Key="copied")
            clients[0].put_object(Bucket="announced", Key="held")
            wait_for(pair, nodes[:1], "announced", delivered=1, waiting=1)
        finally:
            pair.steer_lanes(nodes[0], "resume")
        wait_until(lambda: len(hook.records) == 2, 30, "the held event arrives")
        clients[1].head_object(Bucket="announced", Key="held")
        wait_for(pair, nodes, "announced", waiting=0, recovered=0, sent_early=0)


def test_node_that_gets_notification_rule_late_still_notifies_of_its_writes(pair):
    nodes = first, second = pair.in_region("us-east-1")
    clients = [pair.s3(node) for node in nodes]
    clients[0].create_bucket(Bucket="missed")
    # Otherwise the node would fetch the rule before the write.
    pair.api(first, "PUT", "/api/buckets/missed/consistency/", {"read": "local"})
    clients[1].get_waiter("bucket_exists").wait(Bucket="missed", WaiterConfig={"Delay": 1})

    def write():
        with suppress(EndpointConnectionError):
            return clients[1].put_object(Bucket="missed", Key="k", Body=b"x")

    with webhook() as hook:
        pair.steer_lanes(first, "pause")
        pair.kill(second["node_id"])
        try:
            pair.api(first, "PUT", f"{API}missed/", {"endpoint": hook.url})
            subscribe(clients[0], rule("missed"), bucket="missed")
            # It does not get ready while it lacks the rule, but it takes writes.
            pair.start_alone(second["node_id"])
            wait_until(write, 60, "the restarted node takes a write")
        finally:
            pair.steer_lanes(first, "resume")
        wait_for(pair, [second], "missed", recovered=1, delivered=1)
        clients[0].head_object(Bucket="missed", Key="k")
    assert sizes(hook) == [1]


def test_events_of_unreplicated_writes_keep_order_and_survive_leave(clusters):
    cluster = clusters.get(topology="us-east-1:2", mode="async")
    cluster.wait_healthy()
    nodes = first, second = cluster.in_region("us-east-1")
    clients = [cluster.s3(node) for node in nodes]
    with webhook() as hook:
        cluster.api(first, "PUT", f"{API}hook/", {"endpoint": hook.url})
        clients[0].create_bucket(Bucket="photos")
        subscribe(clients[0], rule("hook", "s3:ObjectCreated:*", "s3:ObjectAccessed:*"))
        wait_for(cluster, nodes, "hook", buckets=["photos"])
        for node in nodes:
            cluster.steer_lanes(node, "pause")
        for size in range(500):
            clients[size % 2].put_object(Bucket="photos", Key="k", Body=b"x" * size)
        wait_for(cluster, nodes, "hook", delivered=500)
        for node in nodes:
            cluster.steer_lanes(node, "resume")
        wait_until(lambda: not any(map(cluster.waiting_events, nodes)), 60, "all is copied")
        hook.status = 503
        # Only the node that answers has the event of a read.
        clients[1].head_object(Bucket="photos", Key="k")
        cluster.manage(second["node_id"], "leave")
        cluster.kill(second["node_id"])
        hook.status = 200
        wait_for(cluster, [first], "hook", delivered=501, waiting=0)
    clusters.end()
    assert sizes(hook) == [*range(500), 499]
