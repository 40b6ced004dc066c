"""Failed deliveries, grouped by cause: shown, retried and skipped, also by REST."""

import json

import pytest

from replication.log.sending import operator_actions
from replication.log.status.failures import failures
from replication.models import Delivery, DeliveryState, Lane, PeerLink

GROUP = {"cause": "refused", "kind": "member", "destination": "node-2"}


@pytest.fixture
def failed(make_events, park):
    """Three changes that node-2 refuses, and one that is tried again."""
    refused = park(make_events(3), reason="InvalidStorageClass: GLACIER")
    busy = park(make_events(1, start=2000), reason="OperationalError", state=DeliveryState.RETRY)
    Delivery.objects.filter(pk__in=[row.pk for row in refused]).update(cause="refused")
    Delivery.objects.filter(pk__in=[row.pk for row in busy]).update(cause="database_busy")
    Lane.objects.update(cursor=5000)
    return refused


def post(client, path, **body):
    return client.post(path, json.dumps(body), content_type="application/json")


def test_failures_are_grouped_by_cause_with_advice(console, failed):
    found = console.get("/api/failures/").json()["failures"]
    assert [(row["cause"], row["state"], row["count"]) for row in found] == [
        ("refused", "parked", 3),
        ("database_busy", "retry", 1),
    ]
    assert found[0]["title"] == "node-2 refuses the change"
    assert found[0]["said"] == "InvalidStorageClass: GLACIER"
    assert found[0]["fix"] and found[0]["key"] == "a/0"
    assert found[1]["said"] == ""


def test_failure_group_is_retried_or_skipped(console, failed):
    assert post(console, "/api/failures/skip/", **GROUP).json()["fields"].keys() == {"reason"}
    assert post(console, "/api/failures/retry/", **GROUP).json() == {"count": 3}
    assert Delivery.objects.filter(cause="refused", state="retry", attempts=0).count() == 3
    Delivery.objects.filter(cause="refused").update(state=DeliveryState.PARKED)
    told = post(console, "/api/failures/skip/", **GROUP, reason="old pictures").json()
    assert told == {"count": 3}
    assert set(Delivery.objects.filter(state="skipped").values_list("reason", flat=True)) == {
        "olga: old pictures"
    }


def test_changes_pending_on_failing_link_are_listed_as_one_failure(console, lane, make_events):
    make_events(4, age_seconds=60)
    Lane.objects.update(attempts=3, last_error="HTTPConnectionPool(host='x'): Max retries")
    [found] = failures()
    assert (found.cause, found.state, found.count) == ("unreachable", "waiting", 4)
    assert found.said == ""
    PeerLink.objects.create(
        kind="member", destination="node-2", traffic="data", state="open", cause="peer_full"
    )
    assert failures()[0].title == "node-2 is out of disk space"
    operator_actions.retry_failures(
        cause="peer_full", kind="member", destination="node-2", state="waiting"
    )
    assert Lane.objects.get().attempts == 0


def test_overview_shows_advice_for_open_circuit_breaker(console, lane, make_events):
    make_events(1)
    PeerLink.objects.create(
        kind="member", destination="node-2", traffic="data", state="open", cause="peer_full"
    )
    page = console.get("/admin/").content.decode()
    assert "It is out of disk space. Free some space there." in page
