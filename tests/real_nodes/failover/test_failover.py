"""Two partitioned regions: failover, drill and failback lose no write."""

import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress

import pytest
import requests
from botocore.exceptions import BotoCoreError, ClientError

from tests.helpers.nodes.cable import Cable, wait_until_only_cables_are_used
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import read

EAST, WEST = "us-east-1", "eu-west-1"
BUCKET = "orders"
SECONDS = 120


class Sites:
    def __init__(self, cluster, stack):
        self.cluster = cluster
        self.east, self.east_2 = cluster.in_region(EAST)[0], cluster.in_region(EAST)[-1]
        (self.west,) = cluster.in_region(WEST)
        self.s3 = {node["node_id"]: cluster.s3(node) for node in cluster.nodes}
        self.cables, self.promised, self.unanswered = [], {}, {}
        for here, there in ((self.east, self.west), (self.west, self.east)):
            self.cables.append(cable := stack.enter_context(Cable(there)))
            path = f"/api/regions/{there['region']}/"
            cluster.api(here, "PATCH", path, {"endpoints": [cable.url]})
            cluster.api(here, "PUT", f"{path}shares/", {"shares": ["failover"]})
        wait_until_only_cables_are_used(cluster)
        self.s3[self.east["node_id"]].create_bucket(Bucket=BUCKET)
        rule = {"name": "orders", "bucket": BUCKET, "region": WEST}
        cluster.api(self.east, "POST", "/api/rules/", rule)

    def cut(self, *, is_cut):
        for cable in self.cables:
            cable.is_cut = is_cut

    def write(self, node, key):
        body = f"{key} at {node['node_id']}".encode() * (2000 if key.endswith("0") else 1)
        try:
            self.s3[node["node_id"]].put_object(Bucket=BUCKET, Key=key, Body=body)
        except BotoCoreError:
            self.unanswered[key] = body
            raise
        self.promised[key] = body

    @contextmanager
    def writing(self, *nodes):
        """Write to these nodes in turn; only what is acknowledged is promised."""
        stop, start = threading.Event(), len(self.promised)

        def write():
            for number, node in enumerate(itertools.cycle(nodes)):
                if stop.wait(0.25):
                    return
                with suppress(BotoCoreError, ClientError):
                    self.write(node, f"load-{start}-{number}")

        with ThreadPoolExecutor() as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                stop.set()
            writer.result()
        assert len(self.promised) > start

    def content(self, node):
        s3 = self.s3[node["node_id"]]
        keys = s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET).search("Contents[].Key")
        return {key: read(s3, BUCKET, key) for key in keys}

    def row(self, node):
        return self.cluster.api(node, "GET", "/api/failover")["buckets"][0]

    def rules_on(self, node):
        return [r["is_enabled"] for r in self.cluster.api(node, "GET", "/api/rules/")["results"]]

    def wait(self, condition, what):
        """Wait with long pauses, because each look makes all nodes count."""
        wait_until(lambda: condition() or threading.Event().wait(1), SECONDS, what)

    def expect_main(self, main):
        for node in self.cluster.nodes:
            self.wait(lambda n=node: self.rules_on(n) == [n["region"] == main], "the rules turn")
        for node in self.cluster.nodes:
            if node["region"] != main:
                with pytest.raises(ClientError, match=f"main region is {main}"):
                    self.write(node, "refused")
            self.wait(lambda n=node: self.content(n) == self.promised, "0 keys are different")


@pytest.fixture
def sites(clusters, east_nodes, mode):
    cluster = clusters.get(topology=f"{EAST}:{east_nodes},{WEST}:1", mode=mode)
    with ExitStack() as stack:
        stack.callback(clusters.end)
        made = Sites(cluster, stack)
        made.write(made.east, "before")
        made.wait(lambda: not made.row(made.east)["unsent_changes"], "the bucket is copied")
        made.wait(lambda: not made.row(made.west)["blocker"], "all nodes know the rule")
        yield made


def fail_over_during_a_cut(sites):
    cluster, west = sites.cluster, sites.west
    sites.cables[0].is_cut = True
    for number in range(3):
        sites.write(sites.east_2, f"reported-{number}")
    sites.wait(lambda: sites.row(west)["missing_changes"] == 3, "the west knows what waits")
    sites.cut(is_cut=True)
    sites.write(sites.east, "unreported")
    sites.write(sites.east, "both")
    with pytest.raises(requests.HTTPError) as refusal:
        cluster.api(west, "POST", "/api/failover/promote", {"region": WEST})
    assert "had 3 changes" in refusal.value.response.text
    said = cluster.manage(west["node_id"], "failover", "promote", WEST, "--force", "--yes")
    assert "cannot be known" in said
    assert set(sites.content(west)) == {"before"}
    sites.write(west, "both")


@pytest.mark.parametrize(("east_nodes", "mode"), [(2, "async")])
def test_failover_drill_and_failback_lose_nothing(sites):
    cluster, east, west = sites.cluster, sites.east, sites.west
    fail_over_during_a_cut(sites)
    sites.cut(is_cut=False)
    sites.expect_main(WEST)
    assert sites.row(east)["conflicts"] == 1

    report = json.loads(cluster.manage(west["node_id"], "drill", "--json"))
    assert (report["state"], report["lost_objects"], report["keys_different"]) == ("passed", 0, 0)
    assert report["rto_seconds"] > 0
    assert report["written_objects"] > 20

    with sites.writing(west):
        cluster.api(east, "POST", "/api/failover/promote", {"region": EAST})
        sites.wait(lambda: sites.row(east)["main_site"] == EAST, "the east takes over")
    assert sites.content(east) == sites.promised
    sites.write(east, "after")
    sites.expect_main(EAST)
    for node in (east, west):
        sites.wait(
            lambda n=node: len(cluster.api(n, "GET", "/api/buckets/")["results"]) == 1,
            "the drill's bucket is removed",
        )


@pytest.mark.parametrize(("east_nodes", "mode"), [(3, "quorum")])
def test_planned_failover_drains_every_node_and_survives_restarts(sites):
    cluster, west = sites.cluster, sites.west
    with sites.writing(sites.east, sites.east_2):
        cluster.api(west, "POST", "/api/failover/promote", {"region": WEST})
        for step in (cluster.kill, cluster.restart):
            step(sites.east["node_id"])
            step(west["node_id"])
        sites.wait(lambda: sites.row(west)["main_site"] == WEST, "the west takes over")
    found = sites.content(west)
    # A node may store a write and be killed before it answers.
    sites.promised |= {key: body for key, body in sites.unanswered.items() if key in found}
    assert found == sites.promised
    sites.expect_main(WEST)
    assert "passed" in cluster.manage(sites.east_2["node_id"], "drill")
