"""Notifications that were queued while the clock was ahead."""

from datetime import datetime, timedelta

from rs3gw.common import clock
from rs3gw.notifications.delivery import deliver_to_target
from tests.helpers.webhooks import rule, subscribe
from tests.helpers.wrong_clock import Machine


def test_queued_notifications_get_their_real_time_and_order(s3, hook, monkeypatch):
    machine = Machine(monkeypatch)
    machine.set_clock(600)
    subscribe(s3, rule())
    s3.put_object(Bucket="photos", Key="early", Body=b"")
    machine.set_clock(0)
    s3.put_object(Bucket="photos", Key="later", Body=b"")
    deliver_to_target("hook")
    early, later = (record["s3"]["object"] for record in hook.records)
    assert (early["key"], later["key"]) == ("early", "later")
    assert early["sequencer"] < later["sequencer"]
    sent_at = datetime.fromisoformat(hook.records[0]["eventTime"])
    assert sent_at < clock.utcnow() + timedelta(seconds=30)
