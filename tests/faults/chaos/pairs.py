"""Two regions that are paired, and buckets that go both ways between them."""

import json
from base64 import b64encode

from tests.faults.chaos.region import ADMIN
from tests.helpers.nodes.cluster import wait_until

# Half of a round trip of 80 ms, each way; what is lost and how much fits is of each way, too.
WAN = {"delay_ms": 40, "loss": 0.01, "kbit": 20_000}
KNOWN_SECONDS = 60
ANSWER_SECONDS = 15.0
PAGE_ROWS = 1000
OPTIONS = {
    "filter": {"prefix": "k"},
    "compression": True,
    "encryption": True,
}


def tell(cluster, node, method, path, words=None):
    """Return what a node's REST API answers to the admin; fail when it refuses."""
    proof = b64encode(":".join(ADMIN).encode()).decode()
    headers = {"Authorization": f"Basic {proof}", "Content-Type": "application/json"}
    body = None if words is None else json.dumps(words).encode()
    status, text = cluster.http(
        node, path, method=method, headers=headers, body=body, timeout_seconds=ANSWER_SECONDS
    )
    assert 200 <= status < 300, f"node {node}: {method} {path}: {status} {text[:500]}"
    return json.loads(text) if text else None


def _pair(cluster, here, there):
    """Pair the regions of two nodes, over a WAN, unless they are."""
    home, away = cluster.region_of(here), cluster.region_of(there)
    if any(row["name"] == away for row in tell(cluster, here, "GET", "/api/regions/")["results"]):
        return
    cluster.network.keep_between(cluster.members(home), cluster.members(away), **WAN)
    token = tell(cluster, here, "POST", "/api/regions/invite/", {})["token"]
    tell(cluster, there, "POST", "/api/regions/pair/", {"token": token})


def share(cluster, buckets):
    """Let buckets that the first region has go to the second one, and back; one region has none."""
    if len(cluster.plan.regions) == 1:
        return
    home, away = cluster.plan.regions
    here, there = cluster.members(home)[0], cluster.members(away)[0]
    _pair(cluster, here, there)
    for source, target in ((here, away), (there, home)):
        for bucket in buckets:
            wait_until(
                lambda node=source, name=bucket: cluster.send(node, "HEAD", name).status == 200,
                KNOWN_SECONDS,
                f"node {source} knows {bucket}",
            )
            rule = {"name": f"{bucket}-{target}", "bucket": bucket, "region": target, **OPTIONS}
            tell(cluster, source, "POST", "/api/rules/", rule)


def decide_by(cluster, buckets, strategy, resolver=""):
    """Set how buckets decide conflicts, and wait until every node of both regions does."""
    path = "/api/buckets/{}/conflict-resolution/"
    for bucket in buckets:
        words = {"strategy": strategy, "resolver": resolver}
        tell(cluster, 0, "PUT", path.format(bucket), words)

    def is_done(node, bucket):
        found = tell(cluster, node, "GET", path.format(bucket))
        return found["strategy"] == strategy and not found["rollout"]["waiting"]

    for node in cluster.all:
        for bucket in buckets:
            wait_until(
                lambda n=node, b=bucket: is_done(n, b),
                KNOWN_SECONDS,
                f"node {node} decides {bucket} by {strategy}",
            )


def conflicts_of(cluster, node, buckets):
    """Return how many conflicts a node has records of."""
    count = 0
    for bucket in buckets:
        path = f"/api/conflicts/?bucket__name={bucket}&limit={PAGE_ROWS}"
        while path:
            page = tell(cluster, node, "GET", path)
            count += len(page["results"])
            path = "/" + page["next"].split("/", 3)[3] if page["next"] else ""
    return count
