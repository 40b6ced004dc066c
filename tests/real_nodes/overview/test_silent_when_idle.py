"""Idle nodes write nothing, and still show current times."""

from datetime import UTC, datetime

from tests.helpers.nodes import idle_nodes
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.webhooks import webhook

# Several rounds of each of these fit into the window.
SETTINGS = {
    "RS3GW_METRICS_TOKEN": idle_nodes.METRICS_TOKEN,
    "RS3GW_HEARTBEAT_INTERVAL": "2s",
    "RS3GW_CANARY_INTERVAL": "2s",
    "RS3GW_HEAL_INTERVAL": "1s",
    "RS3GW_TRIM_INTERVAL": "1s",
}
# Longer than the interval of alerts.
WINDOW_SECONDS = 16


def test_idle_members_write_nothing(clusters):
    cluster = clusters.get(topology="us-east-1:2", settings=SETTINGS)
    first, second = cluster.nodes
    with webhook() as hook:
        idle_nodes.furnish(cluster, hook.url)
        wait_until(
            lambda: not idle_nodes.writes_anything(cluster, WINDOW_SECONDS),
            idle_nodes.WAIT_SECONDS,
            "a window without a write",
        )

    seen = cluster.api(first, "GET", f"/api/cluster/nodes/{second['node_id']}")["last_seen"]
    assert (datetime.now(UTC) - datetime.fromisoformat(seen)).total_seconds() < WINDOW_SECONDS / 2
    assert {task["state"] for task in cluster.api(first, "GET", "/api/tasks")} <= {
        "idle",
        "running",
    }
    clusters.end()
