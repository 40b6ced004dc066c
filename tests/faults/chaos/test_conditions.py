"""Each fault raises its condition on the healthy nodes, and its alert. Both end with it."""

import contextlib
import json
import os

import pytest

from tests.faults.chaos import faults
from tests.faults.chaos.client import NoAnswerError, NotSentError
from tests.faults.chaos.fault_signs import OTHERS, SIGNS, VICTIM
from tests.faults.chaos.lab.network import CLIENT_ADDRESS
from tests.faults.chaos.pairs import tell
from tests.faults.chaos.region import Plan
from tests.faults.chaos.workload import make_buckets
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.webhooks import webhook

SECONDS_MAX = 150


@pytest.fixture
def region_of(regions):
    """A region of its own for each fault, so that no alert of an earlier one counts."""
    regions.end()
    yield lambda **plan: regions.get(Plan(mode="async", **plan))
    regions.end()


def conditions_at(cluster, node):
    overview = cluster.api(node, "/api/overview")
    return None if overview is None else {one["id"] for one in overview["findings"]}


def open_alerts(hook, name):
    """Return the alerts of a rule that have begun and not ended."""
    messages = [json.loads(body) for _, body in hook.messages]
    own = [one for one in messages if one["alert"] and one["alert"]["rule"] == name]
    last = {(one["alert"]["node"], one["alert"]["about"]): one["kind"] for one in own}
    return [key for key, kind in last.items() if kind != "resolved"]


def alert_at_once(cluster, hook, name):
    tell(cluster, 0, "PUT", "/api/alert-channels/ops/", {"kind": "webhook", "url": hook.url})
    [rule] = [
        one for one in tell(cluster, 0, "GET", "/api/alerts/")["rules"] if one["name"] == name
    ]
    fields = {field: rule[field] for field in ("title", "measure", "threshold", "severity")}
    tell(cluster, 0, "PUT", f"/api/alerts/{name}/", fields | {"for_seconds": 0})

    def rounds():
        tasks = cluster.api(cluster.all[-1], "/api/tasks") or []
        return sum(one["runs"] for one in tasks if one["name"] == "rs3gw.alerts.tasks.watch")

    if cluster.plan.database == "postgres":
        wanted = rounds() + 2
        wait_until(lambda: rounds() >= wanted, SECONDS_MAX, "the worker has read the channel")


def check_signs(cluster, fault, condition, alert):
    with contextlib.ExitStack() as stack:
        hook = cluster.ask(stack.enter_context, webhook(CLIENT_ADDRESS)).result()
        alert_at_once(cluster, hook, alert)
        bucket, _ = make_buckets(cluster, "signs")

        def is_shown(*, expected):
            found = [conditions_at(cluster, node) for node in OTHERS]
            return all(ids is not None and (condition in ids) == expected for ids in found)

        wait_until(
            lambda: is_shown(expected=False), SECONDS_MAX, f"no {condition} before the fault"
        )
        with fault:
            with contextlib.suppress(NotSentError, NoAnswerError):
                cluster.send(0, "PUT", bucket, "key", body=os.urandom(100_000))
            wait_until(lambda: open_alerts(hook, alert), SECONDS_MAX, f"{alert} is sent")
            wait_until(lambda: is_shown(expected=True), SECONDS_MAX, f"the nodes show {condition}")
        wait_until(lambda: not open_alerts(hook, alert), SECONDS_MAX, f"{alert} ends")
        wait_until(lambda: is_shown(expected=False), SECONDS_MAX, f"{condition} ends")


@pytest.mark.parametrize("fault", SIGNS, ids=lambda fault: fault.__name__)
def test_fault_raises_condition_and_alert_until_it_ends(region_of, fault):
    sign = SIGNS[fault]
    cluster = region_of(**dict(sign.plan))
    check_signs(cluster, fault(cluster, *sign.arguments), sign.condition, sign.alert)


def test_cut_line_raises_region_lost_until_it_is_mended(region_of):
    cluster = region_of(nodes=2, regions=("us-east-1", "eu-west-1"))
    check_signs(cluster, faults.partitioned(cluster, [0], [1]), "region_lost", "Rs3gwRegionLost")


def test_pulled_disk_raises_disk_failed_until_it_is_back(region_of):
    cluster = region_of(body_disks=2)

    @contextlib.contextmanager
    def pulled(disk):
        disk.pull()
        yield
        disk.mount()

    check_signs(cluster, pulled(cluster.body_disks[VICTIM][0]), "disk_failed", "Rs3gwDiskFailed")
